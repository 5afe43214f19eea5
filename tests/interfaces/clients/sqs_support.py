"""What the tests of the SQS actions share."""

import contextlib
import itertools
import json

import botocore.exceptions

import harness

INVALID = "InvalidParameterValue"
NO_QUEUE = "AWS.SimpleQueueService.NonExistentQueue"
UNSUPPORTED = "AWS.SimpleQueueService.UnsupportedOperation"

_numbers = itertools.count()


def name_of(url):
    return url.rsplit("/", 1)[1]


def arn_of(url):
    return f"arn:aws:sqs:{harness.REGION}:000000000000:{name_of(url)}"


def redrive_policy(dead_letter_url, count):
    return json.dumps({"deadLetterTargetArn": arn_of(dead_letter_url), "maxReceiveCount": count})


class ActionTest(harness.ServerTest):
    def queue(self, name=None, **attributes):
        """Creates a queue and returns its URL."""
        name = name or f"q{next(_numbers)}" + (".fifo" if attributes.get("FifoQueue") else "")
        attributes = {key: str(value) for key, value in attributes.items()}
        return self.sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]

    def fifo(self, **attributes):
        """The same for a FIFO queue that deduplicates by content."""
        return self.queue(FifoQueue="true", ContentBasedDeduplication="true", **attributes)

    def url(self, name):
        return self.sqs.get_queue_url(QueueName=name)["QueueUrl"]

    def attributes(self, url):
        return self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]

    def set(self, url, **attributes):
        self.sqs.set_queue_attributes(QueueUrl=url, Attributes={k: str(v) for k, v in attributes.items()})

    def counts(self, url):
        """Returns the numbers of ready, in-flight and delayed messages."""
        values = self.attributes(url)
        endings = ("", "NotVisible", "Delayed")
        return tuple(int(values["ApproximateNumberOfMessages" + ending]) for ending in endings)

    def send(self, url, body="x", **parameters):
        return self.sqs.send_message(QueueUrl=url, MessageBody=body, **parameters)

    def receive(self, url, **parameters):
        return self.sqs.receive_message(QueueUrl=url, **parameters).get("Messages", [])

    def take(self, url, **parameters):
        """Waits for a message, and returns it with all its attributes. It stays in flight."""
        everything = {"AttributeNames": ["All"], "MessageAttributeNames": ["All"], "WaitTimeSeconds": 5,
                      "VisibilityTimeout": 3600}
        return harness.wait_until(lambda: self.receive(url, **everything | parameters), "a message")[0]

    def change(self, url, message, seconds):
        self.sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"],
                                           VisibilityTimeout=seconds)

    @contextlib.contextmanager
    def refused(self, code, text=""):
        with self.assertRaises(botocore.exceptions.ClientError) as caught:
            yield
        self.assertEqual(caught.exception.response["Error"]["Code"], code, caught.exception)
        self.assertIn(text, caught.exception.response["Error"].get("Message") or "")

    def call(self, action, key=None, **parameters):
        """Calls an action in the JSON protocol, and returns its result."""
        response = self.server.call(action, parameters, key)
        self.assertEqual(response.status, 200, response.text)
        return response.json()

    def error_of(self, action, key=None, **parameters):
        """Calls an action in the JSON protocol, and returns the Query code of its error."""
        response = self.server.call(action, parameters, key)
        self.assertNotEqual(response.status, 200, response.text)
        return response.headers["x-amzn-query-error"].split(";")[0]
