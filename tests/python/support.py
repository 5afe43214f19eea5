"""What the tests of the Python package share. They use unittest, so a script takes its arguments.

PEERQ_LIBRARY names the C library, PEERQ_TEST_TOOL the tool, and PEERQ_TEST_CONSUMER the program of
consumer.cpp. PEERQ_TEST_SYNC_CONTROL names the library of tests/preload/sync_control.c.
With PEERQ_TEST_LONG, the tests that repeat something do so many more times.
"""

import contextlib
import itertools
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PATIENCE = 120  # seconds, for anything that must happen
IS_LONG = bool(os.environ.get("PEERQ_TEST_LONG"))

sys.path.insert(0, str(ROOT / "lib/bindings/python"))
os.environ.update(PYTHONPATH=sys.path[0], PYTHONDONTWRITEBYTECODE="1", PYTHONUNBUFFERED="1")
# A shell starts background jobs with Ctrl-C ignored, and the programs of the tests would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.path.append(str(ROOT / "tests/harness"))

from waiting import wait_until  # noqa: E402

# No port is given out twice, because the first caller may not be listening yet.
_ports = itertools.count(10_001 + os.getpid() * 7 % 20_000)


def free_addresses(count):
    """Loopback addresses whose ports are below the range that the kernel gives to other tests' sockets."""
    addresses = []
    while len(addresses) < count:
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port := next(_ports)))
            except OSError:
                continue
        addresses.append(f"tcp://127.0.0.1:{port}")
    return addresses


def manual_examples():
    """Returns the Python programs of the manual: those that run alone, and the one of the cluster."""
    page = (ROOT / "docs/manual/interfaces/python.md").read_text(encoding="utf-8")
    blocks = re.findall(r"^(<!-- run in three processes -->\n)?```python\n(.*?)^```", page, re.M | re.S)
    (cluster,) = [code for marker, code in blocks if marker]
    return [code for marker, code in blocks if not marker], cluster


class Process:
    """A program in a process group of its own. Its output and errors go to one file."""

    def __init__(self, command, log, **options):
        self._log = log
        with log.open("w") as output:
            self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, stderr=output,
                                             start_new_session=True, **options)
        self.pid = self._process.pid

    def output(self):
        return self._log.read_text(errors="replace")

    def is_running(self):
        return self._process.poll() is None

    def tell(self, line):
        self._process.stdin.write(f"{line}\n".encode())
        self._process.stdin.flush()

    def wait_for(self, text, times=1):
        def printed():
            has_ended = self._process.poll() is not None
            found = self.output().count(text) >= times
            assert found or not has_ended, f"the program ended without printing {text!r}:\n{self.output()}"
            return found

        wait_until(printed, repr(text))

    def wait(self, timeout=PATIENCE):
        """Ends the program's input, and returns its exit status."""
        self._process.stdin.close()
        return self._process.wait(timeout)

    def finish(self, status=0, timeout=PATIENCE):
        """Ends the program's input, waits for this exit status, and returns the output."""
        try:
            ended = self.wait(timeout)
        except subprocess.TimeoutExpired:
            ended = "still running"
        assert ended == status, f"the exit status is {ended}, not {status}:\n{self.output()}"
        return self.output()

    def freeze(self):
        """Sends SIGSTOP, and returns when all threads have stopped."""
        os.kill(self.pid, signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def kill(self):
        """Kills the program and its children."""
        if self._process.returncode is None:  # once it has been reaped, its id may belong to another process
            os.killpg(self.pid, signal.SIGKILL)
            self._process.wait()
        self._process.stdin.close()


class Case(unittest.TestCase):
    """Each test has an empty `directory`, in which the programs that it starts run."""

    def setUp(self):
        # The children of a killed program, or a service that a thread is closing, may still write files.
        temporary = tempfile.TemporaryDirectory(prefix="peerq.", ignore_cleanup_errors=True)
        self.addCleanup(temporary.cleanup)
        self.directory = Path(temporary.name)
        self._started = 0
        self._servers = contextlib.ExitStack()
        self.addCleanup(self._servers.close)

    def _spawn(self, command, **options):
        self._started += 1
        return Process(command, self.directory / f"{self._started}.log", cwd=self.directory, **options)

    def start(self, *command, **options):
        process = self._spawn(command, **options)
        self.addCleanup(process.kill)
        return process

    def start_server(self, address):
        """Serves `data`. The server is killed last, because older clients may still have acks in flight."""
        server = self._spawn([os.environ["PEERQ_TEST_TOOL"], "serve", "data", "--listen", address])
        self._servers.callback(server.kill)
        server.wait_for("listening on")
        return server

    def keep_patch(self, patch):
        """Applies a patch of unittest.mock until the end of the test."""
        patch.start()
        self.addCleanup(patch.stop)

    def python(self, code, *arguments):
        # From Python 3.12 on, a fork beside threads, such as peerq's, gets a warning.
        return self.start(sys.executable, "-X", "faulthandler", "-W", "ignore:This process", "-c",
                          textwrap.dedent(code), *arguments)

    def open(self, **options):
        import peerq

        service = peerq.open(self.directory / "data", **options)
        self.addCleanup(service.close)
        return service

    def check_example(self, code, process):
        """Checks that an example of the manual succeeds, and prints what its comments say."""
        lines = process.finish().splitlines()
        expected = re.findall(r"# prints: (.*)", code)
        self.assertTrue(expected)
        for line in expected:
            self.assertIn(line, lines)


def bodies_in(queue):
    """Removes all ready messages, and returns their text in the order of delivery."""
    bodies = []
    while batch := queue.receive_batch(1_000):
        with batch:
            bodies += [message.text for message in batch]
    return bodies
