"""The SQS actions that manage queues, and the rights that actions need."""

import concurrent.futures
import json

import harness
from sqs_support import INVALID, NO_QUEUE, ActionTest, arn_of, name_of, redrive_policy


class Queues(ActionTest):
    def test_a_new_queue_has_the_defaults_of_sqs(self):
        url = self.queue("defaults")
        self.assertEqual(url, self.server.endpoint + "/000000000000/defaults")
        self.assertEqual(self.sqs.get_queue_url(QueueName="defaults")["QueueUrl"], url)
        values = self.attributes(url)
        self.assertGreater(int(values["CreatedTimestamp"]), 1_700_000_000)
        self.assertEqual(values.pop("CreatedTimestamp"), values.pop("LastModifiedTimestamp"))
        self.assertEqual(values, {
            "QueueArn": arn_of(url), "DelaySeconds": "0", "MaximumMessageSize": "1048576",
            "MessageRetentionPeriod": "345600", "ReceiveMessageWaitTimeSeconds": "0",
            "VisibilityTimeout": "30", "SqsManagedSseEnabled": "false", "ApproximateNumberOfMessages": "0",
            "ApproximateNumberOfMessagesNotVisible": "0", "ApproximateNumberOfMessagesDelayed": "0"})

    def test_only_the_attributes_asked_for_are_returned(self):
        url = self.queue()
        self.assertNotIn("Attributes", self.sqs.get_queue_attributes(QueueUrl=url))
        found = self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["DelaySeconds", "Policy"])
        self.assertEqual(found["Attributes"], {"DelaySeconds": "0"})
        with self.refused("InvalidAttributeName"):
            self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["Colour"])

    def test_attributes_read_back_at_their_limits_and_are_refused_beyond(self):
        url = self.queue()
        for name, low, high in [("DelaySeconds", 0, 900), ("MaximumMessageSize", 1024, 1048576),
                                ("MessageRetentionPeriod", 60, 1209600), ("VisibilityTimeout", 0, 43200),
                                ("ReceiveMessageWaitTimeSeconds", 0, 20)]:
            for value in (low, high):
                self.set(url, **{name: value})
                self.assertEqual(self.attributes(url)[name], str(value))
                self.assertEqual(self.attributes(self.queue(**{name: value}))[name], str(value))
            for value in (low - 1, high + 1, "1.5", ""):
                with self.subTest(name=name, value=value), self.refused("InvalidAttributeValue"):
                    self.set(url, **{name: value})

    def test_a_refused_change_changes_nothing(self):
        url = self.queue()
        with self.refused("InvalidAttributeValue"):
            self.set(url, DelaySeconds=5, VisibilityTimeout=-1)
        with self.refused("InvalidAttributeName"):
            self.set(url, DelaySeconds=5, QueueArn="x")
        self.assertEqual(self.attributes(url)["DelaySeconds"], "0")

    def test_the_queues_own_name_is_ignored_among_the_attributes(self):
        url = self.queue("named", QueueName="named", DelaySeconds=5)
        self.assertEqual(self.queue("named", QueueName="named", DelaySeconds=5), url)
        self.set(url, QueueName="named", VisibilityTimeout=7)
        found = self.attributes(url)
        self.assertEqual((found["DelaySeconds"], found["VisibilityTimeout"]), ("5", "7"))
        self.assertNotIn("QueueName", found)
        for name in ("named", "new"):
            with self.refused("InvalidAttributeName"):
                self.queue(name, QueueName="other")

    def test_fifo_attributes(self):
        given = {"FifoQueue": "true", "ContentBasedDeduplication": "true",
                 "DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId"}
        url = self.queue(**given)
        self.assertLessEqual(given.items(), self.attributes(url).items())
        for fixed in ({"FifoQueue": "false"}, {"DeduplicationScope": "queue"}):
            with self.refused("InvalidAttributeValue"):
                self.set(url, **fixed)
        with self.refused("InvalidAttributeName"):
            self.queue(ContentBasedDeduplication="true")
        with self.refused("InvalidAttributeName"):
            self.set(self.queue(), FifoQueue="true")

    def test_names(self):
        self.queue("n" * 80)
        self.queue("n" * 75 + ".fifo", FifoQueue="true")
        for name in ("n" * 81, "a.b", "a b", "plain.fifo", "_sys.reply.1"):
            with self.subTest(name), self.refused(INVALID):
                self.queue(name)
        with self.refused(INVALID):
            self.queue("no-suffix", FifoQueue="true")
        for name in ("missing", "_sys.reply.1", "a b"):
            with self.subTest(name), self.refused(NO_QUEUE):
                self.sqs.get_queue_url(QueueName=name)

    def test_creating_again_compares_only_what_is_given(self):
        url = self.queue("again", DelaySeconds=5, ReceiveMessageWaitTimeSeconds=3)
        self.assertEqual(self.queue("again"), url)
        self.assertEqual(self.queue("again", DelaySeconds=5), url)
        for different in ({"DelaySeconds": 6}, {"ReceiveMessageWaitTimeSeconds": 0}, {"FifoQueue": "true"}):
            with self.refused("QueueAlreadyExists"):
                self.queue("again", **different)
        with self.refused("QueueAlreadyExists"):
            self.sqs.create_queue(QueueName="again", tags={"a": "b"})

    def test_listing_in_pages(self):
        urls = [self.queue(f"page-{i}") for i in range(4)]
        self.assertEqual(self.sqs.list_queues(QueueNamePrefix="page-")["QueueUrls"], urls)
        pages = self.sqs.get_paginator("list_queues").paginate(QueueNamePrefix="page-",
                                                               PaginationConfig={"PageSize": 2})
        self.assertEqual([page["QueueUrls"] for page in pages], [urls[:2], urls[2:]])
        self.assertNotIn("QueueUrls", self.sqs.list_queues(QueueNamePrefix="nothing"))
        for parameters in ({"MaxResults": 0}, {"MaxResults": 1001}, {"NextToken": "?"}):
            with self.refused(INVALID):
                self.sqs.list_queues(**parameters)

    def test_purge_and_delete(self):
        url = self.queue()
        self.send(url)
        self.sqs.purge_queue(QueueUrl=url)
        self.assertEqual(self.counts(url), (0, 0, 0))
        self.sqs.delete_queue(QueueUrl=url)
        for action in (self.send, self.receive, self.attributes,
                       lambda gone: self.sqs.delete_queue(QueueUrl=gone),
                       lambda gone: self.sqs.purge_queue(QueueUrl=gone)):
            with self.refused(NO_QUEUE):
                action(url)

    def test_a_queue_that_another_program_has_recreated_is_found_at_once(self):
        url = self.queue()
        self.send(url, "old")
        self.server.tool("queue", "delete", name_of(url))
        self.server.tool("queue", "create", name_of(url))
        self.send(url, "new")
        self.assertEqual(self.take(url)["Body"], "new")

    def test_tags(self):
        url = self.sqs.create_queue(QueueName="tagged", tags={"a": "1"},
                                    Attributes={"ReceiveMessageWaitTimeSeconds": "7"})["QueueUrl"]
        self.sqs.tag_queue(QueueUrl=url, Tags={"b": "2", "c": "ü"})
        self.sqs.untag_queue(QueueUrl=url, TagKeys=["b", "absent"])
        with self.refused(INVALID):
            self.sqs.tag_queue(QueueUrl=url, Tags={"peerq.sqs": "{}"})
        with self.refused(INVALID):
            self.sqs.untag_queue(QueueUrl=url, TagKeys=["peerq.sqs"])
        self.assertEqual(self.error_of("TagQueue", QueueUrl=url, Tags={}), "MissingParameter")
        self.assertEqual(self.error_of("UntagQueue", QueueUrl=url, TagKeys=[]), INVALID)
        self.assertEqual(self.sqs.list_queue_tags(QueueUrl=url)["Tags"], {"a": "1", "c": "ü"})
        self.assertEqual(self.attributes(url)["ReceiveMessageWaitTimeSeconds"], "7")

    def test_tags_that_only_resemble_the_reserved_ones_belong_to_the_user(self):
        url = self.queue()
        tags = {"peerq.sqs.owner": "a", "peerq.sqs.owner.0": "b", "peerq.sqs.Policy": "c",
                "peerq.sqs.Policy.00": "d"}
        self.sqs.tag_queue(QueueUrl=url, Tags=tags)
        self.set(url, ReceiveMessageWaitTimeSeconds=1)
        with self.refused(INVALID):
            self.sqs.tag_queue(QueueUrl=url, Tags={"peerq.sqs.RedriveAllowPolicy.11": "{}"})
        self.assertEqual(self.sqs.list_queue_tags(QueueUrl=url)["Tags"], tags)

    def test_the_time_of_a_change_does_not_cost_a_tag(self):
        url = self.queue()
        self.set(url, DelaySeconds=1)
        self.sqs.tag_queue(QueueUrl=url, Tags={str(i): "v" for i in range(50)})
        self.set(url, DelaySeconds=2)
        with self.refused(INVALID):
            self.sqs.tag_queue(QueueUrl=url, Tags={"one more": "v"})
        with self.refused(INVALID):
            self.set(url, ReceiveMessageWaitTimeSeconds=1)
        self.assertEqual(len(self.sqs.list_queue_tags(QueueUrl=url)["Tags"]), 50)

    def test_concurrent_changes_all_survive(self):
        url = self.queue()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda i: self.sqs.tag_queue(QueueUrl=url, Tags={str(i): "v"}), range(8)))
        self.assertEqual(len(self.sqs.list_queue_tags(QueueUrl=url)["Tags"]), 8)


class DeadLetters(ActionTest):
    def dead_letters(self, count):
        """Returns a source queue, and its dead-letter queue with `count` messages."""
        dead = self.queue()
        source = self.queue(RedrivePolicy=redrive_policy(dead, 1))
        for first in range(0, count, 10):
            entries = [{"Id": str(i), "MessageBody": str(i)} for i in range(first, min(first + 10, count))]
            self.sqs.send_message_batch(QueueUrl=source, Entries=entries)
            self.receive(source, MaxNumberOfMessages=10, VisibilityTimeout=0)
        harness.wait_until(lambda: self.counts(dead)[0] == count, "the dead letters")
        return source, dead

    def finished_task(self, dead):
        def find():
            task, = self.call("ListMessageMoveTasks", SourceArn=arn_of(dead))["Results"]
            return task["Status"] != "RUNNING" and task

        return harness.wait_until(find, "the end of the task")

    def test_redrive_policy(self):
        dead = self.queue()
        sources = [self.queue(f"source-{i}", RedrivePolicy=redrive_policy(dead, "1000")) for i in range(2)]
        self.assertEqual(json.loads(self.attributes(sources[0])["RedrivePolicy"]),
                         {"deadLetterTargetArn": arn_of(dead), "maxReceiveCount": 1000})
        first = self.sqs.list_dead_letter_source_queues(QueueUrl=dead, MaxResults=1)
        rest = self.sqs.list_dead_letter_source_queues(QueueUrl=dead, NextToken=first["NextToken"])
        self.assertEqual(first["queueUrls"] + rest["queueUrls"], sources)
        self.set(sources[0], RedrivePolicy="")
        self.assertNotIn("RedrivePolicy", self.attributes(sources[0]))
        for policy in ("[", redrive_policy(dead, 0), redrive_policy(dead, 1001), '{"maxReceiveCount":1}'):
            with self.subTest(policy), self.refused(INVALID):
                self.set(sources[0], RedrivePolicy=policy)
        for target in ("/misspelled", self.queue(FifoQueue="true")):
            with self.refused(INVALID):
                self.set(sources[0], RedrivePolicy=redrive_policy(target, 1))
            with self.refused(INVALID):
                self.queue(RedrivePolicy=redrive_policy(target, 1))

    def test_a_source_keeps_delivering_after_its_dead_letter_queue_is_deleted(self):
        source, dead = self.dead_letters(0)
        self.sqs.delete_queue(QueueUrl=dead)
        self.send(source)
        self.take(source, VisibilityTimeout=0)
        self.assertEqual(self.take(source)["Attributes"]["ApproximateReceiveCount"], "2")

    def test_the_receive_count_continues_in_the_dead_letter_queue(self):
        source, dead = self.dead_letters(1)
        values = self.take(dead, VisibilityTimeout=0)["Attributes"]
        self.assertEqual(values["ApproximateReceiveCount"], "2")
        self.assertEqual(values["DeadLetterQueueSourceArn"], arn_of(source))

    def send_back(self, dead, source):
        """Moves one message as sqsmover does, but repeats the send."""
        letter = self.take(dead)
        ids = {name: letter["Attributes"][name] for name in ("MessageGroupId", "MessageDeduplicationId")}
        for _ in range(2):
            self.send(source, letter["Body"], **ids)
        self.sqs.delete_message(QueueUrl=dead, ReceiptHandle=letter["ReceiptHandle"])
        self.assertEqual(self.counts(source), (1, 0, 0))
        self.assertEqual(ids["MessageDeduplicationId"], letter["MessageId"])

    def test_a_fifo_dead_letter_can_be_sent_back_with_its_ids(self):
        explicit = {"MessageDeduplicationId": "d"}
        for ids, hashes in ((explicit, "false"), ({}, "true"), ({}, "false")):
            with self.subTest(ids=ids, hashes=hashes):
                dead = self.queue(FifoQueue="true", ContentBasedDeduplication=hashes)
                source = self.fifo(RedrivePolicy=redrive_policy(dead, 1))
                self.send(source, MessageGroupId="g", **ids)
                for _ in range(2):
                    self.take(source, VisibilityTimeout=0)
                    self.send_back(dead, source)

    def test_a_fifo_dead_letter_can_be_sent_back_from_the_middle_of_a_chain(self):
        last = self.queue(FifoQueue="true")
        middle = self.queue(FifoQueue="true", RedrivePolicy=redrive_policy(last, 1))
        source = self.queue(FifoQueue="true", RedrivePolicy=redrive_policy(middle, 1))
        self.send(source, MessageGroupId="g", MessageDeduplicationId="d")
        for queue in (source, middle):
            self.take(queue, VisibilityTimeout=0)
        harness.wait_until(lambda: self.counts(last)[0] == 1, "the dead letter")
        self.call("StartMessageMoveTask", SourceArn=arn_of(last))
        self.send_back(middle, source)

    def test_deleting_a_dead_letter_queue_is_logged_with_its_sources(self):
        source, dead = self.dead_letters(0)
        for url in (dead, source):
            self.sqs.delete_queue(QueueUrl=url)
        self.queue("after-the-deletes")
        log = self.server.wait_for("after-the-deletes")
        warning = f'"{name_of(dead)}" was deleted, so its sources ("{name_of(source)}") no longer'
        self.assertEqual(log.count(warning), 1)
        self.assertNotIn(f'"{name_of(source)}" was deleted', log)

    def test_a_task_moves_messages_back_or_to_a_destination(self):
        for has_destination in (False, True):
            source, dead = self.dead_letters(3)
            self.assertEqual(self.call("ListMessageMoveTasks", SourceArn=arn_of(dead)), {"Results": []})
            target = self.queue() if has_destination else source
            destination = {"DestinationArn": arn_of(target)} if has_destination else {}
            self.call("StartMessageMoveTask", SourceArn=arn_of(dead), **destination)
            task = self.finished_task(dead)
            self.assertIsInstance(task.pop("StartedTimestamp"), int)
            self.assertEqual(task, destination | {
                "Status": "COMPLETED", "SourceArn": arn_of(dead), "ApproximateNumberOfMessagesMoved": 3,
                "ApproximateNumberOfMessagesToMove": 3})
            values = self.take(target)["Attributes"]
            # Outside its source, a message still counts as a dead letter.
            self.assertEqual(values["ApproximateReceiveCount"], "2" if has_destination else "1")
            self.assertEqual("DeadLetterQueueSourceArn" in values, has_destination)

    def test_a_task_with_a_destination_also_moves_messages_that_were_sent_directly(self):
        for kind in ({}, {"FifoQueue": "true", "ContentBasedDeduplication": "true"}):
            dead = self.queue(**kind)
            source = self.queue(RedrivePolicy=redrive_policy(dead, 1), **kind)
            for body in "abc":
                self.send(dead, body, **({"MessageGroupId": "g"} if kind else {}))
            self.call("StartMessageMoveTask", SourceArn=arn_of(dead), DestinationArn=arn_of(source))
            task = self.finished_task(dead)
            self.assertEqual((task["Status"], task["ApproximateNumberOfMessagesMoved"]), ("COMPLETED", 3))
            self.assertEqual(self.counts(dead), (0, 0, 0))
            self.assertEqual([m["Body"] for m in self.receive(source, MaxNumberOfMessages=10)], list("abc"))

    def test_a_task_is_cancelled_by_its_handle(self):
        _, dead = self.dead_letters(150)
        start = {"SourceArn": arn_of(dead), "MaxNumberOfMessagesPerSecond": 1}
        handle = self.call("StartMessageMoveTask", **start)["TaskHandle"]
        task, = self.call("ListMessageMoveTasks", SourceArn=arn_of(dead))["Results"]
        self.assertEqual((task["Status"], task["TaskHandle"], task["MaxNumberOfMessagesPerSecond"]),
                         ("RUNNING", handle, 1))
        self.assertEqual(self.error_of("StartMessageMoveTask", **start), INVALID)
        moved = self.call("CancelMessageMoveTask", TaskHandle=handle)["ApproximateNumberOfMessagesMoved"]
        self.assertEqual(self.finished_task(dead)["Status"], "CANCELLED")
        self.assertEqual(self.counts(dead)[0], 150 - moved)
        self.call("StartMessageMoveTask", **start)
        for old, code in [(handle, "ResourceNotFoundException"), ("nonsense", INVALID)]:
            self.assertEqual(self.error_of("CancelMessageMoveTask", TaskHandle=old), code)

    def test_a_task_fails_when_its_destination_is_deleted(self):
        _, dead = self.dead_letters(150)
        target = self.queue()
        self.call("StartMessageMoveTask", SourceArn=arn_of(dead), DestinationArn=arn_of(target),
                  MaxNumberOfMessagesPerSecond=1)
        self.sqs.delete_queue(QueueUrl=target)
        task = self.finished_task(dead)
        self.assertEqual((task["Status"], task["FailureReason"]), ("FAILED", NO_QUEUE))
        self.assertEqual(task["DestinationArn"], arn_of(target))
        self.assertEqual(task["ApproximateNumberOfMessagesToMove"], 150)
        self.assertEqual(self.counts(dead)[0], 150 - task["ApproximateNumberOfMessagesMoved"])
        self.call("StartMessageMoveTask", SourceArn=arn_of(dead))
        self.assertNotIn("DestinationArn", self.finished_task(dead))

    def test_tasks_that_fail(self):
        source, dead = self.dead_letters(0)
        self.send(dead)
        self.call("StartMessageMoveTask", SourceArn=arn_of(dead))
        task = self.finished_task(dead)
        self.assertEqual(task["Status"], "FAILED")
        self.assertEqual(task["FailureReason"], "CouldNotDetermineMessageSource")
        self.assertEqual(task["ApproximateNumberOfMessagesToMove"], 1)
        for code, parameters in [("ResourceNotFoundException", {"SourceArn": arn_of("/missing")}),
                                 ("ResourceNotFoundException", {"DestinationArn": arn_of("/missing")}),
                                 (INVALID, {"SourceArn": "dead"}), (INVALID, {"SourceArn": arn_of(source)}),
                                 (INVALID, {"MaxNumberOfMessagesPerSecond": 501})]:
            parameters = {"SourceArn": arn_of(dead)} | parameters
            self.assertEqual(self.error_of("StartMessageMoveTask", **parameters), code)


class Rights(ActionTest):
    def test_each_action_needs_its_right(self):
        url = self.queue("shared")
        other = self.queue("other", RedrivePolicy=redrive_policy(url, 1))
        actions = [
            ("send", "SendMessage", {"QueueUrl": url, "MessageBody": "x"}),
            ("receive", "ReceiveMessage", {"QueueUrl": url}),
            ("look", "GetQueueAttributes",
             {"QueueUrl": url, "AttributeNames": ["ApproximateNumberOfMessagesDelayed"]}),
            ("look", "ListMessageMoveTasks", {"SourceArn": arn_of(url)}),
            ("manage", "SetQueueAttributes", {"QueueUrl": url, "Attributes": {"DelaySeconds": "0"}}),
            ("manage", "TagQueue", {"QueueUrl": url, "Tags": {"a": "b"}}),
            ("manage", "UntagQueue", {"QueueUrl": url, "TagKeys": ["a"]}),
            ("manage", "PurgeQueue", {"QueueUrl": url}),
            ("manage", "StartMessageMoveTask", {"SourceArn": arn_of(url)}),
            ("manage", "CreateQueue", {"QueueName": "shared-new"}),
            ("manage", "DeleteQueue", {"QueueUrl": url + "-new"}),
        ]
        for right in ("send", "receive", "look", "manage"):
            key = self.server.add_user(right, {"shared*": right})
            for needed, action, parameters in actions:
                with self.subTest(right=right, action=action):
                    if needed == right:
                        self.call(action, key, **parameters)
                    else:
                        self.assertEqual(self.error_of(action, key, **parameters), "AccessDenied")
            # What Celery does when it starts.
            self.assertEqual(self.call("GetQueueUrl", key, QueueName="shared")["QueueUrl"], url)
            self.assertEqual(self.call("CreateQueue", key, QueueName="shared")["QueueUrl"], url)
            self.assertEqual(self.call("ListQueues", key)["QueueUrls"], [url])
            values = self.call("GetQueueAttributes", key, QueueUrl=url, AttributeNames=["All"])["Attributes"]
            self.assertIn("ApproximateNumberOfMessages", values)
            self.assertEqual("ApproximateNumberOfMessagesNotVisible" in values, right == "look")
            for hidden in (other, other + "-missing"):
                code = self.error_of("GetQueueAttributes", key, QueueUrl=hidden, AttributeNames=["All"])
                self.assertEqual(code, "AccessDenied")

    def test_a_revoked_right_ends_although_the_queue_is_cached(self):
        url = self.queue("revoked")
        key = self.server.add_user("worker", {"revoked": "send receive"})
        self.call("SendMessage", key, QueueUrl=url, MessageBody="x")
        receipt = self.call("ReceiveMessage", key, QueueUrl=url)["Messages"][0]["ReceiptHandle"]
        self.server.tool("user", "revoke", "worker", "revoked", "receive")
        self.assertEqual(self.error_of("DeleteMessage", key, QueueUrl=url, ReceiptHandle=receipt),
                         "AccessDenied")
        self.sqs.delete_message(QueueUrl=url, ReceiptHandle=receipt)
        self.assertEqual(self.counts(url), (0, 0, 0))


if __name__ == "__main__":
    harness.main()
