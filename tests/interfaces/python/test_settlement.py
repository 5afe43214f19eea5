"""What the Python package does with jobs that fail, are interrupted, or are never settled."""

import asyncio
import contextlib
import time
import unittest
from unittest import mock

from support import PATIENCE, Case, JobsCase, bodies_in

import peerq


class Failures(JobsCase):
    options = {"retry_base": 0.01}

    def end_with(self, message: peerq.Message, exception: BaseException) -> None:
        with self.assertRaises(type(exception)), message:
            raise exception

    def test_only_a_shutdown_or_a_first_cancellation_is_free(self) -> None:
        free = [KeyboardInterrupt(), SystemExit(), SystemExit(0), SystemExit(129), SystemExit(143)]
        counted = [KeyError(), SystemExit(2), SystemExit("text"), SystemExit(128), SystemExit(-1)]
        cancellations = [asyncio.CancelledError(), GeneratorExit()]
        for exceptions, receive_count in [(free, 1), (counted, 3), (cancellations, 2)]:
            for exception in exceptions:
                with self.subTest(repr(exception)):
                    self.jobs.send("job")
                    for _ in range(2):
                        self.end_with(self.jobs.receive(wait=PATIENCE), exception)
                    message = self.jobs.receive(wait=PATIENCE)
                    message.ack()
                    self.assertEqual(message.receive_count, receive_count)

    def test_the_interruptions_of_a_stopped_consumer_are_free(self) -> None:
        self.jobs.send("job")
        for exception in (asyncio.CancelledError(), asyncio.CancelledError(), SystemExit(1), KeyError()):
            consumer = self.jobs.consume()
            message = next(consumer)
            self.assertEqual(message.receive_count, 1)
            consumer.stop()
            self.end_with(message, exception)
        self.assertEqual(self.jobs.receive(wait=PATIENCE).receive_count, 2)

    def test_a_job_that_always_times_out_uses_up_its_attempts(self) -> None:
        self.service.queue("jobs", max_receives=3).send("slow")

        async def handle(message: peerq.Message) -> None:
            async with message:
                await asyncio.sleep(PATIENCE)

        for _ in range(4):
            with self.assertRaises(asyncio.TimeoutError):
                asyncio.run(asyncio.wait_for(handle(self.jobs.receive(wait=PATIENCE)), 0.01))
        self.assertEqual(self.jobs.statistics().parked, 1)

    def test_cancellations_are_counted_for_each_message_separately(self) -> None:
        for body in ("old", "new"):
            self.jobs.send(body)
            for message in self.jobs.receive_batch(2):
                self.end_with(message, asyncio.CancelledError())
        messages = [self.jobs.receive(wait=PATIENCE) for _ in range(2)]
        self.assertEqual({each.text: each.receive_count for each in messages}, {"old": 2, "new": 1})

    def test_a_failed_fifo_batch_keeps_its_order_and_counts_only_its_first_message(self) -> None:
        ordered = self.service.queue("ordered", type="fifo", retry_base=0.01)
        ordered.send_batch(["a", "b", "c"], group_id="g")
        ordered.receive_batch(3).nack()
        batch = ordered.receive_batch(3, wait=PATIENCE)
        self.assertEqual([(each.text, each.receive_count) for each in batch], [("a", 2), ("b", 1), ("c", 1)])

    def test_every_kind_of_failure_backs_off(self) -> None:
        def fail_in_transaction(message: peerq.Message) -> None:
            with contextlib.suppress(KeyError), self.service.transaction() as transaction:
                with message:
                    transaction.ack(message)
                raise KeyError

        failures = [lambda message: self.end_with(message, KeyError()),
                    lambda message: peerq.Batch([message]).nack(),
                    lambda message: self.jobs.settle(message.receipt, "fail"), fail_in_transaction,
                    peerq.Message.nack]
        self.service.queue("jobs", retry_base=0)
        for fail in failures:
            self.jobs.send("job")
            for _ in range(14):  # The next delay is then over ten minutes.
                self.jobs.receive().nack(delay=0)
            fail(self.jobs.receive())
        self.service.close()  # Nothing has waited for the message of the transaction.
        jobs = self.open().open_queue("jobs")
        self.assertEqual((bodies_in(jobs), jobs.statistics().delayed), ([], len(failures)))


class RefusedTransactions(JobsCase):
    def setUp(self) -> None:
        super().setUp()
        self.full = self.service.queue("full", max_messages=1, overflow="block")
        self.full.send("old")
        self.job = self.jobs.send("job").id

    def try_commit(self, acked: list[peerq.Message], *outputs: bytes) -> None:
        with contextlib.suppress(peerq.Error), self.service.transaction() as transaction:
            for message in acked:
                transaction.ack(message)
            for output in outputs:
                transaction.send(self.full, output)

    def test_a_full_queue_excuses_any_exception_of_the_block(self) -> None:
        for acks in (True, False):
            with self.assertRaises(KeyError), self.jobs.receive() as message:
                self.try_commit([message] if acks else [], b"x")
                raise KeyError
            self.assertEqual(self.jobs.get(self.job).receive_count, 0)

    def test_only_the_last_transaction_decides(self) -> None:
        with self.assertRaises(KeyError), self.jobs.receive() as message:
            self.try_commit([message], b"x", b"y")
            with self.service.transaction() as transaction:
                transaction.send(self.service.queue("other"), "x")
            raise KeyError
        found = self.jobs.get(self.job)
        self.assertEqual((found.receive_count, found.last_error), (1, "KeyError"))

    def test_a_transaction_that_is_too_large_parks_its_job(self) -> None:
        for outputs, reason in [([b"x"] * 2, "can never fit"), ([b"x"] * 1_000, "batch_too_large")]:
            with self.assertRaises(KeyError), self.jobs.receive() as message:
                self.try_commit([message], *outputs)
                raise KeyError
            found = self.jobs.get(message.id)
            self.assertEqual(found.status, "parked")
            self.assertIn(reason, found.last_error)
            self.jobs.send("job")

    def test_a_body_that_no_queue_accepts_parks_only_a_job_that_has_not_recovered(self) -> None:
        def handle(job: peerq.Message) -> None:
            with state.receive() as held, self.service.transaction() as transaction:
                transaction.ack(held)
                with contextlib.suppress(peerq.MessageTooLarge):
                    transaction.send(state, bytes(17 << 20))
                if job.text == "recovers":
                    transaction.send(state, "small")
                raise KeyError

        state = self.service.queue("state")
        state.send_batch(["0", "1"])
        recovers = self.jobs.send("recovers").id
        with self.assertLogs("peerq.worker"):
            self.jobs.work(handle, idle_timeout=0)
        self.assertIn("message_too_large", self.jobs.get(self.job).last_error)
        self.assertEqual(self.jobs.get(self.job).status, "parked")
        self.assertEqual(self.jobs.get(recovers).last_error, "KeyError")
        self.assertEqual(state.statistics().parked, 0)

    def test_of_several_acked_messages_only_the_job_of_the_handler_is_parked(self) -> None:
        state = self.service.queue("state")
        value = state.send("0").id

        def handle(job: peerq.Message) -> None:
            with state.receive() as held:
                self.try_commit([held, job], b"x", b"y")
                raise KeyError

        with self.assertLogs("peerq"):
            self.jobs.work(handle, idle_timeout=0)
        self.assertEqual(self.jobs.get(self.job).status, "parked")
        self.assertEqual(state.get(value).last_error, "KeyError")

    def test_a_timeout_counts_although_the_queue_was_full(self) -> None:
        def handle(job: peerq.Message) -> None:
            with job:
                self.try_commit([job], b"x")
                time.sleep(0.1)
                raise KeyError

        with self.assertLogs("peerq"):
            self.jobs.work(handle, timeout=0.05, idle_timeout=0)
        self.assertEqual(self.jobs.get(self.job).receive_count, 1)


class SilentHost(Case):
    def start_guests(self, *programs: str) -> list:
        """Runs each program when it has a `message` of a `consumer`, and the host no longer answers."""
        host = self.python("import peerq; service = peerq.open('data'); print('open'); input()")
        host.wait_for("open")
        guests = [self.python("""
            import asyncio, os, signal, sys, textwrap, time, peerq
            service = peerq.open("data")
            jobs = service.queue("jobs", visibility_timeout="1h")
            jobs.send("job")
            consumer = jobs.consume()
            message = next(consumer)
            input("ready")
            try:
                exec(compile(textwrap.dedent(sys.argv[1]), "program", "exec"))
            except (KeyboardInterrupt, SystemExit):
                pass
        """, program) for program in programs]
        for guest in guests:
            guest.wait_for("ready")
        host.freeze()
        for guest in guests:
            guest.tell("go")
        return guests

    def test_a_shutdown_leaves_the_message_to_its_lease(self) -> None:
        guests = self.start_guests("with message: raise KeyboardInterrupt", "with message: sys.exit(2)", """
            signal.signal(signal.SIGALRM, lambda *_: consumer.stop())
            with message:
                signal.setitimer(signal.ITIMER_REAL, 0.2)
        """, """
            async def main():
                async with message:
                    asyncio.get_running_loop().call_later(0.2, consumer.stop)
            asyncio.run(main())
        """)
        for guest in guests:
            self.assertIn("when its lease ends", guest.finish(idle=9))

    def test_a_waiting_loop_stops_and_closes(self) -> None:
        (guest,) = self.start_guests("""
            signal.signal(signal.SIGALRM, lambda *_: consumer.stop())
            signal.setitimer(signal.ITIMER_REAL, 0.2)
            with service:
                assert list(consumer) == []
        """)
        guest.finish(idle=9)

    def test_a_timeout_includes_the_wait_for_a_turn(self) -> None:
        (guest,) = self.start_guests("""
            async def main():
                sends = [jobs.send_async("job", timeout=1) for _ in range(128 * 20)]
                for error in await asyncio.gather(*sends, return_exceptions=True):
                    assert isinstance(error, (peerq.Timeout, peerq.OutcomeUnknown)), error
                patient = [asyncio.create_task(jobs.send_async("job", timeout="1h")) for _ in range(128)]
                await asyncio.sleep(0)
                try:
                    await jobs.send_async("job", timeout="100ms")
                except peerq.Timeout as error:
                    print("happened:", error.may_have_happened)
                os._exit(0)  # A close would wait for the patient sends.
            asyncio.run(main())
        """)
        self.assertIn("happened: False", guest.finish(idle=18))

    def test_the_default_timeout_includes_the_wait_for_a_turn(self) -> None:
        (guest,) = self.start_guests("""
            peerq._turns.DEFAULT_TIMEOUT_SECONDS = 1
            async def main():
                running = [jobs.send_async("job", timeout=1) for _ in range(128)]
                waiting = [jobs.send_async("job") for _ in range(128 * 20)]
                for error in await asyncio.gather(*running, *waiting, return_exceptions=True):
                    assert isinstance(error, (peerq.Timeout, peerq.OutcomeUnknown)), error
                os._exit(0)
            asyncio.run(main())
        """)
        guest.finish(idle=18)

    def test_a_close_has_one_deadline_for_waiting_sends_settlements_and_running_sends(self) -> None:
        (guest,) = self.start_guests("""
            async def main():
                calls = [message.ack_async()]
                for _ in range(130):
                    calls += [jobs.send_async("job"), jobs.send_batch_async(["job"])]
                tasks = list(map(asyncio.create_task, calls))
                await asyncio.sleep(0)
                try:
                    service.close(timeout=1)
                except peerq.Timeout:
                    print("timed out")
                await asyncio.gather(*tasks, return_exceptions=True)
            asyncio.run(main())
        """)
        guest.wait_for("timed out", idle=4)
        guest.finish()


class Turns(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)  # It records a traceback for each task.

    async def test_sends_keep_their_order_with_and_without_a_timeout(self) -> None:
        jobs = self.open().queue("jobs")
        await asyncio.gather(*(jobs.send_async(str(number), timeout=PATIENCE if number % 3 else None)
                               for number in range(400)))
        self.assertEqual(bodies_in(jobs), list(map(str, range(400))))

    async def test_a_close_on_any_thread_finishes_the_waiting_sends_in_order(self) -> None:
        for name in ("blocking", "threaded"):
            service = self.open()
            jobs = service.queue(name)
            sends = [asyncio.create_task(jobs.send_async(str(number))) for number in range(400)]
            invalid = asyncio.create_task(jobs.send_async("invalid", priority=99))
            late = asyncio.create_task(jobs.send_async("late", timeout="1ms"))
            cancelled = asyncio.create_task(jobs.send_async("cancelled"))
            await asyncio.sleep(0)
            cancelled.cancel()
            time.sleep(0.002)
            if name == "blocking":
                service.close()
            else:
                await asyncio.to_thread(service.close)
            results = await asyncio.gather(*sends, invalid, late, return_exceptions=True)
            self.assertEqual(set(map(type, results[:400])), {peerq.Sent})
            self.assertEqual(list(map(type, results[400:])), [peerq.InvalidArgument, peerq.Timeout])
            self.assertEqual(bodies_in(self.open().queue(name)), list(map(str, range(400))))

    async def test_a_close_gives_up_on_the_sends_that_wait_for_a_full_queue(self) -> None:
        service = self.open()
        jobs = service.queue("jobs", max_messages=1, overflow="block")
        sends = [asyncio.create_task(jobs.send_async("job", timeout="1h")) for _ in range(300)]
        await asyncio.sleep(0)
        with contextlib.suppress(peerq.Timeout):
            service.close(timeout=4)
        results = await asyncio.gather(*sends, return_exceptions=True)
        self.assertEqual(sum(isinstance(result, peerq.Sent) for result in results), 1)
        self.assertIsInstance(results[-1], peerq.Closed)

    @mock.patch("peerq._turns.RUNNING_MAX", 1)
    @mock.patch("peerq._turns.DEFAULT_TIMEOUT_SECONDS", 2)
    async def test_sends_may_wait_beyond_the_default_timeout_while_earlier_ones_succeed(self) -> None:
        jobs = self.open().queue("jobs", max_messages=1, overflow="block")

        async def receive_slowly() -> None:
            for _ in range(25):
                async with await jobs.receive_async(wait=PATIENCE):
                    await asyncio.sleep(0.1)

        await asyncio.gather(receive_slowly(), *(jobs.send_async("job") for _ in range(25)))
        self.assertEqual(jobs.statistics().deleted, 25)

    @mock.patch("peerq._turns.RUNNING_MAX", 1)
    @mock.patch("peerq._turns.DEFAULT_TIMEOUT_SECONDS", 2)
    async def test_waiting_sends_learn_that_the_queue_is_full(self) -> None:
        jobs = self.open().queue("jobs", max_messages=1, overflow="block")
        jobs.send("job")
        sends = [jobs.send_async("job", timeout=2), jobs.send_async("job"), jobs.send_async("job")]
        errors = await asyncio.gather(*sends, return_exceptions=True)
        self.assertEqual(list(map(type, errors)), [peerq.QueueFull] * 3)

    @mock.patch("peerq._turns.RUNNING_MAX", 1)
    async def test_the_wait_of_a_receive_includes_the_wait_for_a_turn(self) -> None:
        jobs = self.open().queue("jobs")
        receives = asyncio.gather(*(jobs.receive_async(wait=1) for _ in range(2 * PATIENCE)))
        self.assertEqual(set(await asyncio.wait_for(receives, PATIENCE)), {None})


class Unsettled(Case):
    prelude = "import time, peerq; jobs = peerq.open('data').queue('jobs'); jobs.send_batch(['job'] * 6)\n"

    def test_a_break_is_reported_while_the_program_runs(self) -> None:
        program = self.python(self.prelude + "consumer = jobs.consume()\n"
                              "for message in consumer: break\n"
                              "input(); message.ack()")
        program.wait_for("without settling")
        program.tell("settle")
        self.assertEqual(program.finish().count("without settling"), 1)

    def test_a_break_is_reported_at_the_latest_when_the_program_ends(self) -> None:
        for loop in ("for message in jobs.consume(): break",
                     "async def main():\n async for message in jobs.consume(): return message\n"
                     "import asyncio; kept = asyncio.run(main())"):
            self.assertEqual(self.python(self.prelude + loop).finish().count("without settling"), 1)

    def test_messages_that_a_pool_settles_soon_are_not_reported(self) -> None:
        program = self.python(self.prelude + "from concurrent.futures import ThreadPoolExecutor\n"
                              "pool = ThreadPoolExecutor(1)\n"
                              "pool.submit(time.sleep, 0.5)\n"
                              "for message in jobs.consume(idle_timeout=0): pool.submit(message.ack)")
        self.assertEqual(program.finish(), "")
        self.assertEqual(self.open().queue("jobs").statistics().deleted, 6)


if __name__ == "__main__":
    unittest.main()
