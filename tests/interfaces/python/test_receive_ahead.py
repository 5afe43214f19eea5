"""The message that a consume() loop receives together with a delete, and those that it leaves unsettled.

Also the window of a worker (S126).
"""

import asyncio
import collections
import contextlib
import itertools
import threading
import time
import unittest

from support import PATIENCE, ServiceCase, wait_until
from rig import eventually

import peerq

SIX_OLD = [peerq.Outgoing("old", deduplication_id=str(number)) for number in range(6)]


def handle(loop, count):
    """Returns the loop, after so many blocks."""
    for _ in range(count):
        with next(loop):
            pass
    return loop


class ReceiveAhead(ServiceCase):
    def filled(self, count, **options):
        jobs = self.service.queue("jobs", visibility_timeout="1h", **options)
        jobs.purge()
        jobs.send_batch(map(str, range(count)))
        return jobs

    def check_release(self, run):
        """`run` handles five of six messages in a loop, and returns the last one from a plain receive."""
        for _ in range(10):  # A loop that the machine delays receives nothing ahead.
            message = run(self.filled(6))
            self.assertEqual((message.text, message.receive_count), ("5", 1))
            if message.attempt > 1:
                return
        self.fail("the message was never received ahead")

    def test_every_end_of_a_loop_releases_it(self):
        def run(jobs):
            consumer = jobs.consume()
            with contextlib.suppress(KeyError):
                for message in consumer:
                    message.ack()
                    if message.text != "4":
                        continue
                    if ending == "break":
                        break
                    if ending == "raise":
                        raise KeyError
                    (consumer.stop if ending == "stop" else self.service.close)()
            self.service.close()
            self.service = self.open()
            return self.service.open_queue("jobs").receive()

        for ending in ("break", "raise", "stop", "close"):
            with self.subTest(ending):
                self.check_release(run)

    def test_an_exit_releases_it(self):
        def run(jobs):
            self.python("""
                import ctypes, peerq
                for message in peerq.open("data").open_queue("jobs").consume():
                    message.ack()
                    if message.text == "4":
                        ctypes.CDLL(None).exit(0)  # It runs no finalizer of Python's.
            """).finish()
            return jobs.receive()

        self.check_release(run)

    def test_another_consumer_gets_it_if_the_loop_does_not_come_back(self):
        def run(jobs):
            loop = handle(iter(jobs.consume()), 5)  # noqa: F841 (its end would release the message)
            return elsewhere.open_queue("jobs").receive(wait=PATIENCE)

        elsewhere = self.open()
        self.check_release(run)

    def test_the_body_of_the_loop_finds_it_ready(self):
        def run(jobs):
            loop = handle(iter(jobs.consume()), 5)  # noqa: F841 (its end would release the message)
            statistics = jobs.statistics()
            self.assertEqual((statistics.ready, statistics.in_flight), (1, 0))
            return jobs.receive()

        self.check_release(run)

    def test_it_is_not_delivered_after_a_purge_or_pause(self):
        for call in ("purge", "pause"):
            jobs = self.filled(6)
            loop = handle(iter(jobs.consume(idle_timeout=0)), 5)
            getattr(jobs, call)()
            self.assertEqual(list(loop), [])

    def test_a_loop_that_is_slow_after_its_blocks_leases_each_message_once(self):
        attempts = []
        for message in self.filled(5).consume(idle_timeout=0):
            with message:
                attempts.append(message.attempt)
            time.sleep(0.07)
        self.assertEqual(attempts, [1] * 5)

    def test_nothing_is_leased_ahead_with_a_single_attempt_or_a_rate(self):
        for options in ({"max_receives": 1}, {"max_receives": 0, "rate": "1000"}):
            jobs = self.filled(6, **options)
            handle(iter(jobs.consume()), 5)
            self.assertEqual(jobs.receive(wait=PATIENCE).attempt, 1)

    def test_a_last_attempt_is_never_leased_ahead(self):
        jobs = self.filled(6, max_receives=2)
        batch = jobs.receive_batch(6)
        batch[5].nack(delay=0)
        batch.release()
        handle(iter(jobs.consume()), 5)
        last = jobs.receive(wait=PATIENCE)
        self.assertEqual((last.text, last.receive_count, last.attempt), ("5", 2, 2))

    def test_a_limit_that_is_set_during_a_long_job_is_respected(self):
        jobs = self.filled(6)
        loop = handle(iter(self.open().open_queue("jobs").consume()), 4)
        with next(loop):
            self.service.queue("jobs", max_receives=1)
            time.sleep(1.1)
        self.assertEqual(jobs.receive(wait=PATIENCE).attempt, 1)

    def test_groups_keep_their_order_through_releases(self):
        jobs = self.service.queue("jobs", type="fifo")
        handled = {group: [] for group in "abc"}
        for group in handled:
            jobs.send_batch(map(str, range(10)), group_id=group)
        for number, message in enumerate(jobs.consume(idle_timeout=0)):
            with message:
                handled[message.group_id].append((int(message.body), message.receive_count))
            if number % 7 == 6:
                time.sleep(0.05)
        self.assertEqual(list(handled.values()), [[(number, 1) for number in range(10)]] * 3)

    def test_a_loop_that_ends_after_five_jobs_starves_no_sixth_group(self):
        for kind in ("standard", "fifo"):
            jobs = self.service.queue(kind, type=kind)
            for group in "abcdef":
                jobs.send_batch(["job"] * 10, group_id=group)
            turns = collections.Counter()
            for _ in range(6):
                for message in itertools.islice(jobs.consume(), 5):
                    with message:
                        turns[message.group_id] += 1
            self.assertEqual(turns, dict.fromkeys("abcdef", 5))

    def test_it_keeps_its_id_after_a_break(self):
        for mode, expected in (("keep_first", "old"), ("keep_last", "new")):
            jobs = self.service.queue(mode, deduplication_mode=mode)
            for _ in range(5):
                jobs.send_batch(SIX_OLD)
                handle(iter(jobs.consume()), 5)
                jobs.send("new", deduplication_id="5")
                self.assertEqual([job.text for job in jobs.peek(10)], [expected])
                jobs.purge()

    def test_a_loop_does_not_run_a_body_that_it_has_replaced(self):
        jobs = self.service.queue("jobs", deduplication_mode="keep_last")
        for _ in range(5):
            jobs.send_batch(SIX_OLD)
            loop = handle(iter(jobs.consume()), 5)
            jobs.send("new", deduplication_id="5")
            with next(loop) as message:
                self.assertEqual(message.text, "new")

    def test_consuming_in_chunks_causes_no_redelivery(self):
        jobs = self.filled(40)
        for _ in range(8):
            handle(iter(jobs.consume()), 5)
        self.assertEqual(jobs.statistics().redelivered, 0)

    def test_an_urgent_send_between_two_blocks_is_next(self):
        def commit():
            with self.service.transaction() as transaction:
                transaction.send(jobs, "urgent", priority=9)

        topic = self.service.topic("events")
        jobs = topic.subscribe("jobs")
        elsewhere = self.open().open_queue("jobs")
        sends = {"send": lambda: jobs.send("urgent", priority=9),
                 "batch": lambda: jobs.send_batch(["urgent"] * 2, priority=9),
                 "many": lambda: jobs.send_many(["urgent"], priority=9),
                 "request": lambda: jobs.send_request("urgent", priority=9, timeout="1h"),
                 "publish": lambda: topic.publish("urgent", priority=9),
                 "transaction": commit,
                 "another service": lambda: elsewhere.send("urgent", priority=9)}
        for name, send in sends.items():
            with self.subTest(name):
                for _ in range(3):
                    loop = handle(iter(self.filled(6).consume()), 5)
                    send()
                    with next(loop) as message:
                        self.assertEqual(message.text, "urgent")

    def test_a_send_that_is_not_more_urgent_leaves_it_leased(self):
        observed = self.open().queue("jobs")
        for _ in range(50):  # A loop that the machine delays releases the message anyway.
            jobs = self.filled(6)
            loop = handle(iter(jobs.consume()), 5)
            was_ahead = observed.statistics().in_flight == 1
            jobs.send("ordinary")
            with next(loop) as message:
                if was_ahead and message.attempt == 1:
                    return
        self.fail("the message was always released")

    def test_close_releases_the_unsettled_messages_of_a_loop(self):
        jobs = self.filled(4)
        loop = iter(jobs.consume())
        held = [next(loop), next(loop), next(loop), jobs.receive()]
        receipt = held[2].receipt
        self.service.close()
        jobs = self.open().open_queue("jobs")
        returned = [(job.text, job.receive_count) for job in jobs.receive_batch(4)]
        self.assertEqual(returned, [("0", 1), ("1", 1)])
        jobs.settle(receipt, "ack")

    def test_close_neither_returns_a_running_job_nor_counts_a_handled_exception(self):
        loop = iter(self.filled(2, max_receives=1).consume())
        held = [next(loop), next(loop)]
        held[0].__enter__()
        try:
            raise KeyError("unrelated")
        except KeyError:
            self.service.close()
        counts = self.open().open_queue("jobs").statistics()
        self.assertEqual((counts.in_flight, counts.ready, counts.parked), (1, 1, 0))

    def test_an_exception_that_closes_the_service_counts_the_attempt(self):
        with self.assertRaises(KeyError), self.service:
            for message in self.filled(1, max_receives=1).consume():
                raise KeyError(message.text)
        self.assertEqual(self.open().open_queue("jobs").statistics().parked, 1)


class Window(ServiceCase):
    def setUp(self):
        super().setUp()
        # Reading the statistics through the worker's own service would return its window.
        self.observer = self.open()
        self.numbers = itertools.count()

    def filled(self, count, name="jobs", **options):
        jobs = self.service.queue(name, **{"visibility_timeout": "1h", **options})
        jobs.send_many([str(number) for number in range(count)])
        self.observed = self.observer.open_queue(name)
        self.counts = self.observed.statistics
        return jobs

    def work_until_open(self, act, run=peerq.Queue.work, **options):
        """Works on 1,000 jobs, and calls `act` in the first that finds messages received ahead.

        Returns all jobs, and that one. A busy machine can keep the window closed, so it may take new queues.
        """
        seen, acted = [], []

        def handler(message):
            seen.append(int(message.text))
            if not acted and len(seen) % 50 == 0 and self.counts().in_flight > 1:
                acted.append(seen[-1])
                act(message)

        def has_opened():
            seen.clear()
            run(self.filled(1_000, f"jobs-{next(self.numbers)}"), handler, idle_timeout=0, **options)
            return acted

        return seen, wait_until(has_opened, "the window to open")[0]

    def test_a_slow_job_after_quick_ones_holds_nothing_up(self):
        def wait_for_return(message):
            wait_until(lambda: self.counts().in_flight == 1, "the window to return")
            deleted.append(self.counts().deleted)

        def work_async(jobs, handler, **options):
            asyncio.run(jobs.work_async(handler, **options))

        for run in (peerq.Queue.work, work_async):
            deleted = []
            seen, slow = self.work_until_open(wait_for_return, run)
            self.assertEqual((seen, deleted), (list(range(1_000)), [slow]))
            self.assertEqual((self.counts().deleted, self.counts().redelivered), (1_000, 0))

    def test_an_idle_worker_leaves_the_next_burst_to_others_too(self):
        def handler(message):
            if message.text == "999":
                threading.Thread(target=send_burst).start()
            elif message.text == "slow":
                time.sleep(0.1)
                stop.set()

        def send_burst():
            wait_until(lambda: self.counts().deleted == 1_000, "the last deletes")
            time.sleep(1.1)
            received.append(self.counts().received)
            self.observed.send_batch(["slow"] * 10)

        stop, received = threading.Event(), []
        self.filled(1_000).work(handler, stop=stop)
        self.assertEqual(self.counts().received - received[0], 1)

    def test_a_handlers_own_pause_purge_or_urgent_send_acts_before_the_next_job(self):
        acts = {"pause": lambda _: self.observed.pause(), "purge": lambda _: self.observed.purge(),
                "send": lambda _: self.observed.send("-1", priority=9)}
        for name, act in acts.items():
            seen, last = self.work_until_open(act)
            self.assertEqual(seen[last + 1:last + 2], [-1] if name == "send" else [], name)

    def test_a_stop_sends_the_deletes_and_returns_the_rest_unseen(self):
        stop = threading.Event()
        seen, _ = self.work_until_open(lambda _: stop.set(), stop=stop)
        self.assertEqual((self.counts().deleted, self.counts().in_flight), (len(seen), 0))
        self.assertEqual(self.counts().redelivered, 0)

    def test_a_stop_returns_a_fixed_window_for_good_while_the_last_job_still_runs(self):
        def handler(message):
            if message.text == "20":
                wait_until(lambda: self.counts().in_flight > 1, "messages ahead")
                stop.set()
                eventually(lambda: self.counts().in_flight == 1)
                time.sleep(0.05)  # A timer of the window must not refill it.
                leased.append(self.counts().in_flight)

        stop, leased = threading.Event(), []
        self.filled(100).work(handler, prefetch=10, stop=stop, grace="1h")
        self.assertEqual((leased, self.counts().deleted, self.counts().ready), ([1], 21, 79))

    def test_a_close_or_an_exit_sends_the_deletes_and_returns_the_rest_unseen(self):
        for name, ending in (("close", "service.close()"), ("exit", "ctypes.CDLL(None).exit(0)")):
            self.filled(100, name)
            self.python(f"""
                import ctypes, peerq
                def handler(message):
                    if message.text == "20":
                        {ending}
                service = peerq.open("data")
                service.open_queue("{name}").work(handler, prefetch=50)
            """).finish()
            self.assertEqual(self.counts().deleted, 20)
            rest = [job.receive_count for job in self.observed.receive_batch(100) if job.text != "20"]
            self.assertEqual(rest, [1] * 79)

    def test_an_explicit_ack_and_a_with_block_are_durable_when_they_end(self):
        def settle(message):
            with message:
                if form == "ack":
                    message.ack()
            left.extend(job for job in self.observed.list("in_flight") if job.id == message.id)

        for form in ("ack", "block"):
            left = []
            self.work_until_open(settle)
            self.assertEqual((left, self.counts().deleted, self.counts().redelivered), ([], 1_000, 0))

    def test_a_refused_delete_is_logged_and_spares_the_others(self):
        self.filled(100)
        output = self.python("""
            import peerq
            def handler(message):
                if message.text == "20":
                    other.settle(message.receipt, "release")
                    assert other.receive().text == "20"
            jobs, other = [peerq.open("data").open_queue("jobs") for _ in range(2)]
            jobs.work(handler, prefetch=200, idle_timeout=0)
        """).finish()
        self.assertRegex(output, "^peerq: warning: .* may run again.*\n$")
        self.assertEqual((self.counts().deleted, self.counts().in_flight), (99, 1))

    def test_other_tasks_run_between_the_jobs_of_a_window(self):
        async def handler(message):
            order.append("job")
            asyncio.get_running_loop().call_soon(order.append, "other")

        order = []
        asyncio.run(self.filled(200).work_async(handler, prefetch=50, idle_timeout=0))
        self.assertEqual(order, ["job", "other"] * 200)

    def test_a_new_thread_leaves_the_window_leased_and_none_idles_beside_it(self):
        def handler(message):
            together.wait(PATIENCE)
            attempts.append(message.attempt)
            if len(attempts) == 64:
                stop.set()

        stop, together, attempts = threading.Event(), threading.Barrier(8), []
        self.filled(64).work(handler, concurrency=8, prefetch=100, stop=stop)
        self.assertEqual(attempts, [1] * 64)

    def test_several_threads_run_each_job_once(self):
        seen = []
        self.filled(2_000).work(lambda message: seen.append(int(message.text)), concurrency=4, idle_timeout=0)
        self.assertEqual(sorted(seen), list(range(2_000)))
        self.assertEqual(self.counts().deleted, 2_000)

    def test_a_prefetch_fixes_the_window_and_its_leases_are_extended(self):
        def handler(message):
            attempts.append(message.attempt)
            if message.text == "0":
                wait_until(lambda: self.counts().in_flight == 6, "five messages ahead")
                time.sleep(lease + 0.2)
                leased.append(self.counts().in_flight)

        for lease in (1, 4, 16):  # An overloaded machine can be too late for a short lease.
            attempts, leased = [], []
            self.filled(20, str(lease), visibility_timeout=lease).work(handler, prefetch=5, idle_timeout=0)
            if attempts == [1] * 20:
                break
        self.assertEqual((leased, attempts), ([6], [1] * 20))

    def test_a_prefetch_keeps_the_order_of_fifo_groups_through_every_way_to_settle(self):
        def handler(message):
            number = int(message.text)
            leased.append(self.counts().in_flight)
            if number % 7 == 3 and message.receive_count == 1:
                return message.nack(delay=0)
            handled[message.group_id].append(number)
            if number % 7 == 5:
                message.ack()

        jobs = self.filled(0, type="fifo")
        handled, leased = {group: [] for group in "abc"}, []
        for group in handled:
            jobs.send_batch(map(str, range(20)), group_id=group)
        jobs.work(handler, concurrency=2, prefetch=5, idle_timeout=0)
        self.assertEqual(list(handled.values()), [list(range(20))] * 3)
        self.assertIn(max(leased), range(3, 8))
        self.assertEqual((self.counts().deleted, self.counts().redelivered), (60, 9))

    def test_it_stays_closed_with_a_prefetch_of_0_or_two_attempts(self):
        def handler(message):
            if int(message.text) % 50 == 49:
                leased.append(self.counts().in_flight)

        for name, prefetch, max_receives in (("none", 0, 0), ("two", None, 2)):
            leased = []
            self.filled(200, name, max_receives=max_receives).work(handler, prefetch=prefetch, idle_timeout=0)
            self.assertEqual(leased, [1] * 4)

    def test_a_wrong_prefetch_is_refused(self):
        jobs = self.filled(1)
        for prefetch in (-1, 1_001, "5"):
            error = TypeError if prefetch == "5" else peerq.InvalidArgument
            with self.assertRaisesRegex(error, "prefetch must be"):
                jobs.work(id, prefetch=prefetch)

    def test_a_job_that_kills_its_worker_is_the_only_one_parked(self):
        self.filled(600, visibility_timeout="2s", max_receives=3)
        for status in (7, 7, 7, 0):
            self.python("""
                import os, peerq
                def handler(message):
                    if message.text == "400":
                        os._exit(7)
                    assert message.receive_count <= 2
                jobs = peerq.open("data").open_queue("jobs")
                while (counts := jobs.statistics()).ready + counts.in_flight:
                    jobs.work(handler, idle_timeout=0.1)
            """).finish(status)
        self.assertEqual((self.counts().deleted, self.counts().parked), (599, 1))

    def test_a_killed_child_costs_the_window_no_attempt_and_repeats_no_job(self):
        self.filled(600, max_receives=3)
        self.write("tasks.py", """if True:
            import os
            def run(message):
                if message.text == "400" and message.receive_count == 1:
                    os.kill(os.getpid(), 9)
                os.write(1, f"ran {message.text} {message.receive_count}\\n".encode())
        """)
        command = self.module("peerq", "work", "data", "jobs", "tasks:run", "--prefetch", "50")
        wait_until(lambda: self.counts().deleted == 600, "all jobs to be deleted")
        runs = [line for line in command.terminate().splitlines() if line.startswith("ran ")]
        self.assertCountEqual(runs, [f"ran {number} {2 if number == 400 else 1}" for number in range(600)])
        self.assertGreater(self.counts().received, 601)


if __name__ == "__main__":
    unittest.main()
