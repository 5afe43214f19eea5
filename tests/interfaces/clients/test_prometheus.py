"""promtool and a real Prometheus against /metrics, and the health checks of a cluster."""

import json
import os
import pathlib
import re
import shutil
import urllib.parse

import harness

RULES = harness.SOURCE / "docs/manual/node/prometheus_alerts.yml"
PASSWORD = "a password: with a colon"


def program(name):
    """Looks where ./run unpacks Prometheus, beside the build tree, and then on the path."""
    tree = pathlib.Path(os.environ["PEERQ_TEST_BUILD_DIR"]).parents[2]
    found = shutil.which(name, path=tree.parent / "prometheus/usr/bin") or shutil.which(name)
    assert found, f"{name} is missing; ./run test --all unpacks it"
    return found


class SingleNode(harness.ServerTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server.add_user("scraper", {"*": "look"}, password=PASSWORD)
        cls.url = cls.sqs.create_queue(QueueName="orders")["QueueUrl"]
        for body in "abc":
            cls.sqs.send_message(QueueUrl=cls.url, MessageBody=body)
        cls.server.tool("topic", "create", "news")

    def test_promtool_accepts_the_metrics(self):
        text = self.server.metrics()
        self.assertIn('peerq_user_sent_bytes_total{user="admin"}', text)
        done = harness.run([program("promtool"), "check", "metrics"], input=text)
        self.assertEqual(done.stdout + done.stderr, "")

    def test_promtool_accepts_the_rules(self):
        harness.run([program("promtool"), "check", "rules", RULES])

    def test_one_stalled_send_among_thousands_fires_an_alert(self):
        def series(instance, bound, fast):
            name = "peerq_send_duration_seconds"
            return [
                {"series": f'{name}_count{{instance="{instance}"}}', "values": "0+9000x10"},
                {"series": f'{name}_bucket{{instance="{instance}",le="{bound}"}}', "values": fast},
            ]

        # Prometheus 3 stores the bound 1 as "1.0".
        stalled = "0+9000x7 71999+9000x2"
        self.assertIn('peerq_send_duration_seconds_bucket{le="1"}', self.server.metrics())
        cases = self.server.directory / "alerts.json"
        cases.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
            "interval": "1m",
            "input_series": (
                series("a", "1", stalled) + series("b", "1.0", stalled) + series("c", "1", "0+9000x10")),
            "promql_expr_test": [{
                "expr": 'count by (instance) (ALERTS{alertname="PeerqSlowSends",alertstate="firing"})',
                "eval_time": "10m",
                "exp_samples": [{"labels": f'{{instance="{name}"}}', "value": 1} for name in "ab"],
            }],
        }]}))
        harness.run([program("promtool"), "test", "rules", cases])

    def test_a_cluster_that_survives_no_loss_fires_an_alert_and_a_cut_off_peer_does_not(self):
        values = {("two", "a"): 0, ("two", "b"): 0, ("three", "a"): 1, ("three", "b"): 0}
        cases = self.server.directory / "redundancy.json"
        cases.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
            "interval": "1m",
            "input_series": [{"series": f'peerq_tolerated_failures{{job="{job}",instance="{peer}"}}',
                              "values": f"{value}+0x10"} for (job, peer), value in values.items()],
            "promql_expr_test": [{
                "expr": 'count by (job) (ALERTS{alertname="PeerqSurvivesNoLoss",alertstate="firing"})',
                "eval_time": "10m",
                "exp_samples": [{"labels": '{job="two"}', "value": 1}],
            }],
        }]}))
        harness.run([program("promtool"), "test", "rules", cases])

    def test_the_manual_lists_every_series(self):
        manual = (harness.SOURCE / "docs/manual/node/monitoring.md").read_text()
        names = re.findall(r"^# TYPE peerq_(\w+)", self.server.metrics(), re.MULTILINE)
        self.assertGreater(len(names), 30)
        self.assertEqual([name for name in names if f"`{name}`" not in manual], [])

    def test_prometheus_scrapes_and_evaluates_the_rules(self):
        configuration = self.server.directory / "prometheus.yml"
        configuration.write_text(json.dumps({
            "global": {"scrape_interval": "2s", "evaluation_interval": "1s"},
            "rule_files": [str(RULES)],
            "scrape_configs": [{
                "job_name": "peerq",
                "basic_auth": {"username": "scraper", "password": PASSWORD},
                "static_configs": [{"targets": [urllib.parse.urlsplit(self.server.endpoint).netloc]}],
            }],
        }))
        prometheus = self.server.spawn("prometheus", [
            program("prometheus"), f"--config.file={configuration}", "--web.listen-address=127.0.0.1:0",
            f"--storage.tsdb.path={self.server.directory}/series"])
        self.addCleanup(prometheus.kill)
        prometheus.wait_for("ready to receive web requests")
        address = prometheus.wait_for_match(r'"Listening on".* address=(127\.0\.0\.1:\d+)')[1]

        def ask(path):
            return self.server.request("GET", "/api/v1/" + path, endpoint=f"http://{address}").json()["data"]

        def values(query):
            return [one["value"][1] for one in ask("query?query=" + urllib.parse.quote(query))["result"]]

        def rule_healths():
            return {rule["health"] for group in ask("rules")["groups"] for rule in group["rules"]}

        depth = 'sum by (queue) (max by (queue, partition) (peerq_queue_messages{state="ready"}))'
        harness.wait_until(lambda: values(depth) == ["3"], "the depth")
        self.sqs.send_message(QueueUrl=self.url, MessageBody="d")
        harness.wait_until(lambda: values(depth) == ["4"], "the new depth")
        harness.wait_until(lambda: values("peerq_send_duration_seconds_count") == ["4"], "the sends")
        harness.wait_until(lambda: rule_healths() == {"ok"}, "the evaluation of all rules")


class Topics(harness.ServerTest):
    def test_topics_have_their_own_series_for_those_who_may_monitor_them(self):
        self.server.tool("topic", "create", "news")
        self.server.tool("topic", "create", "wide", "--placement", "spread", "--partitions", "2")
        self.server.tool("topic", "subscribe", "news", "mail", "--subject", "paid.")
        self.server.tool("publish", "news", "a", "b", "--subject", "paid.eu")
        self.server.tool("publish", "news", "c")
        self.server.tool("publish", "wide", "d")
        text = self.server.metrics()
        for name, value in (("subscribers", 1), ("published_total", 3), ("unmatched_total", 1)):
            self.assertIn(f'peerq_topic_{name}{{topic="news",partition="0"}} {value}\n', text)
        self.assertEqual(sum(map(int, re.findall(r'unmatched_total{topic="wide".*} (\d+)', text))), 1)
        self.assertEqual(set(re.findall(r'queue="(\w+)"', text)), {"mail"})
        self.assertIn("peerq_queues 1\n", text)
        key = self.server.add_user("ann", {"news": "send", "wide": "monitor"})
        self.assertEqual(set(re.findall(r'topic="(\w+)"', self.server.metrics(key))), {"wide"})


class Cluster(harness.ServerTest):
    peers = 3

    def test_a_peer_without_a_quorum_is_alive_and_has_metrics_but_is_not_ready(self):
        def get(path):
            return self.server.request("GET", path, headers=harness.basic(*self.server.key))

        url = self.sqs.create_queue(QueueName="orders")["QueueUrl"]
        self.sqs.send_message(QueueUrl=url, MessageBody="one")
        sent = 'peerq_queue_sent_total{queue="orders",partition="0"} 1\n'
        harness.wait_until(lambda: get("/readyz").status == 200 and sent in get("/metrics").text, "readiness")
        served = set(re.findall(r"^peerq_\w+", get("/metrics").text, re.MULTILINE))
        self.assertEqual(set(re.findall(r"peerq_\w+", RULES.read_text())) - served, set())
        harness.wait_until(lambda: "peerq_tolerated_failures 1\n" in get("/metrics").text, "a spare voter")
        for peer in self.server.peers[1:]:
            peer.kill()
            harness.wait_until(lambda: "peerq_tolerated_failures 0\n" in get("/metrics").text, "no spare")
        harness.wait_until(lambda: "no quorum" in get("/readyz").text, "the loss of the quorum")
        harness.wait_until(lambda: 'shard_has_leader{shard="data"} 0' in get("/metrics").text, "no leader")
        self.assertEqual((get("/readyz").status, get("/healthz").status), (503, 200))
        self.assertIn(sent, get("/metrics").text)
        self.assertIn("peerq_ready 0\n", get("/metrics").text)
        self.server.peers[1].start()
        harness.wait_until(lambda: get("/readyz").status == 200, "the return of the quorum")


if __name__ == "__main__":
    harness.main()
