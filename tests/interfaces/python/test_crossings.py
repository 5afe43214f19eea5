"""The number of calls into the C library does not grow with a batch or a page, and a job makes few."""

import collections
import contextlib
import ctypes
import unittest
from unittest import mock

from support import PATIENCE, JobsCase

import peerq
from peerq import _message, _native


@contextlib.contextmanager
def counting():
    """Yields how often each C function is called meanwhile. `string_at` calls one too."""
    counts = collections.Counter()

    def count(owner, name):
        function = getattr(owner, name)

        def counted(*arguments):
            counts[name] += 1
            return function(*arguments)

        return mock.patch.object(owner, name, counted)

    with contextlib.ExitStack() as patches:
        patches.enter_context(count(ctypes, "_string_at"))
        for name in _native.PROTOTYPES:
            patches.enter_context(count(_native.library, f"peerq_{name}"))
        yield counts


class Batches(JobsCase):
    def check_constant(self, cycle):
        totals = []
        for size in (2, 2, 256):  # The first cycle warms up.
            with counting() as counts:
                cycle([b"\0%d" % number for number in range(size - 1)] + [b""])
            totals.append(counts)
        self.assertEqual(totals[1], totals[2])

    def test_sending_receiving_reading_and_deleting(self):
        def cycle(bodies):
            sent = self.jobs.send_batch(bodies, priority=7)
            batch = self.jobs.receive_batch(1_000)
            self.assertEqual([message.body for message in batch], bodies)
            self.assertEqual([peerq.Sent(message.id, False) for message in batch], sent)
            self.assertEqual({(message.priority, message.group_id) for message in batch}, {(7, None)})
            batch.ack()

        self.check_constant(cycle)
        self.assertEqual(self.jobs.statistics().deleted, 260)

    def test_publishing_and_receiving_from_several_queues(self):
        topic = self.service.topic("events")
        topic.subscribe("jobs")

        def cycle(bodies):
            self.assertEqual(topic.publish_batch(bodies), [(1, False)] * len(bodies))
            peerq.Batch(self.service.receive_batch_from([self.jobs], 1_000)).ack()

        self.check_constant(cycle)

    def test_a_message_outlives_its_batch_and_the_others_stay_leased(self):
        self.jobs.send_batch(["a", "b", "c"], attributes={"key": "value"})
        message = self.jobs.receive_batch(3)[1]
        self.assertEqual((message.text, message.attributes), ("b", {"key": "value"}))
        message.ack()
        del message
        self.assertIsNone(self.jobs.receive())

    def test_kept_messages_do_not_keep_their_batches_in_memory(self):
        self.jobs.send_batch([str(number) for number in range(200)], attributes={"key": "value"})
        whole = self.jobs.receive_batch(10)
        with counting() as counts:
            kept = [self.jobs.receive_batch(10)[3] for _ in range(19)]
        self.assertEqual(counts["peerq_results_free"], 18)  # The last batch waits for the next receive.
        self.assertEqual(counts["peerq_results_take_message"], 18)
        self.assertEqual([(message.text, message.receive_count, message.attributes) for message in kept],
                         [(str(number), 1, {"key": "value"}) for number in range(13, 200, 10)])
        peerq.Batch([*whole, *kept]).ack()
        statistics = self.jobs.statistics()
        self.assertEqual((statistics.deleted, statistics.in_flight), (29, 171))

    def test_a_dropped_message_is_no_longer_kept_alive_by_the_rest_of_its_batch(self):
        self.jobs.send_batch(["dropped", "kept"])
        kept = self.jobs.receive_batch(2, visibility_timeout=0.5, keep_alive=True)[1]
        self.assertEqual((self.jobs.receive(wait=PATIENCE).text, kept.text), ("dropped", "kept"))

    def test_an_interrupt_returns_the_messages_that_the_program_did_not_get(self):
        self.jobs.send_batch(["a", "b"])
        with mock.patch.object(_message, "Message", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, self.jobs.receive_batch, 2, visibility_timeout=3600)
        # The interrupted call does not wait for its releases.
        returned = [self.jobs.receive(wait=PATIENCE) for _ in range(2)]
        self.assertEqual([(message.text, message.receive_count) for message in returned],
                         [("a", 1), ("b", 1)])

    def test_finalizers_in_a_reference_cycle_find_no_freed_message(self):
        self.jobs.send_batch(["a", "b"])
        output = self.python("""
            import gc, peerq
            gc.disable()

            class Owner:
                def __del__(self):
                    print(self.message._handle.address, self.message.lease_left, repr(self.message.id))

            message = peerq.open("data").queue("jobs").receive_batch(2)[0]
            owner = Owner()  # The collector finalizes the older objects first.
            owner.message, owner.cycle = message, owner
            del message, owner
            gc.collect()
        """).finish()
        self.assertEqual(output, "None 0:00:00 ''\n")


class Jobs(JobsCase):
    def test_a_field_takes_one_call_and_leaves_the_receipt_alone(self):
        sent = self.jobs.send("job", attributes={"key": "value"})
        job = self.jobs.receive()
        with counting() as counts:
            read = job.id, job.attributes, job.attribute_bytes, job.attempt, job.failure.attempts
        self.assertEqual(read, (sent.id, {"key": "value"}, {"key": b"value"}, 1, 0))
        self.assertEqual((counts.total(), counts["peerq_message_fields"]), (5, 0))
        self.jobs.settle(job.receipt, "ack")

    def test_quick_jobs_of_several_slots_keep_the_gil(self):
        sent = self.jobs.send_batch(["job"] * 1_000)
        seen = []
        with counting() as counts:
            self.jobs.work(lambda job: seen.append(job.id), idle_timeout=0, prefetch=250, concurrency=4)
        self.assertEqual((sorted(seen), self.jobs.statistics().deleted), ([each.id for each in sent], 1_000))
        releasing = {name: count for name, count in counts.items() if name.startswith("peerq_")
                     and not getattr(_native.library, name)._flags_ & ctypes._FUNCFLAG_PYTHONAPI}
        self.assertLess(sum(releasing.values()), len(sent), releasing)

    def test_returned_sends_take_one_call_more_than_an_ack(self):
        following = self.service.queue("following")
        self.jobs.send_batch(["job"] * 100)
        with counting() as counts:
            self.jobs.work(lambda job: peerq.done_and().send(following, job.body), idle_timeout=0)
        self.assertEqual({name: count for name, count in counts.items() if "transaction" in name},
                         {"peerq_transaction_new": 1, "peerq_transaction_send": 100,
                          "peerq_transaction_free": 1})
        self.assertEqual((counts["peerq_consumer_ack_and"], following.statistics().ready), (100, 100))

    def test_a_job_of_a_batch_takes_no_call(self):
        sent = self.jobs.send_batch(["job"] * 1_000)
        seen = []
        with counting() as counts:
            self.jobs.work_batches(lambda batch: seen.extend(job.id for job in batch) or True, idle_timeout=0,
                                   batch_size=250)
        self.assertEqual((seen, self.jobs.statistics().deleted), ([each.id for each in sent], 1_000))
        del counts["peerq_message_cancelled"]  # The watcher may look at a running batch.
        self.assertLess(counts.total(), 250, counts)


class Listings(JobsCase):
    def test_a_page_takes_the_same_calls_whatever_its_length(self):
        sent = self.jobs.send_batch([b"\0"] * 100, attributes={"key": "value"})
        totals = []
        for size in (2, 2, 99):  # The first one warms up.
            with counting() as counts:
                listed = [(job.id, job.body, job.attributes, job.last_error) for job in self.jobs.peek(size)]
            self.assertEqual(listed, [(each.id, b"\0", {"key": "value"}, None) for each in sent[:size]])
            totals.append(counts)
        self.assertEqual(totals[1], totals[2])

    def test_the_pages_of_a_long_listing_grow(self):
        sent = self.jobs.send_many(["job"] * 3_500)
        with counting() as counts:
            self.assertEqual([job.id for job in self.jobs.list()], [each.id for each in sent])
        self.assertEqual(counts["peerq_queue_list"], 7)


if __name__ == "__main__":
    unittest.main()
