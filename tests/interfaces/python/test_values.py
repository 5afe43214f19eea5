"""JSON, UUIDs, any number of messages, and wrong arguments."""

import asyncio
import pickle
import re
import unittest
import uuid
from datetime import datetime, timedelta, timezone

from support import Case, JobsCase, bodies_in

import peerq


class Values(JobsCase):
    def test_json_arrives_as_it_was_sent(self):
        value = {"text": "é😀\0\\\udc80", "list": [None, True, 1.5, 2 ** 70]}
        self.jobs.send_json(value)
        asyncio.run(self.jobs.send_json_async(value))
        self.jobs.send_batch([peerq.Outgoing.from_json(value)])
        with self.service.transaction() as transaction:
            transaction.send_json(self.jobs, value)
        self.assertIn("é😀", self.jobs.peek()[0].text)
        self.assertEqual([one.json() for one in (*self.jobs.list(), *self.jobs.receive_batch(9))],
                         [value] * 8)

    def test_a_pickle_is_not_json(self):
        self.jobs.send(pickle.dumps([1]))
        self.assertRaises(ValueError, self.jobs.receive().json)

    def test_a_uuid_is_its_usual_text(self):
        jobs, key = self.service.queue("jobs"), uuid.uuid4()
        value = [key, datetime(2030, 1, 2, tzinfo=timezone.utc)]
        jobs.send_json(value, group_id=key, deduplication_id=key, correlation_id=key)
        self.assertTrue(jobs.send("again", group_id=key, deduplication_id=str(key)).deduplicated)
        message = jobs.receive()
        self.assertEqual((message.group_id, message.correlation_id), (str(key), str(key)))
        self.assertEqual(message.json(), [str(key), "2030-01-02T00:00:00+00:00"])

    def test_a_unique_key_is_text_bytes_or_a_uuid(self):
        jobs = self.service.queue("unique", deduplication_mode="keep_first", deduplication_scope="group")
        for key in ("page", b"\xff\0k", uuid.uuid4()):
            sent = jobs.send("first", group_id="g", unique_key=key)
            shown = jobs.unique_key_of(sent)
            self.assertEqual(jobs.get(sent).unique_key, shown)
            self.assertTrue(asyncio.run(jobs.send_async("next", group_id="g", unique_key=key)).deduplicated)
            self.assertFalse(jobs.cancel_by_key(key))
            self.assertTrue(jobs.cancel_by_key(shown, group_id="g"))
        self.assertEqual((jobs.duplicates(), jobs.statistics().duplicates), (3, 3))
        self.assertIsNone(jobs.unique_key_of(jobs.send("plain")))

    def test_a_body_that_needs_json_gets_advice(self):
        self.assertRaisesRegex(TypeError, "body .* not dict.*json.dumps", self.jobs.send, {"user": "ann"})

    def test_text_returns_a_str_with_escaped_bytes_as_it_was_sent_and_warns_once(self):
        jobs = self.service.queue("names")
        name = b"caf\xe9.txt".decode(errors="surrogateescape")
        sent = jobs.send_request(name, timeout="1h")
        other = self.service.queue("other")
        other.send_batch(["caf\u00e9", name])
        with self.assertLogs("peerq") as logs:
            self.assertEqual(jobs.peek()[0].text, name)
            message = jobs.receive()
            self.assertEqual([message.text, message.text], [name, name])
            self.assertEqual(other.receive().text, "caf\u00e9")
            message.done(name)
            self.assertEqual(jobs.outcome(sent).text, name)
            self.assertEqual(other.receive().text, name)
        self.assertEqual(re.findall(r"of (.*) is not UTF-8.*`(\w+)\.decode\(\)`", "\n".join(logs.output)),
                         [("a listed message", "body"), ("a message in the queue names", "body"),
                          ("a request", "result"), ("a message in the queue other", "body")])


class Many(JobsCase):
    def test_a_generator_that_reuses_its_buffer_is_sent_in_order(self):
        def numbers():
            buffer = bytearray()
            for number in range(2_001):
                buffer[:] = b"%d" % number
                yield buffer

        self.assertEqual(self.jobs.send_many([]), [])
        self.assertEqual(len(set(asyncio.run(self.jobs.send_many_async(numbers())))), 2_001)
        self.assertEqual(bodies_in(self.jobs), list(map(str, range(2_001))))

    def test_a_failed_group_stays_failed_in_later_batches(self):
        orders = self.service.queue("orders", type="fifo", max_message_size=1_024)
        messages = [peerq.Outgoing("order", group_id="ab"[number % 2]) for number in range(1_100)]
        messages[2].body = "x" * 2_000
        with self.assertRaises(peerq.BatchError) as raised:
            orders.send_many(messages)
        self.assertEqual([type(result) for result in raised.exception.results],
                         [peerq.Sent] * 2 + [peerq.MessageTooLarge, peerq.Sent] * 549)
        self.assertEqual(orders.statistics().sent, 551)


class EndlessArguments(JobsCase):
    def endless(self, item):
        yield from [item] * 1_001
        self.fail("the call has read on after the 1,001st item")

    def test_a_batch_is_refused_at_its_first_message_too_many(self):
        topic = self.service.topic("news")
        topic.subscribe(self.jobs)
        calls = [self.jobs.send_batch, lambda bodies: asyncio.run(self.jobs.send_batch_async(bodies)),
                 topic.publish_batch, lambda bodies: asyncio.run(topic.publish_batch_async(bodies))]
        for number, call in enumerate(calls):
            with self.subTest(number):
                self.assertRaisesRegex(peerq.BatchTooLarge, "more than 1,000", call, self.endless("a"))
                self.assertEqual(self.jobs.purge(), 0)
                self.assertEqual(len(call(iter(["a"] * 1_000))), 1_000)
                self.assertEqual(self.jobs.purge(), 1_000)

    def test_so_is_a_batch_of_received_messages(self):
        self.jobs.send("a")
        message = self.jobs.receive()
        self.assertRaises(peerq.BatchTooLarge, peerq.Batch, self.endless(message))
        self.assertEqual(len(peerq.Batch([message] * 1_000)), 1_000)

    def test_so_are_the_other_lists_that_have_a_limit(self):
        service, address, path = self.service, "tcp://127.0.0.1:1", self.directory / "new"
        cases = [("subjects", "a", lambda each: service.topic("news").subscribe("mail", each)),
                 ("causes", "rejected", lambda each: self.jobs.redrive(causes=each)),
                 ("queues", self.jobs, service.receive_from),
                 ("addresses", address, peerq.connect),
                 ("peers", address, lambda each: peerq.open_peer(path, address=address, peers=each)),
                 ("hosts", "127.0.0.1", lambda each: peerq.create_cluster_credentials(path, each))]
        for name, item, call in cases:
            with self.subTest(name):
                self.assertRaisesRegex(peerq.InvalidArgument, f"^{name} has more", call, self.endless(item))
        self.assertEqual((service.list_queues(), path.exists()), (["jobs"], False))

    def test_ids_have_no_limit(self):
        sent = self.jobs.send("a")
        self.assertEqual([call(iter([sent] * 1_001)) for call in (self.jobs.kick, self.jobs.retry_now)],
                         [0, 0])


class WrongArguments(Case):
    def test_each_is_named_and_nothing_is_sent(self):
        service = self.open()
        jobs = service.queue("jobs")
        batch = ["good"] * 1_000
        circle = []
        circle.append(circle)
        cases = [
            ("the value.*float", lambda: jobs.send_json([float("nan")])),
            ("the value.*set", lambda: jobs.send_json({"a": {1}})),
            ("the value", lambda: jobs.send_json(circle)),
            ("dealy", lambda: jobs.send_json(1, dealy=1)),
            ("the body", lambda: jobs.send("\ud800")),
            ("delay", lambda: jobs.send("a", delay=1e308)),
            ("group_id", lambda: jobs.send("a", group_id=[1])),
            ("messages", lambda: jobs.send_many(5)),
            ("send_many takes a list", lambda: jobs.send_many("abc")),
            ("message 1000: the body", lambda: jobs.send_many([*batch, {}])),
            ("message 1000: priority", lambda: jobs.send_many([*batch, peerq.Outgoing("a", priority=10)])),
            ("atomic", lambda: jobs.send_many(batch, atomic=True)),
            ("timeout", lambda: jobs.request("a", timeout="soon")),
            ("dealy", lambda: jobs.send_request("a", dealy=1)),
            ("^id", lambda: jobs.outcome(5)),
            (r"\bid\b", lambda: jobs.get("abc")),
            ("ids", lambda: jobs.kick(None)),
            ("status", lambda: jobs.list("failed")),
            ("max_messages", lambda: jobs.peek(0)),
            ("max_messages", lambda: jobs.kick_all("all")),
            ("causes", lambda: jobs.redrive(causes=["luck"])),
            ("target", lambda: jobs.redrive([jobs])),
            ("expression 'sometimes'", lambda: jobs.put_schedule("s", "sometimes")),
            ("interval '1500ms'", lambda: jobs.put_schedule("s", timedelta(seconds=1.5))),
            ("specification", lambda: jobs.put_schedule("s", datetime.now())),
            ("zone", lambda: jobs.put_schedule("s", "@daily", zone=timezone(timedelta(hours=1)))),
            ("zone", lambda: jobs.put_schedule("s", "@daily", zone="Mars/Base")),
            ("missed", lambda: jobs.put_schedule("s", "@daily", missed="some")),
            ("group_id", lambda: jobs.pause_group(None)),
            ("queues", lambda: service.receive_from([5])),
            ("queues", lambda: service.receive_from([])),
            ("queues", lambda: self.open().receive_from([jobs])),
            ("weight", lambda: service.receive_from({jobs: 0})),
            ("weight", lambda: service.receive_from({jobs: 2 ** 32 + 1})),
            ("the directory", lambda: service.backup(None)),
            ("the directory", lambda: peerq.open(5)),
            ("addresses", lambda: peerq.connect(None)),
        ]
        for name, call in cases:
            with self.subTest(name, line=call.__code__.co_firstlineno):
                self.assertRaisesRegex((TypeError, ValueError), name, call)
        self.assertEqual((jobs.statistics().sent, jobs.schedules(), jobs.redrive_status()), (0, [], None))


class QueueArguments(JobsCase):
    def test_beside_takes_a_queue(self):
        orders = self.service.queue("orders", placement="spread")
        invoices = self.service.queue("invoices", beside=orders)
        with self.service.transaction() as transaction:  # It needs both queues on one shard.
            transaction.send(orders, "order")
            transaction.send(invoices, "invoice")
        self.assertEqual(invoices.receive().text, "invoice")


if __name__ == "__main__":
    unittest.main()
