"""Requests signed by botocore, over https: what is wrong, expired, altered or not allowed is refused."""

import concurrent.futures
import contextlib
import datetime
import json
import unittest.mock
import urllib.parse

import botocore.compat
import botocore.exceptions

import harness


def clock_offset(minutes):
    """Makes botocore sign with a clock that is off by so many minutes. Its clients use another signer if
    awscrt is installed, as it is with the AWS CLI."""
    now = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(minutes=minutes)
    if hasattr(botocore.compat, "get_current_datetime"):  # newer versions read the clock through it
        name, clock = "get_current_datetime", unittest.mock.Mock(return_value=now)
    else:
        name, clock = "datetime", unittest.mock.Mock(wraps=datetime, timezone=datetime.timezone)
        clock.datetime.utcnow.return_value = now.replace(tzinfo=None)
    patches = contextlib.ExitStack()
    for signer in ["botocore.auth"] + ["botocore.crt.auth"] * botocore.compat.HAS_CRT:
        patches.enter_context(unittest.mock.patch(f"{signer}.{name}", clock))
    return patches


class Authentication(harness.ServerTest):
    tls = True

    def setUp(self):
        self.queue = self.id().rpartition(".")[2][:40]
        self.url = self.sqs.create_queue(QueueName=self.queue)["QueueUrl"]
        self.body = json.dumps({"QueueUrl": self.url, "MessageBody": "pay 10"}).encode()

    def signed_send(self, key=None):
        return self.server.sign("POST", "/", self.body, harness.json_headers("SendMessage"), key)

    def assert_refused(self, code, call, **parameters):
        with self.assertRaises(botocore.exceptions.ClientError) as raised:
            call(**parameters)
        response = raised.exception.response
        self.assertEqual((response["ResponseMetadata"]["HTTPStatusCode"], response["Error"]["Code"]),
                         (403, code))

    def assert_json_refused(self, code, response):
        self.assertEqual((response.status, response.headers["x-amzn-query-error"]), (403, f"{code};Sender"))

    def assert_send_refused(self, code, key):
        """Tries boto3's protocol and JSON."""
        self.assert_refused(code, self.server.boto3(key).send_message, QueueUrl=self.url, MessageBody="no")
        self.assert_json_refused(code, self.server.request("POST", "/", self.body, self.signed_send(key)))

    def assert_sent(self, count):
        self.assertEqual(self.server.stats(self.queue)["sent"], count)

    def test_wrong_credentials(self):
        self.assert_send_refused("InvalidClientTokenId", harness.DUMMY_KEY)
        self.assert_send_refused("SignatureDoesNotMatch",
                                 self.server.key._replace(secret=harness.DUMMY_KEY.secret))
        unsigned = self.server.request("POST", "/", self.body, harness.json_headers("SendMessage"))
        self.assert_json_refused("MissingAuthenticationToken", unsigned)
        self.assert_sent(0)

    def test_clock_skew(self):
        for minutes in (-30, 30):
            with self.subTest(minutes=minutes), clock_offset(minutes):
                self.assert_send_refused("SignatureDoesNotMatch", self.server.key)
        self.assert_sent(0)
        for minutes in (-10, 10):
            with clock_offset(minutes):
                self.sqs.send_message(QueueUrl=self.url, MessageBody="in time")
        self.assert_sent(2)

    def test_altered_requests(self):
        headers = self.signed_send()
        authorization, date = headers["Authorization"], headers["X-Amz-Date"]

        def other_last_digit(text):
            return text[:-1] + ("1" if text.endswith("0") else "0")

        changes = {
            "body": ("/", self.body.replace(b"pay 10", b"pay 99"), {}),
            "path": (urllib.parse.urlsplit(self.url).path, self.body, {}),
            "query": ("/?DelaySeconds=5", self.body, {}),
            "action": ("/", self.body, {"X-Amz-Target": "AmazonSQS.DeleteQueue"}),
            "host": ("/", self.body, {"Host": "localhost"}),
            "time": ("/", self.body, {"X-Amz-Date": other_last_digit(date[:-1]) + "Z"}),
            "region": ("/", self.body, {"Authorization": authorization.replace(harness.REGION, "eu-west-1")}),
            "signature": ("/", self.body, {"Authorization": other_last_digit(authorization)}),
        }
        for name, (path, body, changed) in changes.items():
            with self.subTest(name):
                response = self.server.request("POST", path, body, headers | changed)
                self.assert_json_refused("SignatureDoesNotMatch", response)
        self.assert_sent(0)
        self.assertEqual(self.server.request("POST", "/", self.body, headers).status, 200)
        self.assert_sent(1)

    def test_removed_key_and_user(self):
        first = self.server.add_user("rotating", {self.queue: "send"})
        second = self.server.add_access_key("rotating")
        client = self.server.boto3(first)
        client.send_message(QueueUrl=self.url, MessageBody="yes")

        self.server.tool("user", "access-key", "remove", "rotating", first.id)
        # On the connection that is already open, and on new ones.
        self.assert_refused("InvalidClientTokenId", client.send_message, QueueUrl=self.url, MessageBody="no")
        self.assert_send_refused("InvalidClientTokenId", first)
        self.server.boto3(second).send_message(QueueUrl=self.url, MessageBody="yes")

        self.server.tool("user", "remove", "rotating")
        self.assert_send_refused("InvalidClientTokenId", second)
        self.assert_sent(2)

    def wait_for_long_polls(self, count):
        def ask(call, cookie="", **arguments):
            headers = {"X-Peerq-Dashboard": "1", "Cookie": cookie}
            return self.server.request("POST", f"/ui/api/{call}", json.dumps(arguments), headers)

        self.server.add_user("watcher", administrator=True, password="a long password")
        cookie = ask("login", user="watcher", password="a long password").cookie()
        harness.wait_until(lambda: f'"waiting_receives":{count}'
                           in ask("activity", cookie, queue=self.queue).text, "the long polls")

    def test_a_removed_key_ends_its_long_poll(self):
        removed = self.server.add_user("polling", {self.queue: "receive"})
        kept = self.server.add_access_key("polling")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            ended, waiting = [pool.submit(self.server.boto3(key).receive_message, QueueUrl=self.url,
                                          WaitTimeSeconds=20) for key in (removed, kept)]
            self.wait_for_long_polls(2)
            self.server.tool("user", "access-key", "remove", "polling", removed.id)
            self.assert_refused("InvalidClientTokenId", ended.result, timeout=harness.PATIENCE)
            self.sqs.send_message(QueueUrl=self.url, MessageBody="job")
            self.assertEqual(waiting.result()["Messages"][0]["Body"], "job")

    def test_missing_rights(self):
        sender_key = self.server.add_user("sender", {self.queue: "send"})
        receiver_key = self.server.add_user("receiver", {self.queue: "receive"})
        sender, receiver = self.server.boto3(sender_key), self.server.boto3(receiver_key)
        other = self.sqs.create_queue(QueueName="other")["QueueUrl"]
        self.assertEqual(sender.get_queue_url(QueueName=self.queue)["QueueUrl"], self.url)
        sender.send_message(QueueUrl=self.url, MessageBody="yes")

        self.assert_send_refused("AccessDenied", receiver_key)
        self.assert_refused("AccessDenied", sender.send_message, QueueUrl=other, MessageBody="no")
        self.assert_refused("AccessDenied", sender.receive_message, QueueUrl=self.url)
        for client in (sender, receiver):
            self.assert_refused("AccessDenied", client.create_queue, QueueName="new")
            self.assert_refused("AccessDenied", client.purge_queue, QueueUrl=self.url)
            self.assert_refused("AccessDenied", client.delete_queue, QueueUrl=self.url)
            self.assert_refused("AccessDenied", client.tag_queue, QueueUrl=self.url, Tags={"a": "b"})
            self.assert_refused("AccessDenied", client.set_queue_attributes, QueueUrl=self.url,
                                Attributes={"DelaySeconds": "5"})
            self.assertNotIn(other, client.list_queues().get("QueueUrls", []))

        [message] = receiver.receive_message(QueueUrl=self.url, WaitTimeSeconds=20)["Messages"]
        receipt = {"QueueUrl": self.url, "ReceiptHandle": message["ReceiptHandle"]}
        self.assert_refused("AccessDenied", sender.delete_message, **receipt)
        receiver.delete_message(**receipt)

        self.server.tool("user", "revoke", "sender", self.queue, "send")
        self.assert_send_refused("AccessDenied", sender_key)
        self.assert_sent(1)


if __name__ == "__main__":
    harness.main()
