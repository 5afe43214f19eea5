"""What the tests of the Python package share. They use unittest, so a script takes its arguments.

PEERQ_LIBRARY names the C library, PEERQ_TEST_TOOL the tool, and PEERQ_TEST_CONSUMER the program of
consumer.cpp. PEERQ_TEST_SYNC_CONTROL names the library of tests/harness/preload/sync_control.c.
With PEERQ_TEST_LONG, the tests that repeat something do so many more times.
"""

import importlib.util
import os
import re
import signal
import sys
import textwrap
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TOOL = os.environ.get("PEERQ_TEST_TOOL", "")  # The test of a given wheel has neither it nor the library.
IS_LONG = bool(os.environ.get("PEERQ_TEST_LONG"))

sys.path.insert(0, str(ROOT / "lib/bindings/python"))
os.environ.update(PYTHONPATH=sys.path[0], PYTHONDONTWRITEBYTECODE="1", PYTHONUNBUFFERED="1")
# A shell starts background jobs with Ctrl-C ignored, and the programs of the tests would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.path.append(str(ROOT / "tests/harness"))

from rig import PATIENCE, Cluster, Rig, free_addresses, free_ports, wait_until  # noqa: E402, F401

os.environ["PEERQ_TEST_PATIENCE"] = str(PATIENCE)  # for celery_project.py


def manual_examples():
    """Returns the Python programs of the manual: those that run alone, and the one of the cluster."""
    page = (ROOT / "docs/manual/interfaces/python.md").read_text(encoding="utf-8")
    blocks = re.findall(r"^(<!-- run in three processes -->\n)?```python\n(.*?)^```", page, re.M | re.S)
    (cluster,) = [code for marker, code in blocks if marker]
    return [code for marker, code in blocks if not marker], cluster


class Case(unittest.TestCase, Rig):
    """Each test is a rig of its own. Its servers are killed last, as clients may have acks in flight."""

    def setUp(self):
        Rig.__init__(self, TOOL)
        self.addCleanup(self.close)

    def start(self, *command, **options):
        process = self.spawn(command, **options)
        self.addCleanup(process.kill)
        return process

    def start_cluster(self, scheme, *options):
        cluster = Cluster(self, scheme, *options)
        cluster.start()
        self.wait_until_ready(cluster)
        return cluster

    def wait_until_ready(self, cluster):
        for peer in cluster.peers:
            with self.open(peer.name) as service:
                wait_until(lambda: service.readiness().ready, f"peer {peer.name} to be ready")

    def start_redis(self):
        """Returns its URL, or None without redis-server beside the interpreter, as outside conda-forge."""
        program = Path(sys.executable).with_name("redis-server")
        if not program.exists() or not importlib.util.find_spec("redis"):
            return None
        (port,) = free_ports(1)
        self.start(program, "--bind", "127.0.0.1", "--port", port).wait_for("Ready to accept")
        return f"redis://127.0.0.1:{port}/0"

    def add_user(self, name, password, *grants):
        """A grant is like "jobs send receive"."""
        self.tool("--dir", "data", "user", "add", name, "--new-password-file", "-", input=password)
        for grant in grants:
            self.grant(name, grant)

    def grant(self, name, grant):
        self.tool("--dir", "data", "user", "grant", name, *grant.split())

    def wait_for_host(self, pid):
        lock = self.directory / "data/LOCK"
        wait_until(lambda: lock.read_text() == f"{pid}\n", f"process {pid} to be the host")

    def enter_directory(self):
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.directory)

    def keep_patch(self, patch):
        """Applies a patch of unittest.mock until the end of the test."""
        self.addCleanup(patch.stop)
        return patch.start()

    def python(self, code, *arguments):
        # From Python 3.12 on, a fork beside threads, such as peerq's, gets a warning.
        return self.start(sys.executable, "-X", "faulthandler", "-W", "ignore:This process", "-c",
                          textwrap.dedent(code), *arguments)

    def module(self, *arguments):
        return self.start(sys.executable, "-m", *arguments)

    def open(self, name="data", **options):
        import peerq

        service = peerq.open(self.directory / name, **options)
        self.addCleanup(service.close)
        return service

    def check_example(self, code, process):
        """Checks that an example of the manual succeeds, and prints what its comments say."""
        lines = process.finish().splitlines()
        expected = re.findall(r"# prints: (.*)", code)
        self.assertTrue(expected)
        for line in expected:
            self.assertIn(line, lines)


class ServiceCase(Case):
    """Each test hosts the directory `data`, as `service`."""

    def setUp(self):
        super().setUp()
        self.service = self.open()


class JobsCase(ServiceCase):
    """Each test has the queue `jobs`, with these options and with leases that do not expire."""

    options = {}

    def setUp(self):
        super().setUp()
        self.jobs = self.service.queue("jobs", visibility_timeout="1h", **self.options)


def bodies_in(queue):
    """Removes all ready messages, and returns their text in the order of delivery."""
    bodies = []
    while batch := queue.receive_batch(1_000):
        bodies += [message.text for message in batch]
        batch.ack()
    return bodies
