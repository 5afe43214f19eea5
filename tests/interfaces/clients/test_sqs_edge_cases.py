"""Unusual input, messages that move between queues and parts, and queues that the tool manages too."""

import datetime
import json
import signal

import harness
from sqs_support import INVALID, ActionTest, arn_of, name_of, redrive_policy


class Input(ActionTest):
    def post(self, body, headers):
        response = self.server.request("POST", "/", body, self.server.sign("POST", "/", body, headers))
        self.assertEqual(response.status, 200, response.text)
        return response

    def test_a_text_that_is_cut_inside_a_character_fails_only_its_entry(self):
        url = self.queue()
        attributes = {"k": {"DataType": "String", "StringValue": "CUT"}}
        entries = [{"Id": "a", "MessageBody": "CUT"}, {"Id": "b", "MessageBody": "\U0001f600"},
                   {"Id": "c", "MessageBody": "x", "MessageAttributes": attributes}]
        for cut in (rb"\ud83d", rb"\ude00", rb"\ud83d\u0041", b"\xf0\x9f"):
            body = json.dumps({"QueueUrl": url, "Entries": entries}).encode().replace(b"CUT", cut)
            failed = self.post(body, harness.json_headers("SendMessageBatch")).json()["Failed"]
            self.assertEqual({one["Id"]: one["Code"] for one in failed},
                             {"a": "InvalidMessageContents", "c": INVALID})
            self.assertEqual(self.take(url)["Body"], "\U0001f600")
        fields = ["1.Id=a", "1.MessageBody=%F0%9F", "2.Id=b", "2.MessageBody=whole"]
        form = "&SendMessageBatchRequestEntry.".join([f"Action=SendMessageBatch&QueueUrl={url}"] + fields)
        self.assertIn("InvalidMessageContents", self.post(form.encode(), {}).text)
        self.assertEqual(self.take(url)["Body"], "whole")
        self.assertEqual(self.error_of("SendMessage", QueueUrl=url, MessageBody="\ud83d"),
                         "InvalidMessageContents")
        self.assertEqual(self.counts(url), (0, 5, 0))

    def test_numbers_and_booleans_are_read_as_values_of_attributes(self):
        attributes = {"VisibilityTimeout": 45, "FifoQueue": True, "ContentBasedDeduplication": True}
        url = self.call("CreateQueue", QueueName="typed.fifo", Attributes=attributes)["QueueUrl"]
        self.assertEqual(self.attributes(url)["VisibilityTimeout"], "45")
        self.call("SendMessage", QueueUrl=url, MessageBody="x", MessageGroupId="g",
                  MessageAttributes={"n": {"DataType": "Number", "StringValue": 10**25 + 1}})
        self.assertEqual(self.take(url)["MessageAttributes"]["n"]["StringValue"], str(10**25 + 1))

    def test_a_standard_queue_ignores_the_attempt_id(self):
        url = self.queue()
        for body in "ab":
            self.send(url, body)
        self.assertEqual([self.take(url, ReceiveRequestAttemptId="same")["Body"] for _ in "ab"], ["a", "b"])


class Moves(ActionTest):
    def consume(self, url):
        """Deletes the next message, and returns its SequenceNumber."""
        message = self.take(url)
        self.sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        return int(message["Attributes"]["SequenceNumber"])

    def pass_through(self, url, body):
        number = int(self.send(url, body, MessageGroupId="g")["SequenceNumber"])
        self.assertEqual(self.consume(url), number)
        return number

    def test_the_sequence_number_rises_across_spreading_and_redrives(self):
        dead = self.fifo()
        url = self.fifo(RedrivePolicy=redrive_policy(dead, 1))
        numbers = []
        for stage in ("shared", "spread"):
            if stage == "spread":
                self.server.tool("queue", "spread", name_of(url), "--shards", "1")
                numbers += [self.pass_through(url, str(i)) for i in range(3)]
            self.send(url, f"{stage} fails", MessageGroupId="g")
            self.change(url, self.take(url), 0)
            numbers.append(self.pass_through(url, f"{stage} before"))
            harness.wait_until(lambda: self.counts(dead)[0] == 1, "the dead letter")
            self.call("StartMessageMoveTask", SourceArn=arn_of(dead))
            numbers += [self.consume(url), self.pass_through(url, f"{stage} after")]
        self.assertEqual(numbers, sorted(set(numbers)))

    def test_a_dead_letter_shows_its_expiry_and_its_sqs_id(self):
        dead = self.queue(MessageRetentionPeriod=3600)
        url = self.queue(RedrivePolicy=redrive_policy(dead, 1))
        message_id = self.send(url)["MessageId"]
        self.change(url, self.take(url), 0)
        harness.wait_until(lambda: self.counts(dead)[0] == 1, "the dead letter")
        [shown] = self.server.tool_json("get", name_of(dead), message_id)
        self.assertEqual(shown["sqs_message_id"], message_id)
        parse = datetime.datetime.fromisoformat
        self.assertEqual(parse(shown["expires_at"]) - parse(shown["failures"][0]["at"]),
                         datetime.timedelta(hours=1))
        self.assertIn(f"it expires at {shown['expires_at']}",
                      self.server.tool("explain", name_of(dead), message_id))


class DeclaredQueues(ActionTest):
    def reload(self):
        self.server.peers[0].process.signal(signal.SIGHUP)
        self.server.wait_for("reloaded")

    def test_removing_the_tags_keeps_the_attributes(self):
        self.serve("[queue jobs]\ntag = none\n")
        url = self.queue("jobs")
        self.set(url, ReceiveMessageWaitTimeSeconds=7, RedriveAllowPolicy='{"redrivePermission":"denyAll"}')
        self.sqs.tag_queue(QueueUrl=url, Tags={"team": "a"})
        before = self.attributes(url)
        self.reload()
        self.assertEqual(self.attributes(url), before)
        self.assertFalse(self.sqs.list_queue_tags(QueueUrl=url).get("Tags"))

    def test_the_defaults_of_sqs_yield_to_other_settings(self):
        self.serve("[queue a]\nsqs-defaults = true\n[queue b]\nretention = none\nsqs-defaults = true\n"
                   "[queue c]\nsqs-defaults = false\n")
        url = self.queue("a", MessageRetentionPeriod=345600, MaximumMessageSize=1048576)
        self.set(url, MessageRetentionPeriod=600)
        self.reload()
        self.assertEqual([self.attributes(self.queue(name)).get("MessageRetentionPeriod") for name in "abc"],
                         ["600", None, None])

    def test_a_conflict_names_the_attribute(self):
        self.server.tool("queue", "create", "plain")
        with self.assertRaisesRegex(Exception, 'attributes: MessageRetentionPeriod is unset, not "345600"$'):
            self.queue("plain", MessageRetentionPeriod=345600, VisibilityTimeout=30)


if __name__ == "__main__":
    harness.main()
