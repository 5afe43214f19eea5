"""What clients and operators see of the SQS API apart from its actions: STS, proxies, logs and metrics."""

import json
import re
import time
import urllib.parse

import harness
from sqs_support import INVALID, NO_QUEUE, ActionTest, name_of

FORM = "application/x-www-form-urlencoded; charset=utf-8"
CELERY_AGENT = "Mozilla/5.0 (compatible; pycurl)"


class Identity(ActionTest):
    def test_sts_names_the_account_and_the_user(self):
        identity = self.server.boto3(service="sts").get_caller_identity()
        self.assertEqual((identity["Account"], identity["Arn"]),
                         ("000000000000", "arn:aws:iam::000000000000:user/admin"))
        with self.refused("InvalidClientTokenId"):
            self.server.boto3(harness.DUMMY_KEY, service="sts").get_caller_identity()

    def test_a_signature_for_sts_allows_nothing_else(self):
        body = b"Action=ListQueues"
        headers = self.server.sign("POST", "/", body, {"Content-Type": FORM}, service="sts")
        response = self.server.request("POST", "/", body, headers)
        self.assertIn("<Code>SignatureDoesNotMatch</Code>", response.text)


class QueryProtocol(ActionTest):
    def query(self, action, accept="application/json", path="/", **parameters):
        body = urllib.parse.urlencode(({"Action": action} if action else {}) | parameters).encode()
        headers = self.server.sign("POST", path, body, {"Content-Type": FORM, "Accept": accept})
        return self.server.request("POST", path, body, headers)

    def result(self, action, **parameters):
        response = self.query(action, **parameters)
        self.assertEqual((response.status, response.headers["Content-Type"]), (200, "application/json"))
        self.assertEqual(response.headers["Cache-Control"], "no-store")
        root = response.json()[action + "Response"]
        self.assertEqual(root["ResponseMetadata"], {"RequestId": response.headers["x-amzn-RequestId"]})
        return root.get(action + "Result")

    def test_a_client_that_accepts_only_json_gets_results_in_json(self):
        url = self.sqs.create_queue(QueueName="json", tags={"Messages": "1"})["QueueUrl"]
        self.assertEqual(self.result("ListQueues", QueueNamePrefix="json"), {"queueUrls": [url]})
        self.assertEqual(self.result("ListQueueTags", QueueUrl=url),
                         {"Tags": [{"Key": "Messages", "Value": "1"}]})
        self.assertEqual(self.result("ReceiveMessage", QueueUrl=url), {})
        body, colour = '<"ü"\r&quot;', {"DataType": "String", "StringValue": "red"}
        self.send(url, body, MessageAttributes={"colour": colour})
        names = {"AttributeName.1": "ApproximateReceiveCount", "MessageAttributeName.1": "All"}
        message, = self.result("ReceiveMessage", QueueUrl=url, **names)["messages"]
        self.assertEqual(message["Body"], body)
        self.assertEqual(message["Attributes"], [{"Name": "ApproximateReceiveCount", "Value": "1"}])
        self.assertEqual(message["MessageAttributes"], [{"Name": "colour", "Value": colour}])
        self.assertIsNone(self.result("DeleteMessage", QueueUrl=url, ReceiptHandle=message["ReceiptHandle"]))
        self.assertEqual(self.counts(url), (0, 0, 0))

    def test_such_a_client_gets_errors_in_json_unless_it_names_no_action(self):
        response = self.query("GetQueueUrl", QueueName="missing")
        self.assertEqual((response.status, response.headers["Content-Type"]), (400, "application/json"))
        error = response.json()["Error"]
        self.assertEqual((error["Type"], error["Code"]), ("Sender", NO_QUEUE))
        self.assertIn("The specified queue does not exist", error["Message"])
        response = self.query(None, path="/000000000000/missing")
        self.assertEqual((response.status, response.headers["Content-Type"], response.text),
                         (404, "text/xml", "<UnknownOperationException/>"))

    def test_other_clients_get_xml_whose_errors_have_an_empty_detail(self):
        for accept in ("*/*", "application/json, text/plain, */*"):
            response = self.query("GetQueueUrl", accept, QueueName="missing")
            self.assertIn("</Message><Detail/></Error>", response.text)


class BehindProxy(ActionTest):
    options = ["--insecure", "--http-public-url", "http://127.0.0.1:1/queues/"]

    def refusals(self):
        text = self.server.request("GET", "/metrics").text
        return dict(re.findall(r'^peerq_sqs_refused_total\{code="(.*)"\} (\d+)$', text, re.MULTILINE))

    def test_routes_are_served_below_the_public_path_and_without_it(self):
        for prefix in ("/queues", ""):
            for path in ("/healthz", "/readyz", "/metrics", "/ui/", "/ui/app.js"):
                self.assertEqual(self.server.request("GET", prefix + path).status, 200, prefix + path)
            for path in ("/", "/ui"):
                self.assertEqual(self.server.request("GET", prefix + path).headers["Location"], "/queues/ui/")
        below = self.server.boto3(endpoint=self.server.endpoint + "/queues")
        url = below.create_queue(QueueName="a")["QueueUrl"]
        self.assertEqual(url, "http://127.0.0.1:1/queues/000000000000/a")
        sent = self.server.request("GET", "/queues/000000000000/a?Action=SendMessage&MessageBody=x")
        self.assertEqual((sent.status, self.counts(url)), (200, (1, 0, 0)))

    def test_the_receive_of_a_current_celery_worker(self):
        url = self.queue()
        self.send(url, "task")
        body = json.dumps({"Action": "ReceiveMessage", "Version": "2012-11-05", "QueueUrl": url,
                           "AttributeName.1": "ApproximateReceiveCount", "WaitTimeSeconds": 1}).encode()
        headers = harness.json_headers("ReceiveMessage") | {"User-Agent": CELERY_AGENT}
        self.assertEqual(self.server.request("POST", "/", body, headers).status, 403)
        signed = self.server.sign("POST", "/", body, headers, harness.DUMMY_KEY)
        self.assertEqual(self.server.request("POST", "/", body, signed | {"Origin": "null"}).status, 403)
        self.assertEqual(self.server.request("POST", "/", body, signed).json()["Messages"][0]["Body"], "task")

    def test_refusals_are_counted_and_logged_as_plain_text(self):
        url = self.queue()
        with self.refused(NO_QUEUE):
            self.sqs.get_queue_url(QueueName="a\n\x1b[2J")
        entry = {"Id": "a", "MessageBody": "x", "DelaySeconds": 901}
        for _ in range(3):
            self.sqs.send_message_batch(QueueUrl=url, Entries=[entry])
        counts = self.refusals()
        self.assertEqual((counts[NO_QUEUE], counts[INVALID]), ("1", "3"))
        self.server.wait_for(
            'SQS: refused GetQueueUrl on queue "a\\x0a\\x1b[2J" from 127.0.0.1: ' + NO_QUEUE)
        self.server.wait_for(f'SQS: refused an entry of SendMessageBatch on queue "{name_of(url)}"')


class WithoutQuorum(ActionTest):
    peers = 3
    options = ["--insecure"]

    def test_calls_are_refused_without_waiting_for_their_timeout_until_the_quorum_returns(self):
        url = self.queue()
        self.send(url)
        for peer in self.server.peers[1:]:
            peer.kill()
        # A new peer can be unready for other reasons, such as catching up.
        harness.wait_until(lambda: "no quorum" in self.server.request("GET", "/readyz").text,
                           "the lost quorum")
        time.sleep(0.1)  # For 50 ms after the send above, the server does not check the quorum again.
        for action, parameters in [("SendMessage", {"MessageBody": "x"}), ("ReceiveMessage", {}),
                                   ("PurgeQueue", {})]:
            response = self.server.call(action, parameters | {"QueueUrl": url})
            self.assertEqual((response.status, response.json()["message"]),
                             (503, "no quorum: this peer is not in contact with a leader"))
        self.server.wait_for("SQS: refused SendMessage")
        self.server.peers[1].start()
        harness.wait_until(lambda: self.server.call("GetQueueUrl", {"QueueName": name_of(url)}).status == 200,
                           "the quorum")


if __name__ == "__main__":
    harness.main()
