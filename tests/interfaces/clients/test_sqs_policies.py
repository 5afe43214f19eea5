"""The queue attributes that Terraform and similar tools set, and expect to read back unchanged."""

import json

import harness
from sqs_support import INVALID, UNSUPPORTED, ActionTest, arn_of, name_of, redrive_policy

POLICY = {"Version": "2012-10-17", "Statement": [
    {"Sid": f"topic {i} \"ü\" \\", "Effect": "Allow", "Principal": {"Service": "sns.amazonaws.com"},
     "Action": "sqs:SendMessage", "Resource": "*"} for i in range(8)]}


def compact(document):
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False)


def allow_policy(permission, *sources):
    return json.dumps({"redrivePermission": permission} | ({"sourceQueueArns": sources} if sources else {}))


class ByDefault(ActionTest):
    def test_what_has_no_effect_is_refused_unless_it_is_off(self):
        url = self.queue(Policy="", KmsMasterKeyId="", KmsDataKeyReusePeriodSeconds=300, RedrivePolicy="",
                         SqsManagedSseEnabled="false")
        for name, value in [("Policy", json.dumps(POLICY)), ("KmsMasterKeyId", "alias/key"),
                            ("KmsDataKeyReusePeriodSeconds", 60), ("SqsManagedSseEnabled", "true")]:
            with self.subTest(name), self.refused(UNSUPPORTED):
                self.set(url, **{name: value})
            with self.subTest(name), self.refused(UNSUPPORTED):
                self.queue(**{name: value})
        with self.refused(UNSUPPORTED):
            self.sqs.add_permission(QueueUrl=url, Label="a", AWSAccountIds=["1" * 12], Actions=["*"])
        with self.refused(UNSUPPORTED):
            self.set(self.queue(FifoQueue="true"), DeduplicationScope="messageGroup")
        with self.refused(UNSUPPORTED):
            self.set(url, RedrivePolicy=redrive_policy(url, 1))
        self.assertNotIn("Policy", self.attributes(url))

    def test_a_redrive_allow_policy_is_read_back_and_enforced(self):
        dead = self.queue()
        for policy, allowed in [(allow_policy("denyAll"), []), (allow_policy("allowAll"), ["a", "b"]),
                                (allow_policy("byQueue", arn_of("/a")), ["a"])]:
            self.set(dead, RedriveAllowPolicy=policy)
            self.assertEqual(json.loads(self.attributes(dead)["RedriveAllowPolicy"]), json.loads(policy))
            for name in "ab":
                if name in allowed:
                    self.sqs.delete_queue(QueueUrl=self.queue(name, RedrivePolicy=redrive_policy(dead, 1)))
                    continue
                with self.refused(INVALID):
                    self.queue(name, RedrivePolicy=redrive_policy(dead, 1))
        with self.refused(INVALID):
            self.set(self.queue(), RedrivePolicy=redrive_policy(dead, 1))
        self.set(dead, RedriveAllowPolicy=allow_policy("byQueue", *[arn_of("/a")] * 10))
        for policy in ("[]", allow_policy("some"), allow_policy("byQueue"), allow_policy("byQueue", "a"),
                       allow_policy("denyAll", arn_of("/a")), allow_policy("byQueue", *[arn_of("/a")] * 11)):
            with self.subTest(policy), self.refused(INVALID):
                self.set(dead, RedriveAllowPolicy=policy)
        self.set(dead, RedriveAllowPolicy="")
        self.assertNotIn("RedriveAllowPolicy", self.attributes(dead))

    def test_a_dead_letter_arn_of_another_account_is_read_back(self):
        dead = self.queue()
        arn = f"arn:aws:sqs:eu-west-1:123456789012:{name_of(dead)}"
        policy = {"deadLetterTargetArn": arn, "maxReceiveCount": 1}
        source = self.queue(RedrivePolicy=json.dumps(policy))
        self.assertEqual(json.loads(self.attributes(source)["RedrivePolicy"]), policy)
        self.send(source, "failed")
        self.take(source, VisibilityTimeout=0)
        self.assertEqual(self.take(dead)["Body"], "failed")
        self.server.tool("queue", "update", name_of(source), "--dead-letter-queue", "elsewhere")
        self.assertIn(arn_of("/elsewhere"), self.attributes(source)["RedrivePolicy"])


class Accepted(ActionTest):
    options = ["--sqs-accept-unenforced"]

    def policy(self, url):
        return json.loads(self.attributes(url)["Policy"])

    def test_a_policy_is_read_back_and_logged(self):
        url = self.queue("with-policy", Policy=json.dumps(POLICY, indent=2, ensure_ascii=False))
        self.assertEqual(self.attributes(url)["Policy"], compact(POLICY))
        self.server.wait_for('Policy of queue "with-policy" is stored, but has no')
        self.assertEqual(self.queue("with-policy", Policy=compact(POLICY)), url)
        self.sqs.tag_queue(QueueUrl=url, Tags={"a": "b"})
        self.assertEqual(self.sqs.list_queue_tags(QueueUrl=url)["Tags"], {"a": "b"})
        with self.refused(INVALID):
            self.sqs.untag_queue(QueueUrl=url, TagKeys=["peerq.sqs.Policy.0"])
        for text in ("ü" * 4092, "short"):  # the first has 8,192 bytes
            self.set(url, Policy=compact({"a": text}))
            self.assertEqual(self.policy(url), {"a": text})
        for bad in ("[]", "{", compact({"a": "x" * 8185}), '{"a":' + "[" * 32 + "]" * 32 + "}"):
            with self.subTest(bad[:40]), self.refused("InvalidAttributeValue"):
                self.set(url, Policy=bad)
        self.set(url, Policy="")
        self.assertNotIn("Policy", self.attributes(url))

    def test_a_queue_has_one_kind_of_encryption(self):
        def encryption():
            return {name: value for name, value in self.attributes(url).items() if name[:3] in ("Kms", "Sqs")}

        url = self.queue(SqsManagedSseEnabled="true")
        self.assertEqual(encryption(), {"SqsManagedSseEnabled": "true"})
        self.set(url, KmsMasterKeyId="alias/key")
        with_key = {"SqsManagedSseEnabled": "false", "KmsMasterKeyId": "alias/key"}
        self.assertEqual(encryption(), with_key | {"KmsDataKeyReusePeriodSeconds": "300"})
        self.set(url, KmsDataKeyReusePeriodSeconds=86400)
        self.assertEqual(encryption(), with_key | {"KmsDataKeyReusePeriodSeconds": "86400"})
        with self.refused("InvalidAttributeValue"):
            self.set(url, KmsDataKeyReusePeriodSeconds=86401)
        with self.refused("InvalidAttributeName"):
            self.set(url, KmsMasterKeyId="alias/key", SqsManagedSseEnabled="true")
        self.set(url, SqsManagedSseEnabled="true", KmsDataKeyReusePeriodSeconds=300)
        self.assertEqual(encryption(), {"SqsManagedSseEnabled": "true"})

    def test_a_new_deduplication_scope_is_only_read_back(self):
        url = self.queue(FifoQueue="true")
        wanted = {"DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId"}
        self.set(url, **wanted)
        self.assertLessEqual(wanted.items(), self.attributes(url).items())
        for group in "ab":
            self.send(url, MessageGroupId=group, MessageDeduplicationId="same")
        self.assertEqual(self.counts(url), (1, 0, 0))

    def test_a_queue_that_is_its_own_dead_letter_queue_keeps_delivering_failed_messages(self):
        dead = self.queue()
        url = self.queue("own", RedrivePolicy=redrive_policy(dead, 1))
        own, other = (compact(json.loads(redrive_policy(target, 2))) for target in (url, dead))
        self.set(url, RedrivePolicy=own)
        self.assertEqual(self.attributes(url)["RedrivePolicy"], own)
        self.server.wait_for('RedrivePolicy of queue "own" is stored, but has no')
        self.assertEqual(self.queue("own", RedrivePolicy=own), url)
        self.send(url)
        for count in "1234":
            message = self.take(url, VisibilityTimeout=0)
            self.assertEqual(message["Attributes"]["ApproximateReceiveCount"], count)
        self.set(url, RedrivePolicy=other)
        self.assertEqual(self.attributes(url)["RedrivePolicy"], other)
        self.set(url, RedrivePolicy=own)
        self.set(url, RedrivePolicy="")
        self.assertNotIn("RedrivePolicy", self.attributes(url))
        with self.refused(INVALID):  # a dead-letter queue must already exist
            self.queue("new", RedrivePolicy=redrive_policy("/new", 1))

    def test_permissions_edit_the_policy(self):
        url = self.queue()
        grant = {"QueueUrl": url, "Label": "a", "AWSAccountIds": ["1" * 12], "Actions": ["SendMessage"]}
        self.sqs.add_permission(**grant)
        self.sqs.add_permission(**grant | {"Label": "b", "Actions": ["ReceiveMessage", "DeleteMessage"]})
        first, second = self.policy(url)["Statement"]
        self.assertEqual(first, {"Sid": "a", "Effect": "Allow", "Action": "SQS:SendMessage",
                                 "Resource": arn_of(url),
                                 "Principal": {"AWS": "arn:aws:iam::111111111111:root"}})
        self.assertEqual(second["Action"], ["SQS:ReceiveMessage", "SQS:DeleteMessage"])
        for code, change in [(INVALID, {"Label": "a"}), (INVALID, {"Label": "a b"}),
                             (INVALID, {"AWSAccountIds": []}), (INVALID, {"AWSAccountIds": ["1"]}),
                             (INVALID, {"Actions": ["DeleteQueue"]}),
                             ("MissingParameter", {"Actions": []}), ("OverLimit", {"Actions": ["*"] * 8})]:
            self.assertEqual(self.error_of("AddPermission", **grant | {"Label": "c"} | change), code, change)
        self.sqs.remove_permission(QueueUrl=url, Label="a")
        self.assertEqual(self.policy(url)["Statement"], [second])
        with self.refused(INVALID):
            self.sqs.remove_permission(QueueUrl=url, Label="a")
        self.sqs.remove_permission(QueueUrl=url, Label="b")
        self.assertNotIn("Policy", self.attributes(url))


if __name__ == "__main__":
    harness.main()
