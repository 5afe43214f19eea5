"""Handlers that return sends or take batches. ways/jobs.py has the cases that every kind of worker shares."""

import asyncio
import contextlib
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from support import PATIENCE, JobsCase, bodies_in, wait_until
from test_worker import WorkerCase

import peerq

STAGE = """
import peerq

service, other = peerq.open("data"), peerq.open("other")
following, events = service.open_queue("following"), service.open_topic("events")
other.queue("jobs")
elsewhere = other.queue("following")

async def run(message):
    if message.text == "elsewhere":
        return peerq.done_and().send(elsewhere, "lost")
    if message.text == "wrong":
        return peerq.done_and().send(following, "lost", priority=10)
    return peerq.done_and().send_json(following, [1], attributes={"a": b"\\0"}).publish(events, "event")
"""


def asynchronous(handler):
    async def run(argument):
        await asyncio.sleep(0)
        return handler(argument)

    return run


class ResultsCase(WorkerCase):
    def setUp(self):
        super().setUp()
        self.following = self.service.queue("following")

    def reasons(self):
        return {job.body.decode(): job.last_error for job in self.jobs.list("parked")}

    def pass_on(self, message):
        return peerq.done_and().send(self.following, message.body)


class SendsInBothForms:
    def test_sends_and_publishes_have_their_options(self):
        events = self.service.topic("events")
        audit = events.subscribe("audit", subjects=["paid."])

        def handler(message):
            sends = peerq.done_and().send(self.following, "later", delay="1h")
            sends.send_json(self.following, {"n": 1}, priority=7, attributes={"from": message.text})
            return sends.publish_json(events, [2], subject="paid.eu").publish(events, "other", subject="new")

        self.jobs.send("job")
        self.work(handler, idle_timeout=0)
        self.assertEqual((self.counts(), self.following.statistics().delayed), ({"deleted": 1}, 1))
        sent = self.following.receive()
        self.assertEqual((sent.json(), sent.priority, sent.attributes), ({"n": 1}, 7, {"from": "job"}))
        self.assertEqual(bodies_in(audit), ["[2]"])

    def test_a_coroutine_or_a_future_can_return_them(self):
        pool = self.enter_context(ThreadPoolExecutor(1))
        for handler in (asynchronous(self.pass_on), lambda message: pool.submit(self.pass_on, message),
                        lambda message: peerq.done_and()):
            self.jobs.send("job")
            self.work(handler, idle_timeout=0)
        self.assertEqual((self.counts(), bodies_in(self.following)), ({"deleted": 3}, ["job"] * 2))

    def test_a_result_that_cannot_be_carried_out_fails_its_job_and_sends_nothing(self):
        def transaction(message):
            opened.append(self.service.transaction())
            opened[-1].ack(message)
            opened[-1].send(self.following, "lost")
            return opened[-1]

        def committed(message):
            with transaction(message) as result:
                return result

        opened = []
        elsewhere = self.open("other").queue("following")
        cases = {"nothing commits": transaction,
                 "inside a collection": lambda message: [self.pass_on(message)],
                 "still open": lambda message: transaction(message) and self.pass_on(message),
                 "another service": lambda message: self.pass_on(message).send(elsewhere, "lost"),
                 "has no option": lambda message: self.pass_on(message).send(self.following, "", colour=1),
                 "takes a Queue": lambda message: peerq.done_and().send("following", "lost"),
                 "exceeded its timeout": lambda message: time.sleep(1.05) or self.pass_on(message)}
        self.jobs.send_batch([*cases, "good", "committed"])
        handlers = {**cases, "good": self.pass_on, "committed": committed}
        self.work(lambda message: handlers[message.text](message), idle_timeout=0, timeout=1)
        reasons = self.reasons()
        for text in cases:
            self.assertIn(text, reasons[text])
        self.assertEqual(self.counts(), {"parked": len(cases), "deleted": 2})
        self.assertCountEqual(bodies_in(self.following), ["good", "lost"])

    def test_a_body_that_no_queue_accepts_parks_the_job_at_once(self):
        self.service.queue("jobs", max_receives=5).send("job")
        self.work(lambda message: peerq.done_and().send(self.following, bytes(17 << 20)), idle_timeout=0)
        self.assertIn("message_too_large", self.reasons()["job"])
        self.assertIn("is parked", self.log())

    def test_an_idle_timeout_waits_for_the_jobs_that_the_worker_sends_to_itself(self):
        def count_down(message):
            return peerq.done_and().send_json(self.jobs, message.json() - 1) if message.json() else None

        self.service.queue("jobs", max_receives=0).send_json(30)
        self.work(count_down, idle_timeout=0, concurrency=2)
        self.assertEqual(self.counts(), {"deleted": 31})

    def test_an_idle_timeout_waits_for_sends_that_have_no_room(self):
        self.service.queue("following", max_messages=1, overflow="block").send("old")
        self.jobs.send("job")
        working = self.in_background(lambda message: self.finish.set() or self.pass_on(message),
                                     idle_timeout=0)
        self.assertTrue(self.finish.wait(PATIENCE))
        time.sleep(0.3)
        self.assertFalse(working.done())
        self.following.receive().ack()
        working.result(PATIENCE)
        self.assertEqual((self.counts(), bodies_in(self.following)), ({"deleted": 1}, ["job"]))


class ThreadSends(SendsInBothForms, ResultsCase):
    def work(self, handler, **options):
        self.jobs.work(handler, **options)


class TaskSends(SendsInBothForms, ResultsCase):
    def work(self, handler, **options):
        asyncio.run(self.jobs.work_async(handler, **options))


class Supervisor(JobsCase):
    options = {"max_receives": 1}

    def test_a_child_returns_sends_and_publishes_only_for_the_workers_directory(self):
        following = self.service.queue("following")
        audit = self.service.topic("events").subscribe("audit")
        self.jobs.send_batch(["elsewhere", "wrong", "good"])
        self.write("stage.py", STAGE)
        self.module("peerq", "work", "data", "jobs", "stage:run")
        sent = following.receive(wait=PATIENCE)
        self.assertEqual((sent.json(), sent.attribute_bytes), ([1], {"a": b"\0"}))
        self.assertEqual((bodies_in(following), bodies_in(audit)), ([], ["event"]))
        reasons = {job.body: job.last_error for job in self.jobs.list("parked")}
        self.assertIn("must come from the directory that the worker serves", reasons[b"elsewhere"])
        self.assertIn("priority", reasons[b"wrong"])


class BatchesInBothForms:
    def run_batches(self, bodies, handler, **options):
        """Returns the bodies of each batch."""
        def record(batch):
            batches.append([message.text for message in batch])
            return handler(batch)

        batches = []
        self.jobs.send_batch(bodies)
        self.work(record, **{"idle_timeout": 0, **options})
        return batches

    def test_a_handler_gets_lists_that_it_may_change(self):
        for handler in (lambda batch: batch.clear() or True, asynchronous(lambda batch: True)):
            self.assertEqual(self.run_batches(list("abcde"), handler, batch_size=2),
                             [["a", "b"], ["c", "d"], ["e"]])
        self.assertEqual(self.counts(), {"deleted": 10})

    def test_it_waits_for_more_jobs_but_only_so_long(self):
        sizes = []
        self.jobs.send("first")
        working = self.in_background(lambda batch: sizes.append(len(batch)) or True, batch_size=2,
                                     batch_wait="1h")
        observed = self.open().open_queue("jobs")
        wait_until(lambda: observed.statistics().in_flight, "the first job to be leased")
        observed.send("second")
        wait_until(lambda: observed.statistics().deleted == 2, "the batch to be deleted")
        observed.send("lone")
        wait_until(lambda: observed.statistics().in_flight, "the lone job to be leased")
        self.service.close()
        working.result(PATIENCE)
        self.jobs = observed
        self.work(lambda batch: sizes.append(batch[0].receive_count) or True, batch_wait=0.05, idle_timeout=0)
        self.assertEqual((sizes, self.counts()), ([2, 1], {"deleted": 3}))

    def test_a_result_that_says_nothing_ends_the_worker_and_uses_no_attempt(self):
        for count, handler in ((3, lambda batch: None), (1, asynchronous(lambda batch: None)), (2, len)):
            with self.assertRaisesRegex(TypeError, "does not say how the batch ended; return True"):
                self.run_batches(["job"] * count, handler)
            left = self.jobs.receive_batch(10)
            self.assertEqual([message.receive_count for message in left], [1] * count)
            left.ack()

    def test_each_way_to_fail_is_logged_once_and_runs_the_jobs_singly(self):
        def throw():
            raise ValueError("own words")

        ways = {"own words": throw, "returned False": lambda: False, "KeyError": lambda: KeyError(),
                "exceeded its timeout": lambda: time.sleep(1.05) or True}
        for reason, fail in ways.items():
            self.records.flush()
            batches = self.run_batches(list("abc"), lambda batch: len(batch) == 1 or fail(), timeout=1)
            self.assertEqual(batches, [["a", "b", "c"], ["a"], ["b"], ["c"]])
            # A timeout also logs the stack.
            (record,) = [each for each in self.records.buffer if "is at" not in each.getMessage()]
            self.assertRegex(record.getMessage(), f"and 2 more failed, .* one at a time: .*{reason}")
        self.assertEqual(self.counts(), {"deleted": 12})

    def test_the_job_that_fails_its_batch_is_logged_like_any_job(self):
        self.run_batches(["1", "x", "3"], lambda batch: all([int(message.text) for message in batch]))
        self.assertEqual(self.counts(), {"deleted": 2, "parked": 1})
        self.assertRegex(self.log(), r"(?s)job \w+ failed on attempt 1: ValueError.*is parked until")

    def test_single_settlements_stand_and_the_result_applies_to_the_rest(self):
        def handler(batch):
            acked, rejected, delayed, in_block, _ = batch
            acked.ack()
            rejected.reject("no such row")
            delayed.release_in("1h")
            with contextlib.suppress(ValueError), in_block:
                raise ValueError("in a block")
            return peerq.done_and().send(self.following, "summary")

        self.assertEqual(len(self.run_batches(list("abcde"), handler)), 1)
        self.assertEqual(self.reasons(), {"b": "no such row", "d": "ValueError: in a block"})
        self.assertEqual((self.counts(), self.jobs.statistics().delayed), ({"deleted": 2, "parked": 2}, 1))
        self.assertEqual((bodies_in(self.following), self.log().count("is parked until")), (["summary"], 2))

    def test_a_cancelled_job_stops_its_batch_and_the_others_run_singly(self):
        def handler(batch):
            if len(batch) > 1:
                self.jobs.cancel_running(batch[1].id)
                wait_until(lambda: batch[0].stop_requested, "the request to stop")
            return True

        self.service.queue("jobs", visibility_timeout="2s")
        self.assertEqual(self.run_batches(list("abc"), handler), [["a", "b", "c"], ["a"], ["c"]])
        self.assertNotIn("parked", self.counts())

    def test_a_batch_that_outlasts_the_grace_period_uses_no_attempt(self):
        def handler(batch):
            stop()
            wait_until(lambda: batch[-1].stop_requested, "the request to stop")

        event, stop = self.stop_event()
        self.assertEqual(len(self.run_batches(list("abc"), handler, grace=0, stop=event)), 1)
        self.assertEqual([message.receive_count for message in self.jobs.receive_batch(10)], [1] * 3)

    def test_wrong_arguments_are_refused_before_any_job_is_leased(self):
        self.jobs.send("job")
        for options in ({"batch_size": 0}, {"batch_size": 1_001}, {"batch_wait": "2h"}, {"batch_wait": -1}):
            with self.assertRaisesRegex(peerq.InvalidArgument, next(iter(options))):
                self.work(bool, **options)
        self.assertRaisesRegex(TypeError, "batch_size", self.work, bool, batch_size=None)
        self.assertRaisesRegex(TypeError, "list of messages", self.work, lambda: True)
        self.assertEqual(self.jobs.receive().attempt, 1)


class ThreadBatches(BatchesInBothForms, ResultsCase):
    def work(self, handler, **options):
        self.jobs.work_batches(handler, **options)

    def stop_event(self):
        event = threading.Event()
        return event, event.set


class TaskBatches(BatchesInBothForms, ResultsCase):
    def work(self, handler, **options):
        async def main():
            self.loop = asyncio.get_running_loop()
            await self.jobs.work_batches_async(handler, **options)

        asyncio.run(main())

    def stop_event(self):
        event = asyncio.Event()
        return event, lambda: self.loop.call_soon_threadsafe(event.set)

    def test_a_coroutine_is_cancelled_at_its_timeout(self):
        async def handler(batch):
            await asyncio.sleep(3_600 if len(batch) > 1 else 0)
            return True

        self.assertEqual(self.run_batches(list("ab"), handler, timeout=1), [["a", "b"], ["a"], ["b"]])
        self.assertEqual(self.counts(), {"deleted": 2})


if __name__ == "__main__":
    unittest.main()
