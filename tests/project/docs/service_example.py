"""Runs examples/service/service.cpp as real processes. Usage: service_example.py TOOL SERVICE"""

import re
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from rig import Rig, free_addresses, request, wait_until  # noqa: E402

TOOL, SERVICE = (Path(path).absolute() for path in sys.argv[1:3])


class Instance:
    def __init__(self, rig, name, *cluster):
        self.process = rig.spawn([SERVICE, "0", name, *cluster], name)
        self.endpoint = self.process.wait_for_match(r"listening on (http:.*)\n")[1]

    def status(self, *arguments, **options):
        return request(self.endpoint, *arguments, **options).status

    def post(self, job):
        return self.status("POST", "/jobs", body=job, headers={"Idempotency-Key": job})

    def processed(self):
        return re.findall(r'processed "(.*)"', self.process.output())


class Service(unittest.TestCase):
    def setUp(self):
        self.rig = Rig(TOOL)
        self.addCleanup(self.rig.close)

    def start_peers(self, count):
        self.rig.tool("cluster", "credentials", "c.pem", "127.0.0.1")
        peers = free_addresses(3, "tls")
        return [Instance(self.rig, f"peer{i}", "c.pem", peers[i], *peers) for i in range(count)]

    def test_a_single_node_stores_a_repeated_post_once(self):
        alone = Instance(self.rig, "alone")
        wait_until(lambda: alone.status("GET", "/readyz") == 200)
        self.assertEqual([alone.post(job) for job in ("a", "a", "x" * 1000, "b")], [202, 202, 400, 202])
        wait_until(lambda: "b" in alone.processed())
        self.assertEqual(alone.process.stop(), 0)
        self.assertEqual(alone.processed(), ["a", "b"])

    def test_a_peer_that_waits_for_the_others_is_alive_and_stops_cleanly(self):
        first, = self.start_peers(1)
        self.assertEqual(first.status("GET", "/healthz"), 200)
        self.assertEqual(first.post("early"), 503)
        self.assertEqual(first.process.stop(), 0)

    def test_two_of_three_peers_process_jobs_and_one_is_not_ready(self):
        a, b, c = self.start_peers(3)
        wait_until(lambda: all(peer.post("first") == 202 for peer in (a, b, c)))
        a.process.kill()
        jobs = {f"job-{number}" for number in range(20)}
        wait_until(lambda: all(b.post(job) == 202 for job in jobs))
        wait_until(lambda: jobs <= {*b.processed(), *c.processed()})
        self.assertEqual(b.process.stop(), 0)
        wait_until(lambda: c.status("GET", "/readyz") == 503)
        self.assertEqual(c.status("GET", "/healthz"), 200)
        self.assertEqual(c.process.stop(), 0)


unittest.main(argv=sys.argv[:1])
