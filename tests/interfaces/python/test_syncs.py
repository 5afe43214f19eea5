"""How many syncs a consumer needs, and what still works while one hangs or after one has failed."""

import os
import sys
import textwrap
import unittest

from support import PATIENCE, Case, bodies_in, free_addresses


class SyncCase(Case):
    def run_host(self, code, first=""):
        """Runs a program that hosts `jobs`, and controls its syncs through `disk`. Returns its output."""
        prelude = textwrap.dedent("""
            import ctypes, os, signal, time, peerq
            disk = ctypes.CDLL(os.environ["LD_PRELOAD"])
            service = peerq.open("data", call_timeout="1h")
            jobs = service.queue("jobs", visibility_timeout="1h")
        """)
        program = first + prelude + textwrap.dedent(code)
        environment = {**os.environ, "LD_PRELOAD": os.environ["PEERQ_TEST_SYNC_CONTROL"]}
        return self.start(sys.executable, "-W", "ignore", "-c", program, env=environment).finish()


class Counting(SyncCase):
    def test_a_consumed_message_takes_one_sync(self):
        output = self.run_host("""
            import asyncio

            def consume():
                for message in jobs.consume(idle_timeout=0):
                    with message:
                        pass

            async def consume_async():
                async for message in jobs.consume(idle_timeout=0):
                    async with message:
                        pass

            def syncs_of(loop):
                jobs.send_batch(["job"] * 100)
                before = disk.syncs_begun()
                loop()
                assert jobs.statistics().deleted == jobs.statistics().sent
                return disk.syncs_begun() - before

            # A loop that the machine delays receives nothing ahead, but a fault spoils every round.
            for loop in (consume, lambda: asyncio.run(consume_async())):
                print(next((count for _ in range(20) if (count := syncs_of(loop)) < 150), 150))
        """)
        blocking, asynchronous = map(int, output.split())
        self.assertIn(blocking, range(100, 150))
        self.assertIn(asynchronous, range(100, 150))

    def check_sharing(self, work: str, job_seconds: float = 0) -> None:
        """Works until 100 jobs in a row have taken at most 40 syncs.

        A delay of the machine closes the window for a while, but a fault spoils every such stretch.
        """
        self.run_host(f"""
            import asyncio, collections
            counts = collections.deque(maxlen=101)
            has_shared = False

            def job(message):
                global has_shared
                counts.append(disk.syncs_begun())
                has_shared |= len(counts) == 101 and counts[-1] - counts[0] <= 40
                if {job_seconds}:
                    time.sleep({job_seconds})

            async def job_async(message):
                job(message)

            following = service.queue("following")

            def stage(message):
                job(message)
                return peerq.done_and().send(following, message.body)

            disk.delay_syncs(4_000)
            end = time.monotonic() + {PATIENCE / 2}
            while not has_shared:
                assert time.monotonic() < end, f"100 jobs took {{counts[-1] - counts[0]}} syncs"
                jobs.send_batch(["job"] * 400)
                {work}
            statistics = jobs.statistics()
            assert statistics.deleted == statistics.sent and statistics.redelivered == 0
        """)

    def test_the_quick_jobs_of_a_thread_share_their_syncs(self):
        self.check_sharing("jobs.work(job, idle_timeout=0)")

    def test_the_quick_jobs_of_a_task_share_their_syncs(self):
        self.check_sharing("asyncio.run(jobs.work_async(job_async, idle_timeout=0))")

    def test_the_quick_jobs_of_a_stage_share_their_syncs(self):
        self.check_sharing("jobs.work(stage, idle_timeout=0)")

    def test_a_batch_takes_at_most_two_syncs(self):
        self.run_host("""
            jobs.send_batch(["job"] * 1_000)
            before = disk.syncs_begun()
            jobs.work_batches(lambda batch: True, batch_size=100, idle_timeout=0)
            assert disk.syncs_begun() - before <= 20 and jobs.statistics().deleted == 1_000
        """)

    def test_a_small_window_does_not_limit_the_threads_that_share_a_sync(self):
        self.check_sharing("jobs.work(job, idle_timeout=0, concurrency=30, prefetch=1)", job_seconds=0.002)

    def test_with_a_prefetch_of_0_each_delete_is_durable_before_the_next_job(self):
        self.run_host("""
            import asyncio
            counts = []

            def job(message):
                counts.append(disk.syncs_begun())

            async def job_async(message):
                job(message)

            jobs.send_batch(["job"] * 100)
            jobs.work(job, idle_timeout=0, prefetch=0)
            jobs.send_batch(["job"] * 100)
            asyncio.run(jobs.work_async(job_async, idle_timeout=0, prefetch=0))
            assert len(set(counts)) == 200
        """)


class Stopping(SyncCase):
    def test_a_worker_returns_only_when_a_message_granted_during_its_stop_is_back(self):
        self.run_host("""
            import asyncio, threading

            def during_next_sync(stop):
                before = disk.syncs_begun()

                def watch():
                    while disk.syncs_begun() == before:
                        time.sleep(0.001)
                    stop()

                threading.Thread(target=watch).start()

            def work():
                stop = threading.Event()
                during_next_sync(stop.set)
                jobs.work(lambda message: None, stop=stop)

            async def work_async():
                async def job(message):
                    pass

                stop, loop = asyncio.Event(), asyncio.get_running_loop()
                during_next_sync(lambda: loop.call_soon_threadsafe(stop.set))
                await jobs.work_async(job, stop=stop)

            jobs.send_batch(["job"] * 10)
            disk.delay_syncs(100_000)
            for run in (work, lambda: asyncio.run(work_async())):
                run()
                assert jobs.statistics().in_flight == 0
        """)

    def test_a_loop_ends_only_when_a_message_that_arrived_with_its_stop_is_back(self):
        self.run_host("""
            import asyncio
            from peerq import _consumer
            receive_quick = _consumer.receive_quick

            def receive_and_stop(wait_ms, *arguments):
                message = receive_quick(60_000, *arguments)
                loop.stop()
                return message

            async def consume_async():
                return [message async for message in loop]

            _consumer.receive_quick = receive_and_stop
            jobs.send("job")
            disk.delay_syncs(50_000)
            for consume in (lambda: list(loop), lambda: asyncio.run(consume_async())):
                loop = jobs.consume()
                assert consume() == []
                assert jobs.statistics().ready == 1
            assert jobs.receive().receive_count == 1
        """)


class Hanging(SyncCase):
    def test_ctrl_c_ends_each_call_and_no_other_message_loses_an_attempt(self):
        output = self.run_host("""
            def hang_and_interrupt():
                disk.hang_syncs(1)
                signal.setitimer(signal.ITIMER_REAL, delay)

            def send():
                hang_and_interrupt()
                jobs.send("job")

            def receive():
                hang_and_interrupt()
                jobs.receive()

            def consume():
                for number, message in enumerate(jobs.consume()):
                    with message:
                        if number == 5:
                            hang_and_interrupt()
                    assert number < 5, "the block ended before its delete was durable"

            signal.signal(signal.SIGALRM, signal.default_int_handler)
            jobs.send_batch(["job"] * 20)
            for delay in (0.01, 0.1):  # during the wait inside C, and after it
                for call in (send, receive, consume):
                    try:
                        call()
                    except KeyboardInterrupt:
                        print(call.__name__)
                    disk.hang_syncs(0)
        """)
        self.assertEqual(output.split(), ["send", "receive", "consume"] * 2)
        left = self.open().open_queue("jobs").receive_batch(100)
        self.assertGreaterEqual(len(left), 8)
        self.assertEqual({message.receive_count for message in left}, {1})

    def test_the_event_loop_keeps_running(self):
        self.run_host("""
            import asyncio

            async def consume(hanging):
                async for message in jobs.consume(idle_timeout=0):
                    async with message:
                        if message.text == "5":
                            disk.hang_syncs(1)
                            hanging.set()

            async def main():
                hanging = asyncio.Event()
                consuming = asyncio.create_task(consume(hanging))
                await hanging.wait()
                sending = asyncio.create_task(jobs.send_async("last"))
                done, _ = await asyncio.wait([consuming, sending], timeout=0.1)
                assert not done
                consuming.cancel()
                await asyncio.wait([consuming])
                disk.hang_syncs(0)
                await sending

            jobs.send_batch(map(str, range(8)))
            asyncio.run(main())
        """)
        self.assertEqual(bodies_in(self.open().open_queue("jobs")), ["6", "7", "last"])

    def test_a_release_that_hangs_does_not_block_the_event_loop(self):
        self.run_host("""
            import asyncio

            async def leave_loop_and_start(receive):
                async for message in jobs.consume():
                    await message.ack_async()
                    if message.text == "4":
                        disk.hang_syncs(1)
                        begin = time.monotonic()
                        break
                receiving = asyncio.create_task(receive())
                await asyncio.sleep(0)
                has_waited = time.monotonic() - begin >= 0.1  # the library's wait for a release
                disk.hang_syncs(0)
                message = await receiving
                return message.text == "5" and message.attempt == 2 and not has_waited

            def passes(receive):
                jobs.purge()
                jobs.send_batch(map(str, range(7)))
                return asyncio.run(leave_loop_and_start(receive))

            # A delay of the machine can spoil a round, but a wait spoils every one.
            for receive in (jobs.receive_async, lambda: anext(jobs.consume())):
                assert any(passes(receive) for _ in range(30))
        """)

    def test_a_receive_behind_a_release_that_hangs_ends_by_its_timeout(self):
        self.run_host("""
            import contextlib
            jobs.send_batch(["job"] * 7)
            loop = iter(jobs.consume())
            for _ in range(5):
                next(loop).ack()
            disk.hang_syncs(1)
            with contextlib.suppress(peerq.Timeout, peerq.OutcomeUnknown):
                jobs.receive(timeout=0.1)
                raise AssertionError("the receive needed no sync")
            disk.hang_syncs(0)
        """)

    def test_a_worker_runs_no_more_than_its_window_and_stops_with_a_warning(self):
        output = self.run_host("""
            import threading
            stop, ran = threading.Event(), []

            def job(message):
                ran.append(message.text)
                if len(ran) == 20:
                    disk.hang_syncs(1)
                    threading.Timer(0.2, stop.set).start()

            jobs.send_batch(map(str, range(100)))
            jobs.work(job, prefetch=10, stop=stop)
            disk.hang_syncs(0)
            assert len(ran) <= 30, ran
            while (counts := jobs.statistics()).in_flight:
                time.sleep(0.01)
            assert (counts.deleted, counts.ready) == (len(ran), 100 - len(ran)), counts
        """)
        self.assertRegex(output, "(may run again|delivered again) when (its|their) lease")

    def test_a_child_that_was_forked_during_a_call_sends_afterwards(self):
        self.run_host("""
            import threading
            disk.hang_syncs(1)
            sender = threading.Thread(target=jobs.send, args=["parent"])
            sender.start()
            sender.join(0.01)
            if os.fork() == 0:
                jobs.send("child")
                os._exit(0)
            sender.join(0.1)
            assert sender.is_alive()
            disk.hang_syncs(0)
            assert os.wait()[1] == 0
        """)
        self.assertCountEqual(bodies_in(self.open().open_queue("jobs")), ["child", "parent"])

    def test_without_descriptors_a_send_waits_and_a_long_poll_fails(self):
        output = self.run_host("""
            import resource, threading
            idle = service.queue("idle")
            limits = resource.getrlimit(resource.RLIMIT_NOFILE)
            resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
            disk.hang_syncs(1)
            threading.Timer(0.1, disk.hang_syncs, [0]).start()
            jobs.send("job")
            try:
                idle.receive(wait="1h")
            except peerq.LimitExceeded:
                print("refused")
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
        """)
        self.assertEqual(output, "refused\n")
        self.assertEqual(bodies_in(self.open().open_queue("jobs")), ["job"])


class Failing(SyncCase):
    def test_a_failed_peer_confirms_no_clock(self):
        output = self.run_host(f"""
            import contextlib
            service.close()
            peerq.create_key("key")
            peers = {free_addresses(1)}
            peer = peerq.open_peer("peer", address=peers[0], peers=peers, key_file="key", log="none")
            jobs = peer.queue("jobs")
            peer.confirm_clock()
            disk.fail_syncs()
            while peer.readiness().alive:
                with contextlib.suppress(peerq.Error):
                    jobs.send("job")
            try:
                peer.confirm_clock()
            except peerq.NodeFailed as error:
                print(error)
        """)
        self.assertIn("a write to the disk failed", output)


class Gevent(SyncCase):
    def test_greenlets_run_between_the_jobs_of_a_window(self):
        self.run_host(first="import gevent.monkey; gevent.monkey.patch_all()", code="""
            others, late = [], []

            def job(message):
                late.extend(each for each in others[-1:] if not each.ready())
                others.append(gevent.spawn(lambda: None))

            jobs.send_batch(["job"] * 200)
            jobs.work(job, idle_timeout=0, prefetch=50)
            assert (len(others), late) == (200, [])
        """)

    def test_greenlets_run_during_each_call_and_while_a_sync_hangs(self):
        self.run_host(first="import gevent.monkey; gevent.monkey.patch_all()", code="""
            def consume():
                for message in jobs.consume(idle_timeout=0):
                    with message:
                        pass

            def lets_others_run(call):
                other = gevent.spawn(lambda: None)
                call()
                return other.ready()

            assert all(lets_others_run(lambda: jobs.send("job")) for _ in range(10))
            assert lets_others_run(jobs.statistics) and gevent.spawn(lets_others_run, jobs.options).get()
            in_hub = gevent.event.AsyncResult()  # A signal handler may run there.
            gevent.get_hub().loop.run_callback(lambda: in_hub.set(jobs.statistics().sent))
            assert in_hub.get() == 10
            message = jobs.receive()
            disk.hang_syncs(1)
            calls = [gevent.spawn(jobs.send, "job"), gevent.spawn(message.ack), gevent.spawn(consume)]
            assert not gevent.wait(calls, timeout=0.1)
            disk.hang_syncs(0)
            gevent.joinall(calls, raise_error=True)
            assert jobs.statistics().deleted == 11
        """)


if __name__ == "__main__":
    unittest.main()
