"""The AWS CLI, over https with a private certificate authority."""

import json
import os
import shutil
import sys

import harness

SERVICE_ERROR = 254
# The one beside this interpreter, from Debian or conda-forge, or else Ubuntu's snap.
AWS = shutil.which("aws", path=os.path.dirname(sys.executable)) or "aws"


class AwsCli(harness.ServerTest):
    tls = True

    def run_aws(self, *arguments, status=0, key=None, trusted=True):
        authority = ["--ca-bundle", self.server.ca_file] if trusted else []
        command = [AWS, "--endpoint-url", self.server.endpoint, *authority, "sqs", *arguments]
        return harness.run(command, status, env=self.server.environment(key) | {"AWS_MAX_ATTEMPTS": "1"})

    def aws(self, *arguments):
        return json.loads(self.run_aws(*arguments).stdout or "{}")

    def test_life_cycle(self):
        url = self.aws("create-queue", "--queue-name", "orders", "--attributes", "VisibilityTimeout=600",
                       "--tags", "team=shop")["QueueUrl"]
        self.assertRegex(url, rf"^{self.server.endpoint}/\d{{12}}/orders$")
        self.assertEqual(self.sqs.list_queue_tags(QueueUrl=url)["Tags"], {"team": "shop"})

        body = "größe <1> & \"2\"\r\n+ 100%"
        attributes = {"price": {"DataType": "Number", "StringValue": "9.5"},
                      "image": {"DataType": "Binary", "BinaryValue": "AP8Q"}}
        sent = self.aws("send-message", "--queue-url", url, "--message-body", body,
                        "--message-attributes", json.dumps(attributes))
        [message] = self.aws("receive-message", "--queue-url", url, "--message-attribute-names", "All",
                             "--wait-time-seconds", "20")["Messages"]
        self.assertEqual((message["MessageId"], message["Body"]), (sent["MessageId"], body))
        self.assertEqual(message["MessageAttributes"], attributes)

        self.aws("delete-message", "--queue-url", url, f"--receipt-handle={message['ReceiptHandle']}")
        stats = self.server.stats("orders")
        self.assertEqual((stats["ready"], stats["in_flight"], stats["deleted"]), (0, 0, 1))

    def test_pagination(self):
        urls = [self.sqs.create_queue(QueueName=f"page-{number}")["QueueUrl"] for number in range(5)]
        listed = self.aws("list-queues", "--queue-name-prefix", "page-", "--page-size", "2")
        self.assertEqual(listed["QueueUrls"], urls)

    def test_a_missing_queue_is_reported(self):
        failed = self.run_aws("get-queue-url", "--queue-name", "missing", status=SERVICE_ERROR)
        self.assertIn("(AWS.SimpleQueueService.NonExistentQueue)", failed.stderr)

    def test_a_wrong_secret_is_reported(self):
        key = self.server.key._replace(secret=harness.DUMMY_KEY.secret)
        failed = self.run_aws("list-queues", key=key, status=SERVICE_ERROR)
        self.assertIn("(SignatureDoesNotMatch)", failed.stderr)

    def test_the_certificate_needs_its_authority(self):
        failed = self.run_aws("list-queues", trusted=False, status=255)
        self.assertIn("CERTIFICATE_VERIFY_FAILED", failed.stderr)


if __name__ == "__main__":
    harness.main()
