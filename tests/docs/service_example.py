"""Runs examples/service.cpp as real processes. Usage: service_example.py TOOL SERVICE"""

import contextlib
import http.client
import re
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))

from waiting import wait_until  # noqa: E402

TOOL, SERVICE = sys.argv[1:3]


class Instance:
    def __init__(self, test, name, *cluster):
        self.log = test.folder / f"{name}.log"
        with self.log.open("w") as output:
            self.process = subprocess.Popen([SERVICE, "0", name, *cluster], cwd=test.folder, stdout=output)
        test.addCleanup(self.process.wait)
        test.addCleanup(self.process.kill)
        self.port = int(wait_until(lambda: re.search(r":(\d+)\n", self.log.read_text()))[1])

    def status(self, method, path, **request):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, path, **request)
            return connection.getresponse().status

    def post(self, job):
        return self.status("POST", "/jobs", body=job, headers={"Idempotency-Key": job})

    def processed(self):
        return re.findall(r'processed "(.*)"', self.log.read_text())

    def stop(self):
        self.process.terminate()
        return self.process.wait(60)


class Service(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)

    def start_peers(self, count):
        subprocess.run([TOOL, "cluster", "credentials", "c.pem", "127.0.0.1"], cwd=self.folder, check=True)
        with contextlib.ExitStack() as held:
            listeners = [held.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
            peers = [f"tls://127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]
        return [Instance(self, f"peer{i}", "c.pem", peers[i], *peers) for i in range(count)]

    def test_a_single_node_stores_a_repeated_post_once(self):
        alone = Instance(self, "alone")
        wait_until(lambda: alone.status("GET", "/readyz") == 200)
        self.assertEqual([alone.post(job) for job in ("a", "a", "x" * 1000, "b")], [202, 202, 400, 202])
        wait_until(lambda: "b" in alone.processed())
        self.assertEqual(alone.stop(), 0)
        self.assertEqual(alone.processed(), ["a", "b"])

    def test_a_peer_that_waits_for_the_others_is_alive_and_stops_cleanly(self):
        first, = self.start_peers(1)
        self.assertEqual(first.status("GET", "/healthz"), 200)
        self.assertEqual(first.post("early"), 503)
        self.assertEqual(first.stop(), 0)

    def test_two_of_three_peers_process_jobs_and_one_is_not_ready(self):
        a, b, c = self.start_peers(3)
        wait_until(lambda: all(peer.post("first") == 202 for peer in (a, b, c)))
        a.process.kill()
        jobs = {f"job-{number}" for number in range(20)}
        wait_until(lambda: all(b.post(job) == 202 for job in jobs))
        wait_until(lambda: jobs <= {*b.processed(), *c.processed()})
        self.assertEqual(b.stop(), 0)
        wait_until(lambda: c.status("GET", "/readyz") == 503)
        self.assertEqual(c.status("GET", "/healthz"), 200)
        self.assertEqual(c.stop(), 0)


unittest.main(argv=sys.argv[:1])
