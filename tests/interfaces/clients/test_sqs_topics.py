"""What SQS clients see of topics, and of the deduplication modes that SQS lacks."""

import harness
from sqs_support import INVALID, NO_QUEUE, UNSUPPORTED, ActionTest, arn_of, redrive_policy


class TopicsAndModes(ActionTest):
    def created(self, name, *options):
        self.server.tool("queue", "create", name, *options)
        return self.url(name)

    def test_a_topic_is_no_queue_but_its_subscriber_is(self):
        mail = self.queue("shop-mail")
        self.server.tool("topic", "create", "shop")
        self.server.tool("topic", "subscribe", "shop", "shop-mail")
        topic = mail.removesuffix("-mail")
        self.assertEqual(self.sqs.list_queues(QueueNamePrefix="shop", MaxResults=1)["QueueUrls"], [mail])
        self.assertEqual(self.error_of("GetQueueUrl", QueueName="shop"), NO_QUEUE)
        self.assertEqual(self.error_of("SendMessage", QueueUrl=topic, MessageBody="x"), NO_QUEUE)
        with self.refused(NO_QUEUE, "--sqs-topics"):
            self.send(topic)
        self.assertEqual(self.error_of("TagQueue", QueueUrl=topic, Tags={"a": "b"}), NO_QUEUE)
        for action in ("ReceiveMessage", "GetQueueAttributes", "PurgeQueue", "DeleteQueue"):
            self.assertEqual(self.error_of(action, QueueUrl=topic), NO_QUEUE, action)
        self.assertEqual(self.error_of("CreateQueue", QueueName="shop"), INVALID)
        with self.refused(INVALID):
            self.set(mail, RedrivePolicy=redrive_policy(topic, 1))
        self.server.tool("publish", "shop", "order", "--subject", "paid.eu")
        message = self.take(mail)
        self.assertEqual(message["Body"], "order")
        self.assertEqual(message["MessageAttributes"]["peerq.subject"]["StringValue"], "paid.eu")

    def test_ids_are_refused_unless_the_queue_has_a_window(self):
        for mode in ("keep_first", "keep_last"):
            fifo = self.created(f"{mode}.fifo", "--type", "fifo", "--deduplication-mode", mode)
            with self.refused(UNSUPPORTED):
                self.send(fifo, MessageGroupId="g", MessageDeduplicationId="a")
            self.set(fifo, ContentBasedDeduplication="true")
            with self.refused(UNSUPPORTED):
                self.send(fifo, MessageGroupId="g")
            self.assertEqual(self.counts(fifo), (0, 0, 0))
            standard = self.created(mode, "--deduplication-mode", mode)
            with self.refused(INVALID):
                self.send(standard, MessageDeduplicationId="a")
            self.send(standard, "without an id")
            self.assertEqual(self.take(standard)["Body"], "without an id")


def subject(text):
    return {"MessageAttributes": {"peerq.subject": {"DataType": "String", "StringValue": text}}}


class Publishing(ActionTest):
    options = ["--sqs-topics"]

    def topic(self, name, *options):
        self.server.tool("topic", "create", name, *options)
        return self.url(name)

    def subscriber(self, topic, name, *options):
        self.server.tool("topic", "subscribe", topic, name, *options)
        return self.url(name)

    def drain(self, url):
        messages = []
        for _ in range(self.counts(url)[0]):
            messages.append(self.take(url))
            self.sqs.delete_message(QueueUrl=url, ReceiptHandle=messages[-1]["ReceiptHandle"])
        self.assertEqual(self.counts(url), (0, 0, 0))
        return messages

    def test_each_subscriber_of_a_standard_topic_gets_one_copy(self):
        url = self.topic("news")
        self.assertNotEqual(self.send(url)["MessageId"], self.send(url)["MessageId"])
        every, paid = self.subscriber("news", "every"), self.subscriber("news", "paid", "--subject", "paid.")
        key = self.server.add_user("publisher", {"news": "send"})
        publisher = self.server.boto3(key)
        self.assertEqual(publisher.get_queue_url(QueueName="news")["QueueUrl"], url)
        sent = publisher.send_message(QueueUrl=url, MessageBody="a", **subject("paid.eu"))
        self.call("SendMessage", key, QueueUrl=url, MessageBody="b")
        batch = publisher.send_message_batch(QueueUrl=url, Entries=[
            {"Id": body, "MessageBody": body, **subject("s" * size)}
            for body, size in [("c", 129), ("d", 128)]])
        self.assertEqual([(entry["Id"], entry["Code"]) for entry in batch["Failed"]], [("c", INVALID)])
        self.assertEqual([message["Body"] for message in self.drain(every)], list("abd"))
        copy, = self.drain(paid)
        self.assertEqual((copy["MD5OfBody"], copy["MD5OfMessageAttributes"]),
                         (sent["MD5OfMessageBody"], sent["MD5OfMessageAttributes"]))
        reader = self.server.add_user("reader", {"news": "receive", "every": "send"})
        self.assertEqual(self.error_of("SendMessage", reader, QueueUrl=url, MessageBody="x"), "AccessDenied")

    def test_a_subscriber_compares_only_the_bodies_of_sqs_messages(self):
        url = self.topic("events")
        once = self.subscriber("events", "once", "--content-based-deduplication")
        for name in ("paid", "refunded"):
            self.sqs.send_message(QueueUrl=url, MessageBody="a", **subject(name))
        self.assertEqual(self.counts(once), (1, 0, 0))

    def test_each_subscriber_of_a_fifo_topic_gets_one_copy_in_order(self):
        for name, options in [("steps", []), ("spread", ["--partitions", "2", "--placement", "spread"])]:
            url = self.topic(name, "--type", "fifo", *options)
            self.assertIn("SequenceNumber", self.send(url, MessageGroupId="g", MessageDeduplicationId="x"))
            queues = [self.subscriber(name, name + ending) for ending in ("1", "2")]
            first = self.send(url, "a", MessageGroupId="g", MessageDeduplicationId="a")
            entries = [{"Id": body, "MessageBody": body, "MessageGroupId": "g",
                        "MessageDeduplicationId": body} for body in "abc"]
            sent = self.sqs.send_message_batch(QueueUrl=url, Entries=entries)["Successful"]
            self.assertEqual(sent[0]["MessageId"], first["MessageId"])
            self.assertEqual(self.call("SendMessageBatch", QueueUrl=url, Entries=entries)["Successful"], sent)
            with self.refused("MissingParameter", "topic needs a MessageGroupId"):
                self.send(url, MessageDeduplicationId="d")
            with self.refused(INVALID, "topic needs a MessageDeduplicationId"):
                self.send(url, MessageGroupId="g")
            self.subscriber(name, name + "-unique", "--deduplication-mode", "keep_last")
            with self.refused(UNSUPPORTED, "deduplication_mode window"):
                self.send(url, MessageGroupId="g", MessageDeduplicationId="d")
            for queue in queues:
                self.assertEqual([message["Body"] for message in self.drain(queue)], list("abc"))

    def test_a_full_subscriber_fails_the_publish_for_all(self):
        url = self.topic("loads")
        large = self.subscriber("loads", "large")
        self.subscriber("loads", "small", "--max-messages", "1")
        self.send(url, DelaySeconds=900)
        with self.refused("OverLimit", '"small" is full'):
            self.send(url)
        self.assertEqual(self.counts(large), (0, 0, 1))

    def test_other_calls_say_that_it_is_a_topic(self):
        url = self.topic("plain")
        calls = {"receive_message": {}, "get_queue_attributes": {}, "purge_queue": {}, "delete_queue": {},
                 "list_queue_tags": {}, "list_dead_letter_source_queues": {},
                 "delete_message": {"ReceiptHandle": "r"}, "tag_queue": {"Tags": {"a": "b"}},
                 "set_queue_attributes": {"Attributes": {"DelaySeconds": "1"}}}
        for action, parameters in calls.items():
            with self.subTest(action), self.refused(UNSUPPORTED, '"plain" is a topic'):
                getattr(self.sqs, action)(QueueUrl=url, **parameters)
        with self.refused(UNSUPPORTED, "is a topic"):
            self.queue("plain")
        with self.refused(INVALID, "is a topic"):
            self.queue(RedrivePolicy=redrive_policy(url, 1))
        self.assertIn("is a topic", self.server.call("StartMessageMoveTask", {"SourceArn": arn_of(url)}).text)
        self.assertNotIn(url, self.sqs.list_queues().get("QueueUrls", []))

    def test_a_name_can_pass_between_a_topic_and_a_queue(self):
        url = self.topic("turns")
        self.send(url)
        self.server.tool("topic", "delete", "turns", "--yes")
        self.server.tool("queue", "create", "turns")
        self.assertEqual(self.receive(url), [])
        self.server.tool("queue", "delete", "turns", "--yes")
        self.topic("turns")
        queue = self.subscriber("turns", "turned")
        self.send(url)
        self.assertEqual(self.counts(queue), (1, 0, 0))
        self.server.tool("topic", "delete", "turns", "--yes")
        with self.refused(NO_QUEUE):
            self.send(url)

    def test_every_peer_publishes_with_the_option_in_its_configuration_file(self):
        self.serve("sqs-topics = true\n", peers=3)
        cluster = self.server
        cluster.tool("topic", "create", "events")
        cluster.tool("topic", "subscribe", "events", "mail")
        for peer in cluster.peers:
            harness.wait_until(lambda: cluster.call("ListQueues", endpoint=peer.endpoint).status == 200)
            cluster.boto3(endpoint=peer.endpoint).send_message(QueueUrl="events", MessageBody="x")
        self.assertEqual(cluster.stats("mail")["ready"], 3)


if __name__ == "__main__":
    harness.main()
