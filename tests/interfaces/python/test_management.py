"""Listings, retries, schedules, requests, several queues and monitoring."""

import asyncio
import copy
import dataclasses
import pickle
import sys
import unittest
import uuid
from datetime import datetime, timedelta, timezone
from zoneinfo import ZoneInfo

from support import PATIENCE, JobsCase, bodies_in, wait_until

import peerq


def reject_all(queue):
    while batch := queue.receive_batch(1_000):
        batch.reject("broken\n")


class Inspecting(JobsCase):
    def test_a_listing_reads_each_page_when_it_is_needed(self):
        sent = self.jobs.send_many(map(str, range(250)))
        listing = self.jobs.list()
        self.assertTrue(self.jobs.cancel(sent.pop()))
        self.assertEqual([job.id for job in listing], [each.id for each in sent])
        self.assertEqual([job.json() for job in self.jobs.peek(130)], list(range(130)))
        self.assertEqual([job.body for job in self.jobs.list(max_messages=101, with_body=False)], [b""] * 101)
        self.assertEqual(list(self.jobs.list("parked")), [])
        self.assertEqual(self.jobs.statistics().received, 0)

    def test_a_listing_keeps_zero_bytes_and_the_fields_of_each_message(self):
        queue = self.service.queue("mixed")
        sent = [(b"\0a\0", {"k": b"v"}), (b"b", {"k": b"\0", "l": b"x\0y"}), (b"", {}), (b"c", {"m": b"n"})]
        for body, attributes in sent:
            queue.send(body, attributes=attributes)
        queue.receive().nack(delay=0, reason="no paper")
        listed = list(queue.list())
        self.assertEqual([(each.body, each.attribute_bytes) for each in listed], sent)
        self.assertEqual([each.last_error for each in listed], ["no paper", None, None, None])
        self.assertEqual(listed[1], dataclasses.replace(listed[1]))

    def test_every_field_keeps_every_byte(self):
        odd = "&id=%26%\0=é\n&failures=&failures.cause="
        attributes = {"body": odd.encode(), "failures": bytes(range(256)), "id": b"\xff"}
        sent = self.jobs.send(odd, attributes=attributes, group_id=odd, correlation_id=odd)
        for reason in ("first", odd):
            self.jobs.receive().reject(reason)
            self.jobs.kick(sent)
        for job in (self.jobs.peek()[0], self.jobs.get(sent), self.jobs.receive()):
            self.assertEqual((job.id, job.text, job.group_id, job.correlation_id), (sent.id, odd, odd, odd))
            self.assertEqual((job.attribute_bytes, job.attributes["body"]), (attributes, odd))
            self.assertEqual(job.attributes["id"], "\udcff")
            self.assertEqual([past.error for past in job.failure.history], ["first", odd])

    def test_a_listed_message_is_a_plain_value_before_any_field_was_read(self):
        sent = self.jobs.send("job", attributes={"k": "v"}, delay="1h", priority=3)
        whole = self.jobs.get(sent)
        views = (vars, repr, hash, dataclasses.asdict, dataclasses.replace, copy.copy, copy.deepcopy,
                 lambda job: job, lambda job: vars(pickle.loads(pickle.dumps(job, 0))),
                 lambda job: vars(pickle.loads(pickle.dumps(job))))
        listed = [self.jobs.list()[0] for _ in views]
        self.service.close()
        for view, job in zip(views, listed):
            self.assertEqual(view(job), view(whole))
            self.assertRaises(dataclasses.FrozenInstanceError, setattr, job, "id", "other")
        self.assertCountEqual(vars(listed[0]), whole.__dataclass_fields__)

    def test_a_listed_message_takes_few_calls(self):
        queue = self.service.queue("long")
        queue.send_batch(["job"] * 100)
        queue.list()[0]
        listing, events = queue.list(), []
        sys.setprofile(lambda frame, event, argument: events.append(event))
        try:
            count = len(listing)
        finally:
            sys.setprofile(None)
        self.assertEqual(count, 100)
        self.assertLess(events.count("call") / count, 2)

    def test_a_listing_has_a_truth_value_a_length_and_indexes(self):
        self.assertFalse(self.jobs.list())
        self.assertFalse(self.jobs.list_groups())
        sent = self.jobs.send_many(map(str, range(250)))
        listing = self.jobs.list()
        self.assertTrue(listing)
        self.assertEqual(listing[120].text, "120")
        self.assertIn("body=b'0'", repr(listing))
        self.jobs.cancel(sent[-1])  # The last page has not been read yet.
        self.assertEqual((len(listing), listing[-1].text), (249, "248"))
        self.assertEqual([job.json() for job in listing], list(range(249)))
        self.assertRaises(IndexError, lambda: listing[0])

    def test_a_summary_has_typed_fields(self):
        due = datetime.now(ZoneInfo("Asia/Tokyo")).replace(microsecond=123_000) + timedelta(days=1)
        sent = self.jobs.send(b"\0\xff" * 500, deliver_at=due, time_to_live="1h", attributes={"a.B": b"\0"},
                              priority=7, group_id="g", reply_to=self.jobs)
        job = self.jobs.get(sent)
        self.assertEqual((job.status, job.body, job.attributes), ("delayed", b"\0\xff" * 500, {"a.B": "\0"}))
        self.assertEqual((job.due_at, job.expires_at), (due, due + timedelta(hours=1)))
        self.assertEqual((job.priority, job.group_id, job.reply_to), (7, "g", "jobs"))
        self.assertEqual(job.failure, peerq.Failure(None, None, None, None, 0, ()))
        self.assertEqual(job.sent_at.tzinfo, timezone.utc)
        self.assertEqual({pickle.loads(pickle.dumps(job))}, {job})
        self.assertLess(len(repr(job)), 400)
        explanation = self.jobs.explain(job)
        self.assertEqual(explanation.holds, (peerq.Hold("delayed", due, None),))
        self.assertRegex(str(explanation), "^delayed until ")

    def test_every_form_of_an_id_names_the_message(self):
        sent = self.jobs.send("job")
        message = self.jobs.receive()
        for form in (sent, sent.id, sent.id.upper(), uuid.UUID(sent.id), message, self.jobs.get(sent)):
            self.assertEqual(self.jobs.get(form).status, "in_flight")
            self.assertRaises(peerq.LeaseHeld, self.jobs.cancel, form)
            message.reject()
            self.assertEqual(self.jobs.kick(form), 1)
            message = self.jobs.receive()
        message.ack()
        self.assertFalse(self.jobs.cancel(sent))
        self.assertRaises(peerq.MessageNotFound, self.jobs.get, sent)

    def test_groups_are_listed_paused_and_parked(self):
        orders = self.service.queue("orders", type="fifo")
        groups = [uuid.UUID(int=number) for number in range(120)]
        orders.send_many(peerq.Outgoing(str(group.int), group_id=group) for group in groups)
        self.assertEqual([each.group_id for each in orders.list_groups()], list(map(str, groups)))
        orders.pause_group(groups[0])
        orders.park_group(groups[1])
        [parked] = orders.list_groups("parked")
        self.assertEqual((parked.group_id, orders.get(parked.blocked_by).body), (str(groups[1]), b"1"))
        self.assertIsNone(orders.list_groups()[0].blocked_by)
        self.assertEqual(len(bodies_in(orders)), 118)
        orders.resume_group(groups[0])
        orders.resume_parked_group(groups[1])
        self.assertCountEqual(bodies_in(orders), ["0", "1"])

    def test_the_groups_that_failures_have_parked_are_resumed_together(self):
        orders = self.service.queue("orders", type="fifo")
        for group in "abc":
            orders.send("order", group_id=group)
            orders.receive().reject("outage")
        orders.park_group("c")
        self.assertEqual([(each.parked_by_failure, each.last_error) for each in orders.list_groups("parked")],
                         [(True, "outage"), (True, "outage"), (False, "outage")])
        self.assertEqual(orders.resume_parked_groups(), 2)
        self.assertEqual(orders.resume_parked_groups(all_groups=True), 1)


class Retrying(JobsCase):
    def test_more_than_a_batch_is_kicked(self):
        sent = self.jobs.send_many(["job"] * 1_005)
        reject_all(self.jobs)
        self.assertRaisesRegex(peerq.InvalidArgument, r"ids\[1005\]", self.jobs.kick, [*sent, "x" * 32])
        self.assertEqual(self.jobs.kick([]), 0)
        self.assertEqual(self.jobs.kick(self.jobs.list("parked")), 1_005)
        reject_all(self.jobs)
        self.assertEqual([self.jobs.kick_all(2), self.jobs.kick_all(), self.jobs.kick_all()], [2, 1_003, 0])

    def test_retry_delays_are_ended_and_the_delays_of_senders_stay(self):
        first, *_ = self.jobs.send_many(["a", "b", "c"])
        planned = self.jobs.send("planned", delay="1h")
        for message in self.jobs.receive_batch(3):
            message.nack(delay="1h")
        self.assertEqual([self.jobs.retry_now(first), self.jobs.retry_now([first, planned])], [1, 0])
        self.assertEqual(self.jobs.retry_all_now(), 2)
        self.assertEqual([message.receive_count for message in self.jobs.receive_batch(4)], [2, 2, 2])

    def test_dead_letters_are_read_retried_and_redriven(self):
        failed, other = self.service.queue("failed"), self.service.queue("other")
        self.service.queue("jobs", dead_letter_queue=failed).send_many(list("abc"))
        reject_all(self.jobs)
        first, second, third = failed.list()
        self.assertEqual((first.is_dead_letter, first.source_queue, first.failure_cause, first.last_error),
                         (True, "jobs", "rejected", "broken\n"))
        self.assertIn(r"body=b'a', last_error='broken\n'", repr(first))
        self.assertEqual(self.jobs.get(failed.retry_dead_letter(first)).text, "a")
        self.assertEqual(failed.retry_dead_letter(second, other).queue, "other")
        self.assertEqual((bodies_in(self.jobs), bodies_in(other)), (["a"], ["b"]))

        self.assertIsNone(failed.redrive_status())
        self.assertEqual(failed.redrive_dry_run(causes="attempts"), 0)
        self.assertEqual(failed.redrive_dry_run(source=self.jobs, causes={"attempts", "rejected"}), 1)
        failed.redrive()
        wait_until(lambda: failed.redrive_status().finished, "the redrive")
        status = failed.redrive_status()
        self.assertEqual((status.moved, status.last_error, status.started.tzinfo), (1, None, timezone.utc))
        self.assertEqual([past.queue for past in third.failure.history], ["jobs"])
        failed.send("straight")
        self.assertEqual(failed.redrive_dry_run(other, all_messages=True), 1)
        failed.redrive(other, all_messages=True)
        wait_until(lambda: failed.redrive_status().finished, "the redrive")
        self.assertEqual(bodies_in(other), ["straight"])
        self.assertEqual(self.jobs.receive().failure.history, third.failure.history)

    def test_a_redrive_is_stopped(self):
        failed = self.service.queue("failed")
        self.service.queue("jobs", dead_letter_queue=failed).send_many(["job"] * PATIENCE)
        reject_all(self.jobs)
        failed.redrive(rate=1)
        failed.stop_redrive()
        self.assertTrue(failed.redrive_status().stopped)


class Schedules(JobsCase):
    def test_a_schedule_takes_a_duration_as_text(self):
        self.jobs.put_schedule("poll", "1h30m")
        self.assertEqual(self.jobs.schedules()[0].specification, "every 90m")

    def test_an_interval_sends_until_it_is_removed(self):
        self.jobs.put_schedule("tick", timedelta(seconds=1), "now", priority=9)
        message = self.jobs.receive(wait=PATIENCE)
        self.assertEqual((message.text, message.priority), ("now", 9))
        self.assertEqual([self.jobs.remove_schedule("tick") for _ in range(2)], [True, False])
        self.assertEqual(self.jobs.schedules(), [])

    def test_every_form_of_a_zone_sets_the_next_run(self):
        for zone, hour in ((ZoneInfo("Asia/Tokyo"), 18), (timezone.utc, 3), ("Asia/Tokyo", 18), (None, 3)):
            self.jobs.put_schedule("night", "0 3 * * *", zone=zone, missed="all")
            (schedule,) = self.jobs.schedules()
            self.assertEqual((schedule.name, schedule.missed, schedule.next.hour), ("night", "all", hour))


class Requests(JobsCase):
    def test_each_way_to_finish_passes_its_result(self):
        def in_transaction(message, **result):
            with self.service.transaction() as transaction:
                transaction.done(message, **result)

        def by_receipt(message, **result):
            self.jobs.settle(message.receipt, "done", **result)

        for finish in (peerq.Message.done, in_transaction, by_receipt):
            sent = self.jobs.send_request("job", timeout="1h")
            self.assertRaises(peerq.Timeout, self.jobs.outcome, sent, timeout=0.01)
            finish(self.jobs.receive(), result="[1]", attributes={"a": "b"})
            outcome = self.jobs.outcome(sent)
            self.assertTrue(outcome)
            self.assertEqual((outcome.id, outcome.json(), outcome.attributes), (sent.id, [1], {"a": "b"}))

    def test_a_failed_job_is_a_false_outcome(self):
        sent = self.jobs.send_request("job", timeout="1h")
        reject_all(self.jobs)
        outcome = self.jobs.outcome(sent)
        self.assertFalse(outcome)
        self.assertEqual((outcome.kind, outcome.cause, outcome.error), ("failed", "rejected", "broken\n"))
        self.assertRaisesRegex(ValueError, "no result.*broken", outcome.json)
        self.assertRaisesRegex(ValueError, "no result.*broken", getattr, outcome, "text")

    def test_one_event_loop_asks_and_answers_more_requests_than_run_at_once(self):
        async def answer(count):
            for _ in range(count):
                async with await self.service.receive_from_async([self.jobs], wait=PATIENCE) as message:
                    await message.done_async(message.body)

        async def main():
            sent = await self.jobs.send_request_async("0", timeout="1h")
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(self.jobs.outcome_async(sent), 0.01)
            asked = [self.jobs.request_async(str(number), timeout="1h") for number in range(1, 140)]
            answers = [answer(10) for _ in range(14)]
            return await asyncio.gather(self.jobs.outcome_async(sent), *asked, *answers)

        self.assertEqual([outcome.json() for outcome in asyncio.run(main())[:140]], list(range(140)))

    def test_a_reply_has_the_correlation_id(self):
        answers = self.service.queue("answers")
        self.jobs.send("job", reply_to=answers, correlation_id="7")
        with self.jobs.receive() as message:
            ids = [message.reply("a"), asyncio.run(message.reply_async("b"))]
        self.assertEqual([(each.id, each.text, each.correlation_id) for each in answers.list()],
                         [(ids[0], "a", "7"), (ids[1], "b", "7")])


class Services(JobsCase):
    def test_queues_share_a_receive_by_weight(self):
        other = self.service.queue("other")
        self.assertIsNone(self.service.receive_from([self.jobs, other]))
        self.jobs.send_many(["job"] * 8)
        other.send_many(["job"] * 8)
        messages = self.service.receive_batch_from({self.jobs: 3, other: 1}, 8)
        self.assertCountEqual([message.queue_name for message in messages], ["jobs"] * 6 + ["other"] * 2)

    def test_metrics_and_readiness_describe_the_host(self):
        self.jobs.send("job")
        guest = self.open()
        guest.confirm_clock()
        self.assertEqual(guest.readiness(), peerq.Readiness(True, True, None, None))
        metrics = guest.metrics()
        self.assertEqual([(queue.name, queue.statistics.ready) for queue in metrics.queues], [("jobs", 1)])
        self.assertEqual((metrics.totals.ready, sum(metrics.send_latency.buckets)), (1, 1))
        self.assertEqual(metrics.send_latency.bounds[0], timedelta(microseconds=100))
        self.assertEqual(metrics.checkpoint_latency.bounds, metrics.send_latency.bounds)
        self.assertIsNone(metrics.tolerated_failures)
        self.assertIn("data", [shard.name for shard in metrics.shards])
        self.assertEqual(guest.metrics(max_queues=0).queues_omitted, 1)
        guest.close()
        self.assertRaises(peerq.Closed, guest.readiness)

    def test_a_backup_can_be_restored(self):
        self.jobs.send("kept")
        self.assertGreater(asyncio.run(self.service.backup_async(self.directory / "copy")).bytes, 0)
        self.assertRaises(peerq.InvalidArgument, self.service.backup, self.directory / "copy")
        self.tool("restore", "copy", "restored")
        self.assertEqual(bodies_in(self.open("restored").open_queue("jobs")), ["kept"])


if __name__ == "__main__":
    unittest.main()
