"""Queue.work and Queue.work_async."""

import asyncio
import collections
import contextlib
import logging
import logging.handlers
import multiprocessing.pool
import os
import signal
import sys
import threading
import time
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from unittest import mock

from support import PATIENCE, JobsCase, wait_until

import peerq


class WorkerCase(JobsCase):
    options = {"max_receives": 1}

    def setUp(self):
        super().setUp()
        self.records = logging.handlers.BufferingHandler(100_000)
        logging.getLogger("peerq").addHandler(self.records)
        self.addCleanup(logging.getLogger("peerq").removeHandler, self.records)
        self.finish = threading.Event()

    def log(self):
        return "\n".join(map(self.records.format, self.records.buffer))

    def counts(self):
        found = self.jobs.statistics()
        return {name: count for name in ("ready", "in_flight", "parked", "deleted")
                if (count := getattr(found, name))}

    def in_background(self, handler, **options):
        pool = ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown)
        self.addCleanup(self.service.close)
        self.addCleanup(self.finish.set)
        return pool.submit(self.work, handler, **options)


class BothForms:
    """The cases that `work` and `work_async` share."""

    def test_it_fills_its_slots_and_holds_no_more(self):
        self.jobs.send_batch(map(str, range(50)))
        seen = []

        def handler(message):
            seen.append(int(message.body))
            self.finish.wait()

        working = self.in_background(handler, concurrency=5, idle_timeout=0)
        wait_until(lambda: len(seen) == 5, "five jobs")
        self.assertEqual(self.counts(), {"ready": 45, "in_flight": 5})
        self.finish.set()
        working.result(PATIENCE)
        self.assertCountEqual(seen, range(50))
        self.assertEqual(self.counts(), {"deleted": 50})

    def test_a_job_that_acks_early_gets_no_message_ahead(self):
        leases = []

        def handler(message):
            message.ack()
            leases.append(message.attempt)
            if len(leases) % 10 == 0:  # Only a loop that has been quick receives ahead.
                time.sleep(0.2)

        self.jobs = self.service.queue("unlimited")
        self.jobs.send_batch(["job"] * 35)
        self.work(handler, idle_timeout=0, prefetch=0)  # A window would receive ahead by itself.
        self.assertEqual(leases, [1] * 35)

    def test_each_failure_is_logged_once_with_its_traceback(self):
        def handler(message):
            errors = {"plain": ValueError, "in a block": ValueError, "caught": KeyError}
            block = contextlib.nullcontext() if message.text == "plain" else message
            with contextlib.suppress(KeyError), block:
                raise errors[message.text]

        self.jobs.send_batch(["plain", "in a block", "caught"])
        self.work(handler, idle_timeout=0)
        self.service.close()
        self.assertEqual(self.log().count("failed on attempt"), 3)
        self.assertEqual(self.log().count("raise errors[message.text]"), 3)

    def test_it_is_not_idle_while_a_job_runs(self):
        def handler(message):
            if message.text == "first":
                time.sleep(0.2)
                self.jobs.send("second")
                assert self.finish.wait(PATIENCE)
            self.finish.set()

        self.jobs.send("first")
        self.work(handler, concurrency=2, idle_timeout=0)
        self.assertEqual(self.counts(), {"deleted": 2})

    @mock.patch("peerq._worker.worker.EMPTY_PAUSE_SECONDS", PATIENCE + 1)
    @mock.patch("peerq._worker.task_worker.EMPTY_PAUSE_SECONDS", PATIENCE + 1)
    def test_the_end_of_the_last_job_ends_the_pause_of_a_free_slot(self):
        self.jobs.send("last")
        self.in_background(lambda _: time.sleep(0.2), concurrency=2, idle_timeout=0).result(PATIENCE)
        self.assertEqual(self.counts(), {"deleted": 1})

    def test_a_failure_is_retried_and_logged_as_plain_text(self):
        def handler(message):
            raise ValueError(message.text)

        sent = self.service.queue("jobs", max_receives=2, retry_base=0.01).send("\x1b[2J\nERROR forged")
        self.in_background(handler)
        wait_until(lambda: f"job {sent.id} is parked" in self.log(), "the parked job")
        self.assertEqual(self.log().count("raise ValueError(message.text)"), 2)
        self.assertEqual(self.log().count("is parked"), 1)
        self.assertNotRegex(self.log(), "\x1b|\nERROR")

    def test_a_parked_group_is_logged(self):
        self.jobs = self.service.queue("ordered", type="fifo", max_receives=2, retry_base=0.01)
        sent = self.jobs.send("job", group_id="ann")
        self.in_background(lambda _: 1 / 0)
        wait_until(lambda: f"job {sent.id} waits in the parked group 'ann'" in self.log(), "the log line")
        self.assertEqual(self.log().count("parked group"), 1)

    def test_the_handler_may_settle_and_dead_letters_are_logged(self):
        actions = {"ack": peerq.Message.ack, "reject": peerq.Message.reject}
        self.service.queue("jobs", dead_letter_queue="failed").send_batch([*actions, "raise"])
        self.work(lambda message: actions[message.text](message), idle_timeout=0)
        self.assertEqual(self.counts(), {"deleted": 1})
        self.assertEqual(self.log().count("was moved to the dead-letter queue failed"), 2)

    def test_an_overdue_thread_keeps_its_lease_and_slot_and_then_fails(self):
        late, _ = self.jobs.send_batch(["late", "next"])
        working = self.in_background(lambda _: self.finish.wait(), timeout=0.05, idle_timeout=0)
        wait_until(lambda: "still running after its timeout" in self.log(), "the warning")
        self.assertEqual(self.counts(), {"ready": 1, "in_flight": 1})
        self.finish.set()
        working.result(PATIENCE)
        self.assertEqual(self.jobs.get(late.id).last_error, "the job exceeded its timeout of 0.05s")

    def test_an_overdue_task_is_cancelled_and_counts_even_in_a_with_block(self):
        seen = []

        async def handler(message):
            with contextlib.suppress(asyncio.CancelledError):
                async with message:
                    await asyncio.Event().wait()
            seen.append(self.counts())

        self.jobs.send("endless")
        self.work(handler, timeout=0.05, idle_timeout=0)
        self.assertEqual(seen, [{"in_flight": 1}])
        self.assertEqual(self.counts(), {"parked": 1})

    def test_a_job_that_has_lost_its_lease_is_told_and_not_acked(self):
        self.service.queue("jobs", visibility_timeout=0.2, max_lease_time=0.5).send("long")
        self.work(lambda message: wait_until(lambda: message.stop_requested, "the loss"), idle_timeout=0)
        self.assertIn("lost its lease", self.log())
        self.assertEqual(self.counts(), {"parked": 1})

    def test_a_release_after_the_timeout_uses_an_attempt(self):
        def handler(message):
            if message.attempt == 1:
                wait_until(lambda: message.stop_requested, "the timeout")
                message.release()

        self.jobs.send("long")
        self.work(handler, timeout=0.05, idle_timeout=0)
        self.assertEqual(self.counts(), {"parked": 1})

    def cancel(self, message):
        """The worker's own extension would come only after half an hour."""
        self.assertTrue(self.jobs.cancel_running(message))
        self.assertRaises(peerq.MessageNotFound, message.extend, "1h")

    def test_a_cancelled_job_is_told_and_has_not_failed_however_it_ends(self):
        told = []

        def handler(message):
            with message if "block" in message.text else contextlib.nullcontext():
                self.cancel(message)
                told.append(message.stop_requested)
                if "raise" in message.text:
                    raise ValueError("gave up")

        self.jobs.send_batch(["return", "raise", "return from a block", "raise in a block"])
        self.work(handler, idle_timeout=0)
        self.assertEqual(self.counts(), {})
        self.service.close()
        self.assertEqual((told, self.log()), ([True] * 4, ""))

    def test_the_task_of_a_cancelled_job_is_cancelled(self):
        async def handler(message):
            async with message:
                if message.text == "endless":
                    self.cancel(message)
                    await asyncio.Event().wait()

        self.jobs.send_batch(["first", "endless", "next"])
        self.in_background(handler, idle_timeout=0).result(PATIENCE)
        self.assertEqual((self.counts(), self.log()), ({"deleted": 2}, ""))

    def test_a_job_that_fails_before_it_learns_of_its_cancellation_is_not_retried(self):
        def handler(message):
            self.jobs.cancel_running(message)
            raise ValueError("broken")

        self.jobs.send("a")
        self.work(handler, idle_timeout=0)
        self.assertEqual(self.counts(), {})
        self.assertNotIn("may run again", self.log())

    def test_a_result_that_has_not_run_is_never_acked(self):
        async def broken():
            raise ValueError("awaited")

        self.jobs.send_batch(["coroutine", ""])
        self.work(lambda message: broken() if message.body else (each for each in ()), idle_timeout=0)
        self.assertEqual(self.counts(), {"parked": 2})
        self.assertIn("ValueError: awaited", self.log())

    def ways_to_return(self, compute):
        """Returns handlers, by name, whose result is that of `compute`."""
        threads, pool = ThreadPoolExecutor(1), multiprocessing.pool.ThreadPool(1)
        self.addCleanup(threads.shutdown)
        self.addCleanup(pool.terminate)

        def slowly():
            time.sleep(0.02)
            return compute()

        async def coroutine(function):
            return function()

        return {"plain": compute,
                "a coroutine": lambda: coroutine(compute),
                "a coroutine that is not awaited": lambda: coroutine(lambda: coroutine(compute)),
                "a task": lambda: coroutine(lambda: asyncio.create_task(asyncio.to_thread(slowly))),
                "a future": lambda: threads.submit(slowly),
                "a future from a coroutine": lambda: coroutine(lambda: threads.submit(slowly)),
                "a coroutine from a future": lambda: threads.submit(coroutine, compute),
                "a pool's result": lambda: pool.apply_async(slowly),
                "a pool's result from a coroutine": lambda: coroutine(lambda: pool.apply_async(slowly))}

    def errors_after(self, compute):
        """Returns the error of each job that is left when `compute` has run in every way."""
        ways = self.ways_to_return(compute)
        self.jobs.purge()
        self.jobs.send_batch(list(ways))
        self.work(lambda message: ways[message.text](), idle_timeout=0)
        left = {job.text: job.last_error for job in self.jobs.list()}
        return {left.get(name) for name in ways}

    def test_false_and_exceptions_fail_the_job_however_they_are_returned(self):
        self.assertEqual(self.errors_after(lambda: False), {"the handler returned False"})
        self.assertIn("failed on attempt 1: the handler returned False", self.log())
        self.assertEqual(self.errors_after(lambda: {}["key"]), {"KeyError: 'key'"})
        self.assertEqual(self.errors_after(lambda: KeyError("key")), {"KeyError: 'key'"})
        self.assertEqual(self.errors_after(lambda: KeyError),
                         {"TypeError: the handler returned the class KeyError; raise it instead"})

    def test_a_lazy_iterator_fails_the_job(self):
        pool = multiprocessing.pool.ThreadPool(1)
        self.addCleanup(pool.terminate)
        for name, compute in {"generator": lambda: (each for each in ()), "map": lambda: [map(int, "1")],
                              "IMapIterator": lambda: pool.imap(int, "1")}.items():
            self.assertEqual(self.errors_after(compute),
                             {f"TypeError: the handler returned a lazy iterator ({name}), which nothing "
                              "reads; loop over it in the handler"})

    def test_an_exception_in_a_collection_fails_the_job(self):
        def failed():
            future = Future()
            future.set_exception(KeyError("key"))
            return future

        async def gathered():
            return await asyncio.gather(asyncio.to_thread({}.pop, "key"), return_exceptions=True)

        for compute in (lambda: [1, KeyError("key"), ValueError()], lambda: [failed()], gathered,
                        lambda: ({failed()}, set()), lambda: {failed(): "url"}, lambda: {"url": failed()},
                        lambda: {"url": failed()}.values(), lambda: collections.deque([failed()])):
            with self.subTest(line=compute.__code__.co_firstlineno):
                self.assertEqual(self.errors_after(compute), {"KeyError: 'key'"})

    def test_the_work_in_a_collection_ends_before_the_job_and_decides_it(self):
        def slowly():
            time.sleep(0.01)
            ended.append(self.counts().get("in_flight"))
            return False  # In a collection, it is only a value.

        for compute, error in ((slowly, None), (lambda: slowly() or {}["key"], "KeyError: 'key'")):
            ways = self.ways_to_return(compute)
            del ways["plain"]
            for name, start in ways.items():
                async def asynchronous(_):
                    return [start(), start()]

                for handler in (lambda _: [start(), start()], asynchronous):
                    with self.subTest(name, handler=handler.__name__, error=error):
                        ended = []
                        self.jobs.purge()
                        self.jobs.send("job")
                        self.work(handler, idle_timeout=0)
                        self.assertEqual(ended, [1, 1])
                        self.assertEqual([job.last_error for job in self.jobs.list()], [error] * bool(error))

    def test_overdue_futures_in_a_list_are_cancelled_or_keep_the_lease_until_they_end(self):
        pool, futures = ThreadPoolExecutor(1), []
        self.addCleanup(pool.shutdown)

        def handler(_):
            futures.extend(pool.submit(self.finish.wait) for _ in range(2))
            return futures

        self.jobs.send("job")
        working = self.in_background(handler, timeout=0.3, idle_timeout=0)
        wait_until(lambda: futures[1:] and futures[1].cancelled() or working.done(), "the timeout")
        self.assertEqual(self.counts(), {"in_flight": 1})
        self.finish.set()
        working.result(PATIENCE)
        self.assertEqual(self.counts(), {"parked": 1})

    def test_other_results_succeed(self):
        class Row:  # The rows of some database libraries are like this.
            def __await__(self):
                return asyncio.sleep(0, self).__await__()

        class Connection:  # Awaiting it would connect again.
            def __await__(self):
                raise AssertionError

        circle = [Future()]
        circle[0].set_result(circle)
        for value in (None, True, 0, 1, "", [], [False], Row(), [Connection()], {"retry_on": [KeyError]},
                      circle, iter([KeyError()])):  # The cursor of a database is an iterator too.
            with self.subTest(repr(value)):
                self.assertEqual(self.errors_after(lambda: value), {None})
        self.assertEqual(self.log(), "")

    def test_an_overdue_future_is_cancelled_or_keeps_its_lease_until_it_ends(self):
        pool = ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown)
        self.jobs.send_batch(["runs", "waits"])
        working = self.in_background(lambda _: pool.submit(self.finish.wait), concurrency=2, timeout=0.3,
                                     idle_timeout=0)
        wait_until(lambda: "still running after its timeout" in self.log(), "the warning")
        wait_until(lambda: self.counts() == {"in_flight": 1, "parked": 1}, "the cancelled job")
        self.finish.set()
        working.result(PATIENCE)
        self.assertEqual(self.counts(), {"parked": 2})

    def test_an_exit_in_the_handler_ends_the_worker(self):
        self.jobs.send_batch(["a", "b"])
        self.assertRaises(SystemExit, self.work, lambda _: sys.exit(3))
        wait_until(lambda: self.counts() == {"ready": 1, "parked": 1}, "the failure")

    def start_and_become_idle(self):
        self.jobs.send("a")
        working = self.in_background(id, concurrency=3)
        wait_until(lambda: self.counts() == {"deleted": 1}, "the job")
        return working

    def test_closing_the_service_ends_it(self):
        working = self.start_and_become_idle()
        self.service.close()
        self.assertIsNone(working.result(PATIENCE))

    def test_deleting_the_queue_raises(self):
        working = self.start_and_become_idle()
        self.service.delete_queue("jobs")
        self.assertRaises(peerq.QueueDeleted, working.result, PATIENCE)

    def test_a_wrong_argument_is_named_and_nothing_is_received(self):
        self.jobs.send("a")
        wrong = {"handler": ["text", lambda: None, lambda _: (yield)], "concurrency": [0, "2", True],
                 "timeout": [0, -1, "soon"], "grace": [-1, []], "idle_timeout": ["x"], "stop": [True]}
        for name, values in wrong.items():
            for value in values:
                with self.assertRaisesRegex((TypeError, peerq.InvalidArgument), f"^{name}"):
                    self.work(**{"handler": id, "idle_timeout": 0, name: value})
        self.assertEqual(self.jobs.receive().attempt, 1)

    def test_sigterm_lets_the_job_finish_and_then_reaches_the_program(self):
        def handler(message):
            os.kill(os.getpid(), signal.SIGTERM)
            wait_until(lambda: message._consumer_shutdown.has_begun, "the stop")
            events.append(message.stop_requested)

        def own_handler(*_):
            events.append("signal")

        events = []
        self.addCleanup(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, own_handler))
        self.jobs.send_batch(["a", "b"])
        self.work(handler, grace="1h")
        self.assertEqual(events, [False, "signal"])
        self.assertIs(signal.getsignal(signal.SIGTERM), own_handler)
        wait_until(lambda: self.counts() == {"ready": 1, "deleted": 1}, "the ack")

    def test_a_second_ctrl_c_asks_the_job_to_stop_and_costs_no_attempt(self):
        async def handler(message):
            os.kill(os.getpid(), signal.SIGINT)
            while not message._consumer_shutdown.has_begun:
                await asyncio.sleep(0.01)
            os.kill(os.getpid(), signal.SIGINT)
            await asyncio.Event().wait()

        self.jobs.send("a")
        self.assertRaises(KeyboardInterrupt, self.work, handler, grace="1h")
        self.assertEqual(self.jobs.receive(wait=PATIENCE).receive_count, 1)


class Threads(BothForms, WorkerCase):
    def work(self, handler, **options):
        self.jobs.work(handler, **options)

    def test_a_job_that_outlasts_the_grace_period_is_released_only_when_it_ends(self):
        stop = threading.Event()

        def handler(message):
            stop.set()
            self.finish.wait()
            return message.stop_requested

        self.jobs.send("a")
        self.work(handler, stop=stop, grace=0)
        self.assertEqual(self.counts(), {"in_flight": 1})
        self.finish.set()
        self.assertEqual(self.jobs.receive(wait=PATIENCE).receive_count, 1)

    def test_the_lease_is_extended(self):
        def handler(message):
            first_end = time.monotonic() + 10
            wait_until(lambda: time.monotonic() + message.lease_left.total_seconds() > first_end
                       or message.stop_requested, "an extension")

        self.service.queue("jobs", visibility_timeout=10).send("a")
        self.work(handler, idle_timeout=0)
        self.assertEqual(self.counts(), {"deleted": 1})


class Tasks(BothForms, WorkerCase):
    def work(self, handler, **options):
        asyncio.run(self.jobs.work_async(handler, **options))

    def test_a_cancellation_or_the_end_of_the_loop_releases_all_jobs(self):
        async def main(cancels):
            started = asyncio.Queue()

            async def handler(message):
                started.put_nowait(message)
                await asyncio.Event().wait()

            working = asyncio.create_task(self.jobs.work_async(handler, concurrency=151))
            for _ in range(150):
                await started.get()
            if cancels:
                working.cancel()
                with self.assertRaises(asyncio.CancelledError):
                    await working

        self.jobs.send_batch(["a"] * 150)
        for cancels in (True, False):
            asyncio.run(main(cancels))
            wait_until(lambda: self.counts() == {"ready": 150}, "the releases")


if __name__ == "__main__":
    unittest.main()
