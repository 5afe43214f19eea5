"""OpenTofu and the AWS provider create, change and destroy the queues of opentofu.tf.

The script runs in a conda environment that has both. The provider polls for 25 seconds after each change
and for two minutes after each deletion, so the tests run few commands.
"""

import http.server
import json
import pathlib
import shutil
import sys
import threading

import harness
from sqs_support import ActionTest, arn_of, name_of

PREFIX = pathlib.Path(sys.prefix)
COMMAND_TIMEOUT = 900  # seconds

POLICY = {"Version": "2012-10-17", "Statement": [{
    "Sid": "Topics", "Effect": "Allow", "Action": "sqs:SendMessage", "Resource": arn_of("/orders"),
    "Principal": {"Service": "sns.amazonaws.com"},
    "Condition": {"StringEquals": {"aws:SourceAccount": "000000000000"}}}]}


class StrayRequest(http.server.BaseHTTPRequestHandler):
    """Records a request and refuses it. It is the proxy, and the endpoint of all other AWS services."""

    def log_request(self, *_):
        self.server.requests.append(self.requestline)


class TofuTest(ActionTest):
    def setUp(self):
        stray = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), StrayRequest))
        stray.requests = []
        threading.Thread(target=stray.serve_forever).start()
        self.addCleanup(stray.shutdown)
        self.addCleanup(self.assertEqual, stray.requests, [], "requests that were not for the server")
        elsewhere = f"http://127.0.0.1:{stray.server_port}"

        self.directory = self.server.directory / "tofu"
        self.directory.mkdir()
        shutil.copy(pathlib.Path(__file__).with_suffix(".tf"), self.directory)
        # Without a `direct` block, OpenTofu asks no registry.
        settings = self.directory / "tofurc"
        mirror = json.dumps(str(PREFIX / "plugins"), ensure_ascii=False)
        settings.write_text(f"provider_installation {{\n  filesystem_mirror {{ path = {mirror} }}\n}}\n")
        self.environment = self.server.environment(self.access_key(), elsewhere) | {
            "HTTP_PROXY": elsewhere, "HTTPS_PROXY": elsewhere,  # Go uses no proxy for loopback
            "CHECKPOINT_DISABLE": "1", "TF_CLI_CONFIG_FILE": str(settings), "TF_INPUT": "0",
            "TF_VAR_endpoint": self.server.endpoint, "TF_VAR_visibility_timeout": "45"}
        self.tofu("init")
        print(self.tofu("version").stdout, flush=True)

    def access_key(self):
        return self.server.add_user("tofu", {"orders*": "manage"})

    def tofu(self, command, *arguments, status=0):
        return harness.run([PREFIX / "bin/tofu", command, "-no-color", *arguments], status,
                           cwd=self.directory, env=self.environment, timeout=COMMAND_TIMEOUT)

    def queue_names(self):
        return [name_of(url) for url in self.sqs.list_queues().get("QueueUrls", [])]


class LifeCycle:
    """The test for both servers that accept the configuration."""

    def assert_attributes(self, name, **expected):
        values = self.attributes(self.url(name))
        values |= {key: json.loads(text) for key, text in values.items() if key.endswith("Policy")}
        self.assertEqual({key: values.get(key) for key in expected}, expected)

    def assert_queues(self, visibility_timeout):
        self.assertCountEqual(self.queue_names(), ["orders", "orders-dead", "orders.fifo"])
        self.assert_attributes(
            "orders", VisibilityTimeout=visibility_timeout, ReceiveMessageWaitTimeSeconds="10",
            SqsManagedSseEnabled="true", Policy=POLICY, FifoQueue=None,
            RedrivePolicy={"deadLetterTargetArn": arn_of("/orders-dead"), "maxReceiveCount": 4})
        self.assert_attributes(
            "orders-dead", MessageRetentionPeriod="1209600", SqsManagedSseEnabled="true",
            RedriveAllowPolicy={"redrivePermission": "byQueue", "sourceQueueArns": [arn_of("/orders")]})
        self.assert_attributes(
            "orders.fifo", FifoQueue="true", ContentBasedDeduplication="true", SqsManagedSseEnabled="false",
            DeduplicationScope="messageGroup", FifoThroughputLimit="perMessageGroupId")
        self.assertEqual(self.sqs.list_queue_tags(QueueUrl=self.url("orders"))["Tags"], {"team": "shop"})

    def apply(self, summary):
        """Applies the configuration, and checks that the next plan is empty."""
        self.assertIn(f"Resources: {summary}.", self.tofu("apply", "-auto-approve").stdout)
        self.tofu("plan", "-detailed-exitcode")  # the status is 2 if the plan has changes

    def test_apply_change_and_destroy(self):
        self.apply("5 added, 0 changed, 0 destroyed")
        self.assert_queues(visibility_timeout="45")
        self.server.wait_for('Policy of queue "orders" is stored, but has no')

        self.environment["TF_VAR_visibility_timeout"] = "90"
        self.apply("0 added, 1 changed, 0 destroyed")
        self.assert_queues(visibility_timeout="90")

        self.assertIn("Resources: 5 destroyed.", self.tofu("destroy", "-auto-approve").stdout)
        self.assertEqual(self.queue_names(), [])


class Insecure(LifeCycle, TofuTest):
    options = ["--insecure"]

    def access_key(self):
        return harness.DUMMY_KEY


class WithAccessKey(LifeCycle, TofuTest):
    options = ["--sqs-accept-unenforced"]


class Refused(TofuTest):
    def test_the_error_names_the_flag(self):
        error = self.tofu("apply", "-auto-approve", status=1).stderr
        for word in ("UnsupportedOperation", "SqsManagedSseEnabled", "--sqs-accept-unenforced"):
            self.assertIn(word, error)
        # Only this queue has no setting that needs the flag.
        self.assertEqual(self.queue_names(), ["orders.fifo"])


if __name__ == "__main__":
    harness.main()
