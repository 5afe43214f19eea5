"""Topics."""

import asyncio
import json
import signal
import unittest

from support import TOOL, Case, Cluster, ServiceCase, bodies_in, wait_until

import peerq


class Topics(ServiceCase):
    def setUp(self):
        super().setUp()
        self.orders = self.service.topic("orders")
        self.audit = self.orders.subscribe("audit", visibility_timeout="1h")

    def test_each_matching_queue_gets_a_copy_with_its_subject(self):
        mail = self.orders.subscribe("mail", subjects="paid.")
        self.assertEqual(self.orders.publish_json([1], subject="paid.\u20ac", priority=9), (2, False))
        self.assertEqual(self.orders.publish("plain").queues, 1)
        self.assertEqual(self.orders.publish("other", subject="p").queues, 1)
        self.assertEqual([each.subject for each in self.audit.peek(3)], ["paid.\u20ac", None, "p"])
        (message,) = mail.receive_batch(3)
        self.assertEqual((message.json(), message.subject, message.priority), ([1], "paid.\u20ac", 9))
        mail.send("direct", subject="test")
        self.assertEqual(mail.receive().subject, "test")

    def test_a_topic_is_described_listed_and_deleted(self):
        service = self.service
        self.orders.subscribe(service.queue("mail"), iter(["a", "b"]))
        self.assertEqual(service.describe_topic("orders").subscriptions,
                         (peerq.Subscription("audit", ()), peerq.Subscription("mail", ("a", "b"))))
        self.assertEqual((service.list_topics(), service.list_topics("x")), (["orders"], []))
        self.assertEqual(service.list_queues(), ["audit", "mail"])
        service.open_topic("orders").publish("kept")
        self.assertEqual([self.orders.unsubscribe(self.audit) for _ in range(2)], [True, False])
        self.assertEqual(self.orders.publish("lost").queues, 0)
        self.assertEqual(self.orders.statistics(), peerq.TopicStatistics(published=2, unmatched=1))
        service.delete_topic("orders")
        self.assertRaises(peerq.QueueDeleted, self.orders.publish, "late")
        self.assertRaises(peerq.QueueNotFound, service.open_topic, "orders")
        self.assertEqual(bodies_in(self.audit), ["kept"])

    def test_each_option_reaches_the_topic(self):
        first = self.service.topic("first", type="FIFO", partitions=2, placement="spread")
        self.service.topic("second", type="fifo", partitions=2, beside=first)
        for name in ("first", "second"):
            found = self.service.describe_topic(name)
            self.assertEqual((found.type, found.partitions, found.placement), ("fifo", 2, "spread"))
        self.assertEqual(self.service.topic("first").subscribe("steps").options()["type"], "fifo")

    def test_a_full_subscriber_refuses_a_message_for_all(self):
        self.orders.subscribe("small", ["a"], max_messages=1)
        batch = ["1", "2", peerq.Outgoing("3", subject="b")]
        self.assertRaisesRegex(peerq.QueueFull, "small", self.orders.publish_batch, batch, subject="a",
                               atomic=True)
        with self.assertRaises(peerq.BatchError) as caught:
            self.orders.publish_batch(batch, subject="a")
        first, second, third = caught.exception.results
        self.assertEqual((first.queues, type(second), third.queues), (2, peerq.QueueFull, 1))
        self.assertRaisesRegex(peerq.QueueFull, "small", self.orders.publish, "4", subject="a")
        self.assertEqual(self.orders.publish_batch([]), [])
        self.assertEqual(bodies_in(self.audit), ["1", "3"])

    def test_a_transaction_publishes_with_its_ack_or_not_at_all(self):
        def commit():
            transaction = self.service.transaction()
            transaction.ack(job)
            transaction.publish_json(self.orders, 7, subject="done")
            transaction.publish(self.service.topic("unheard"), "nobody")
            return transaction.commit()

        self.audit.send("job")
        job = self.audit.receive()
        copy, unmatched = commit()
        self.assertEqual((self.audit.get(copy).subject, unmatched.id), ("done", ""))
        self.assertRaises(peerq.MessageNotFound, commit)
        self.assertEqual(bodies_in(self.audit), ["7"])

    def test_a_close_finishes_the_publishes_of_tasks_in_order(self):
        async def main():
            await self.orders.publish_batch_async(["0", "1"])
            tasks = [asyncio.create_task(self.orders.publish_json_async(number)) for number in range(2, 200)]
            await asyncio.sleep(0)
            self.service.close(timeout="2m")
            return await asyncio.gather(*tasks)

        self.assertEqual(set(asyncio.run(main())), {peerq.Published(1, False)})
        self.assertEqual(bodies_in(self.open().open_queue("audit")), list(map(str, range(200))))

    def test_a_child_process_publishes(self):
        self.python("""
            import multiprocessing, peerq
            orders = peerq.open("data").open_topic("orders")
            for method in ("fork", "spawn"):
                child = multiprocessing.get_context(method).Process(target=orders.publish, args=[method])
                child.start()
                child.join()
        """).finish()
        self.assertEqual(bodies_in(self.audit), ["fork", "spawn"])

    def test_a_wrong_argument_is_named_and_changes_nothing(self):
        service, orders = self.service, self.orders
        other = self.open("other")
        cases = [
            ("topic name", lambda: service.topic(5)),
            ("max_messages", lambda: service.topic("new", max_messages=1)),
            ("queue name", lambda: orders.subscribe(print)),
            ("another service", lambda: orders.subscribe(other.queue("new"))),
            ("subjects", lambda: orders.subscribe("new", 5)),
            ("subjects", lambda: orders.subscribe("new", [None])),
            ("subjects", lambda: orders.subscribe("new", subject="a")),
            (r"paid\.\*", lambda: orders.subscribe("new", "paid.*")),
            ("block", lambda: orders.subscribe("new", max_messages=1, overflow="block")),
            ("the body", lambda: orders.publish({})),
            ("subject", lambda: orders.publish("a", subject=["a"])),
            ("subject", lambda: orders.publish("a", subject="s" * 129)),
            ("dealy", lambda: orders.publish("a", dealy=1)),
            ("use publish", lambda: orders.publish_batch("abc")),
            ("Topic", lambda: service.transaction().publish(self.audit, "a")),
            ("Queue", lambda: service.transaction().send(orders, "a")),
        ]
        for name, call in cases:
            with self.subTest(name, line=call.__code__.co_firstlineno):
                self.assertRaisesRegex((TypeError, ValueError), name, call)
        self.assertEqual((service.list_queues(), service.list_topics()), (["audit"], ["orders"]))
        self.assertEqual(self.audit.statistics().sent, 0)


class Declarations(Case):
    def test_the_host_and_a_guest_of_a_directory_get_each_warning_once(self):
        host = self.open()
        for name, service in ("guest", self.open()), ("host", host):
            with self.assertLogs("peerq", "WARNING") as log:
                for _ in range(2):
                    service.topic("home").subscribe(name, "home,garden")
                service.close()
            self.assertEqual(sum("use the separate subjects" in line for line in log.output), 1, log.output)


class NewTopics(Case):
    """A publisher that waits for a new topic reaches all its subscribers with the first publish (S111)."""

    queues = [f"q{number}" for number in range(30)]

    def declare_in_file(self, placement):
        lines = ["[topic orders]", f"placement = {placement}"]
        lines += [f"subscribe = {name}" for name in self.queues]
        self.write("conf", "\n".join(lines))

    def check_first_publish(self, service):
        def published():
            try:
                return service.open_topic("orders").publish("first")
            except peerq.QueueNotFound:
                return None

        self.assertEqual(wait_until(published, "the topic").queues, len(self.queues))

    def test_a_reload(self):
        self.write("conf")
        server = self.serve("--config", "conf")
        service = self.open()
        self.declare_in_file("shared")
        server.signal(signal.SIGHUP)
        self.check_first_publish(service)

    def test_the_first_start_of_a_cluster(self):
        self.declare_in_file("spread")
        cluster = Cluster(self, "tcp", "--insecure", "--config", "conf")
        cluster.start()
        with peerq.connect(cluster.addresses) as service:
            self.check_first_publish(service)
        for peer in cluster.peers:
            peer.process.wait_for("declares 30 queues and 1 topic")

    def test_an_import(self):
        lines = [{"type": "peerq-export", "version": 1}, {"type": "topic", "topic": "orders"}]
        for name in self.queues:
            lines.append({"type": "queue", "queue": name})
            lines.append({"type": "subscription", "topic": "orders", "queue": name})
        self.write("file", "\n".join(map(json.dumps, [*lines, {"type": "end"}])))
        service = self.open()
        importer = self.start(TOOL, "--dir", "data", "import", "file")
        self.check_first_publish(service)
        importer.finish()


if __name__ == "__main__":
    unittest.main()
