"""The SQS actions that send, receive and settle messages."""

import concurrent.futures
import hashlib
import json
import struct
import uuid

import harness
from sqs_support import INVALID, NO_QUEUE, ActionTest

MEBIBYTE = 1 << 20


def text(value, kind="String"):
    return {"DataType": kind, "StringValue": value}


def md5(body):
    return hashlib.md5(body.encode()).hexdigest()


def attributes_md5(attributes):
    def sized(data):
        return struct.pack(">I", len(data)) + data

    digest = hashlib.md5()
    for name, value in sorted(attributes.items()):
        digest.update(sized(name.encode()) + sized(value["DataType"].encode()))
        binary = value.get("BinaryValue")
        digest.update(b"\2" + sized(binary) if binary else b"\1" + sized(value["StringValue"].encode()))
    return digest.hexdigest()


def outcomes(response):
    """Returns the error code of each entry of a batch, or None."""
    return ({entry["Id"]: None for entry in response.get("Successful", [])}
            | {entry["Id"]: entry["Code"] for entry in response.get("Failed", [])})


class Messages(ActionTest):
    def test_life_cycle(self):
        url = self.queue()
        body = "<a>&\r\n\tü😀"
        sent = self.send(url, body)
        self.assertEqual(str(uuid.UUID(sent["MessageId"], version=4)), sent["MessageId"])
        self.assertEqual(sent["MD5OfMessageBody"], md5(body))
        self.assertNotIn("MD5OfMessageAttributes", sent)
        message, = self.receive(url, VisibilityTimeout=3600)
        receipt = message.pop("ReceiptHandle")
        self.assertEqual(message, {"MessageId": sent["MessageId"], "Body": body, "MD5OfBody": md5(body)})
        self.assertEqual(self.counts(url), (0, 1, 0))
        for _ in range(2):
            self.sqs.delete_message(QueueUrl=url, ReceiptHandle=receipt)
        self.assertEqual(self.counts(url), (0, 0, 0))

    def test_typed_attributes(self):
        url = self.queue()
        attributes = {"plain": text("a"), "bar.number": text("-1.50e3", "Number.float"), "größe": text("ü"),
                      "bar.bytes": {"DataType": "Binary.gif", "BinaryValue": b"\0\xff"},
                      "readable": {"DataType": "Binary", "BinaryValue": b"text"},
                      "n" * 256: text("long", "String." + "t" * 249)}
        trace = {"AWSTraceHeader": text("Root=1-2-3")}
        sent = self.send(url, MessageAttributes=attributes, MessageSystemAttributes=trace)
        self.assertEqual(sent["MD5OfMessageAttributes"], attributes_md5(attributes))
        self.assertEqual(sent["MD5OfMessageSystemAttributes"], attributes_md5(trace))
        for patterns, names in [(["All"], attributes), ([".*"], attributes), (["absent"], []),
                                (["plain", "bar.*"], ["plain", "bar.number", "bar.bytes"])]:
            message = self.take(url, VisibilityTimeout=0, MessageAttributeNames=patterns)
            expected = {name: attributes[name] for name in names}
            self.assertEqual(message.get("MessageAttributes"), expected or None)
            self.assertEqual(message.get("MD5OfMessageAttributes"),
                             attributes_md5(expected) if names else None)
            self.assertEqual(message["Attributes"]["AWSTraceHeader"], "Root=1-2-3")

    def test_invalid_messages_are_refused(self):
        url = self.queue()
        self.send(url, MessageAttributes={f"a{i}": text("9" * 38, "Number") for i in range(10)})
        bad = [{name: text("v")} for name in ("n" * 257, "AWS.x", "amazon.x", ".a", "a.", "a..b", "a b",
                                              "a§", "a→", "peerq.sqs", "peerq.body")]
        bad += [{"a": value} for value in (text(""), text("\0"), text("v", "Text"), text("v", "String."),
                                           text("v", "Binary"), text("1x", "Number"),
                                           text("9" * 39, "Number"), text("v", "String." + "t" * 250))]
        for attributes in bad + [{f"a{i}": text("v") for i in range(11)}]:
            with self.subTest(attributes), self.refused(INVALID):
                self.send(url, MessageAttributes=attributes)
        for parameters in ({"DelaySeconds": 901}, {"DelaySeconds": -1}, {"MessageDeduplicationId": "a"},
                           {"MessageSystemAttributes": {"SenderId": text("me")}}):
            with self.subTest(parameters), self.refused(INVALID):
                self.send(url, **parameters)
        with self.refused("MissingParameter"):
            self.send(url, "")
        with self.refused("InvalidMessageContents"):
            self.send(url, "\1")
        self.assertEqual(self.counts(url), (1, 0, 0))

    def test_size_limits_count_attributes_but_not_the_reserved_one(self):
        for limit in (1024, MEBIBYTE):
            url = self.queue(MaximumMessageSize=limit)
            extras = {"MessageAttributes": {"n": text("1", "Number")},
                      "MessageSystemAttributes": {"AWSTraceHeader": text('"' * 2048)}}
            self.send(url, "x" * (limit - 8), **extras)
            with self.refused(INVALID):
                self.send(url, "x" * (limit - 7), **extras)
            self.assertEqual(len(self.take(url)["Body"]), limit - 8)

    def test_delays(self):
        url = self.queue(DelaySeconds=900)
        self.send(url, "late")
        self.send(url, "now", DelaySeconds=0)
        self.assertEqual(self.counts(url), (1, 0, 1))
        self.set(url, DelaySeconds=0)
        self.send(url, "late", DelaySeconds=900)
        self.assertEqual(self.counts(url), (1, 0, 2))

    def test_system_attributes(self):
        url = self.queue()
        self.send(url, MessageGroupId="tenant")
        first = self.take(url, VisibilityTimeout=0)["Attributes"]
        self.assertLessEqual(int(first["SentTimestamp"]), int(first["ApproximateFirstReceiveTimestamp"]))
        self.assertEqual((first["ApproximateReceiveCount"], first["MessageGroupId"]), ("1", "tenant"))
        second = self.take(url, VisibilityTimeout=0)["Attributes"]
        self.assertEqual(second, first | {"ApproximateReceiveCount": "2"})
        message, = self.call("ReceiveMessage", QueueUrl=url, AttributeNames=["SenderId"],
                             MessageSystemAttributeNames=["SentTimestamp"])["Messages"]
        self.assertEqual(set(message["Attributes"]), {"SenderId", "SentTimestamp"})

    def test_the_trace_header_of_a_request_is_the_default_of_its_messages(self):
        url = self.queue()
        own = {"MessageSystemAttributes": {"AWSTraceHeader": text("Root=own")}}
        body = json.dumps({"QueueUrl": url, "Entries": [{"Id": "a", "MessageBody": "a"},
                                                        {"Id": "b", "MessageBody": "b"} | own]}).encode()
        headers = self.server.sign("POST", "/", body, harness.json_headers("SendMessageBatch"))
        sent = self.server.request("POST", "/", body, headers | {"X-Amzn-Trace-Id": "Root=1-2-3"}).json()
        self.assertNotIn("MD5OfMessageSystemAttributes", sent["Successful"][0])
        self.assertEqual([self.take(url)["Attributes"]["AWSTraceHeader"] for _ in "ab"],
                         ["Root=1-2-3", "Root=own"])

    def test_receive_limits(self):
        url = self.queue()
        for name, values in [("MaxNumberOfMessages", (0, 11)), ("WaitTimeSeconds", (-1, 21)),
                             ("VisibilityTimeout", (-1, 43201)), ("ReceiveRequestAttemptId", ("a" * 129,))]:
            for value in values:
                with self.subTest(name=name, value=value), self.refused(INVALID):
                    self.receive(url, **{name: value})
        for _ in range(11):
            self.send(url)
        self.assertEqual(len(self.receive(url, MaxNumberOfMessages=10, WaitTimeSeconds=20,
                                          VisibilityTimeout=43200)), 10)

    def test_a_queue_without_visibility_timeout_delivers_again_at_once(self):
        url = self.queue()
        self.send(url)
        self.set(url, VisibilityTimeout=0)
        self.assertEqual([len(self.receive(url)) for _ in range(3)], [1, 1, 1])

    def test_long_polls(self):
        url = self.queue(ReceiveMessageWaitTimeSeconds=20)
        self.assertEqual(self.receive(url, WaitTimeSeconds=0), [])
        self.send(url, DelaySeconds=1)
        self.assertEqual(len(self.receive(url, VisibilityTimeout=3600)), 1)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(self.take, url)
            self.sqs.delete_queue(QueueUrl=url)
            with self.refused(NO_QUEUE):
                waiting.result()

    def test_changing_visibility(self):
        url = self.queue()
        self.send(url)
        old = self.take(url)
        self.change(url, old, 600)
        with self.refused(INVALID):
            self.change(url, old, 43201)
        self.change(url, old, 0)
        self.change(url, old, 600)
        self.assertEqual(self.counts(url), (0, 1, 0))
        self.change(url, old, 0)
        self.assertEqual(self.take(url)["Attributes"]["ApproximateReceiveCount"], "2")
        self.change(url, old, 0)
        self.take(url)
        self.sqs.delete_message(QueueUrl=url, ReceiptHandle=old["ReceiptHandle"])
        self.assertEqual(self.counts(url), (0, 0, 0))
        with self.refused(INVALID):
            self.change(url, old, 600)
        with self.refused("ReceiptHandleIsInvalid"):
            self.change(self.queue(), old, 1)
        with self.refused("ReceiptHandleIsInvalid"):
            self.sqs.delete_message(QueueUrl=url, ReceiptHandle="nonsense")

    def check_lost_receipt(self, action, url, message, code, reason, **entry):
        entry["ReceiptHandle"] = receipt = message["ReceiptHandle"]
        with self.refused(code, f"Value {receipt} for parameter ReceiptHandle is invalid. Reason: {reason}."):
            getattr(self.sqs, action)(QueueUrl=url, **entry)
        failed, = getattr(self.sqs, action + "_batch")(QueueUrl=url, Entries=[entry | {"Id": "a"}])["Failed"]
        self.assertEqual((failed["Code"], failed["Message"]), ("ReceiptHandleIsInvalid", reason))

    def test_a_lost_receipt_has_the_texts_of_amazon(self):
        expired = "The receipt handle has expired"
        gone = "Message does not exist or is not available for visibility timeout change"
        change = "change_message_visibility"
        url = self.queue(FifoQueue="true")
        self.send(url, MessageGroupId="g", MessageDeduplicationId="d")
        old = self.take(url)
        self.change(url, old, 0)
        self.check_lost_receipt("delete_message", url, old, INVALID, expired)
        self.check_lost_receipt(change, url, old, "AWS.SimpleQueueService.MessageNotInflight", gone,
                                VisibilityTimeout=9)
        new = self.take(url)
        self.check_lost_receipt("delete_message", url, old, INVALID, expired)
        self.check_lost_receipt(change, url, old, INVALID, expired, VisibilityTimeout=9)
        self.sqs.delete_message(QueueUrl=url, ReceiptHandle=new["ReceiptHandle"])
        self.check_lost_receipt(change, url, new, INVALID, gone, VisibilityTimeout=9)

    def test_a_missing_queue_has_the_text_of_amazon(self):
        url = self.queue()
        self.send(url)
        self.sqs.delete_queue(QueueUrl=url)
        for action, parameters in [("GetQueueUrl", {"QueueName": "?"}), ("PurgeQueue", {"QueueUrl": url}),
                                   ("ReceiveMessage", {"QueueUrl": url})]:
            self.assertEqual(self.server.call(action, parameters).json()["message"],
                             "The specified queue does not exist.")

    def test_exceeded_limits_have_the_texts_of_amazon(self):
        url = self.queue(MaximumMessageSize=1024)
        with self.refused(INVALID, "Reason: Message must be shorter than 1024 bytes."):
            self.send(url, "x" * 1025)
        self.send(url)
        message = self.take(url)
        with self.refused(INVALID, "VisibilityTimeout for the message is beyond the limit [43200 seconds]"):
            self.change(url, message, 43200)

    def test_batches_answer_for_each_entry(self):
        url = self.queue()
        sent = self.sqs.send_message_batch(QueueUrl=url, Entries=[
            {"Id": "a", "MessageBody": "1"}, {"Id": "b", "MessageBody": "\1"},
            {"Id": "c", "MessageBody": "3"}])
        self.assertEqual(outcomes(sent), {"a": None, "b": "InvalidMessageContents", "c": None})
        messages = self.receive(url, MaxNumberOfMessages=10, VisibilityTimeout=3600)
        self.assertEqual([(m["MessageId"], m["MD5OfBody"]) for m in messages],
                         [(s["MessageId"], s["MD5OfMessageBody"]) for s in sent["Successful"]])
        one, two = (message["ReceiptHandle"] for message in messages)
        changed = self.sqs.change_message_visibility_batch(QueueUrl=url, Entries=[
            {"Id": "a", "ReceiptHandle": one, "VisibilityTimeout": -1},
            {"Id": "b", "ReceiptHandle": "?", "VisibilityTimeout": 1}, {"Id": "c", "ReceiptHandle": one},
            {"Id": "d", "ReceiptHandle": two, "VisibilityTimeout": 0}])
        self.assertEqual(outcomes(changed),
                         {"a": INVALID, "b": "ReceiptHandleIsInvalid", "c": "MissingParameter", "d": None})
        deleted = self.sqs.delete_message_batch(QueueUrl=url, Entries=[
            {"Id": "a", "ReceiptHandle": "?"}, {"Id": "b", "ReceiptHandle": one}])
        self.assertEqual(outcomes(deleted), {"a": "ReceiptHandleIsInvalid", "b": None})
        self.assertEqual(self.counts(url), (1, 0, 0))

    def test_batch_limits(self):
        url = self.queue()
        for action, entry in [("SendMessageBatch", {"MessageBody": "x"}),
                              ("DeleteMessageBatch", {"ReceiptHandle": "x"}),
                              ("ChangeMessageVisibilityBatch", {"ReceiptHandle": "x"})]:
            self.call(action, QueueUrl=url, Entries=[entry | {"Id": i * 80} for i in "abcdefghij"])
            for code, ids in [("EmptyBatchRequest", []), ("TooManyEntriesInBatchRequest", "abcdefghijk"),
                              ("BatchEntryIdsNotDistinct", "aa"), ("InvalidBatchEntryId", "."),
                              ("InvalidBatchEntryId", ["a" * 81])]:
                entries = [entry | {"Id": i} for i in ids]
                self.assertEqual(self.error_of(action, QueueUrl=url, Entries=entries),
                                 "AWS.SimpleQueueService." + code)
        halves = [{"Id": i, "MessageBody": "x" * (MEBIBYTE // 2)} for i in "ab"]
        self.assertEqual(self.call("SendMessageBatch", QueueUrl=url, Entries=halves)["Failed"], [])
        with self.refused("AWS.SimpleQueueService.BatchRequestTooLong"):
            self.sqs.send_message_batch(QueueUrl=url, Entries=halves + [{"Id": "c", "MessageBody": "x"}])

    def test_fifo_parameters_and_deduplication(self):
        url = self.queue(FifoQueue="true")
        ids = {"MessageGroupId": "g" * 128, "MessageDeduplicationId": "d" * 128}
        with self.refused("MissingParameter"):
            self.send(url, MessageDeduplicationId="d")
        for parameters in ({"MessageGroupId": "g"}, ids | {"DelaySeconds": 1},
                           ids | {"MessageGroupId": "a b"}, ids | {"MessageDeduplicationId": "d" * 129}):
            with self.subTest(parameters), self.refused(INVALID):
                self.send(url, **parameters)
        first, again = self.send(url, "first", DelaySeconds=0, **ids), self.send(url, "again", **ids)
        self.assertEqual((again["MessageId"], again["MD5OfMessageBody"]), (first["MessageId"], md5("again")))
        self.set(url, ContentBasedDeduplication="true")
        later = [self.send(url, "same", MessageGroupId="other") for _ in range(2)]
        self.assertGreater(int(later[0]["SequenceNumber"]), int(first["SequenceNumber"]))
        self.assertEqual(self.counts(url), (2, 0, 0))
        self.assertLessEqual((ids | {"SequenceNumber": first["SequenceNumber"]}).items(),
                             self.take(url)["Attributes"].items())
        self.assertEqual(self.take(url)["Attributes"]["MessageDeduplicationId"],
                         hashlib.sha256(b"same").hexdigest())

    def test_a_failed_entry_is_not_overtaken_in_its_group(self):
        url = self.fifo()
        entries = [{"Id": i, "MessageGroupId": i[0], "MessageBody": "\1" if i == "a2" else i}
                   for i in ("a1", "a2", "a3", "b1")]
        self.assertEqual(outcomes(self.sqs.send_message_batch(QueueUrl=url, Entries=entries)),
                         {"a1": None, "a2": "InvalidMessageContents", "a3": INVALID, "b1": None})
        self.assertEqual([m["Body"] for m in self.receive(url, MaxNumberOfMessages=10)], ["a1", "b1"])

    def test_a_fifo_batch_with_a_missing_id_is_refused_as_a_whole(self):
        url = self.queue(FifoQueue="true")
        good = {"Id": "a", "MessageBody": "x", "MessageGroupId": "g", "MessageDeduplicationId": "d"}
        for missing in ("MessageGroupId", "MessageDeduplicationId"):
            bad = {key: value for key, value in good.items() if key != missing} | {"Id": "b"}
            with self.refused(INVALID):
                self.sqs.send_message_batch(QueueUrl=url, Entries=[good, bad])
        self.assertEqual(self.counts(url), (0, 0, 0))

    def test_a_purged_message_can_be_sent_again(self):
        url = self.fifo()
        self.send(url, MessageGroupId="g")
        self.sqs.purge_queue(QueueUrl=url)
        for _ in range(2):
            self.send(url, MessageGroupId="g")
        self.assertEqual(self.counts(url), (1, 0, 0))

    def test_a_shorter_delay_does_not_reorder_a_group(self):
        url = self.fifo(DelaySeconds=900)
        self.send(url, "a", MessageGroupId="g")
        self.set(url, DelaySeconds=0)
        self.send(url, "b", MessageGroupId="g")
        self.send(url, "c", MessageGroupId="other")
        self.assertEqual([message["Body"] for message in self.receive(url, MaxNumberOfMessages=10)], ["c"])

    def test_each_fifo_message_keeps_its_own_lease(self):
        url = self.fifo(VisibilityTimeout=3600)
        for body in "abc":
            self.send(url, body, MessageGroupId="g")
        a, _, c = self.receive(url, MaxNumberOfMessages=10)
        self.change(url, c, 1)
        harness.wait_until(lambda: self.counts(url)[0] > 0, "the end of the lease")
        self.assertEqual((self.counts(url), self.receive(url)), ((1, 2, 0), []))
        with self.refused(INVALID):
            self.sqs.delete_message(QueueUrl=url, ReceiptHandle=c["ReceiptHandle"])
        self.change(url, a, 0)
        self.assertEqual([message["Body"] for message in self.receive(url, MaxNumberOfMessages=10)], ["a"])

    def test_fifo_receipts(self):
        url = self.fifo(VisibilityTimeout=3600)
        for body in "ab":
            self.send(url, body, MessageGroupId="g")
        first, repeated = (self.receive(url, MaxNumberOfMessages=2, ReceiveRequestAttemptId="try")
                           for _ in range(2))
        self.assertEqual(first, repeated)
        returned = self.sqs.change_message_visibility_batch(QueueUrl=url, Entries=[
            {"Id": m["Body"], "ReceiptHandle": m["ReceiptHandle"], "VisibilityTimeout": 0} for m in first])
        self.assertEqual(outcomes(returned), {"a": None, "b": None})
        self.assertEqual(self.take(url)["Body"], "a")
        with self.refused(INVALID):
            self.sqs.delete_message(QueueUrl=url, ReceiptHandle=first[0]["ReceiptHandle"])


if __name__ == "__main__":
    harness.main()
