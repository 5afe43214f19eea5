"""The long-running commands as process 1, which inherits orphans and gets no default action of a signal."""

import contextlib
import os
import signal
import socket
import sys
import unittest
from pathlib import Path

from support import PATIENCE, TOOL, JobsCase, wait_until

WORK = (sys.executable, "-m", "peerq", "work")
KILLED = 128 + signal.SIGTERM
TASKS = """
import ctypes

def run(message):
    ctypes.PyDLL(None).system(b"sleep 600 & sleep 600")
"""


def children_of(pid):
    """They include the zombies."""
    children = []
    for path in Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):
            if f"\nPPid:\t{pid}\n" in path.read_text():
                children.append(int(path.parent.name))
    return children


class FirstProcess(JobsCase):
    options = {"max_receives": 1}

    def setUp(self):
        super().setUp()
        self.write("tasks.py", TASKS)

    def start_first(self, *command):
        """Returns the process of `unshare`, which passes on the exit status, and the id of the command."""
        as_root = ["--map-root-user"] if os.getuid() else []
        outer = self.start("unshare", *as_root, "--pid", "--fork", "--kill-child", *command)
        (first,) = wait_until(lambda: children_of(outer.pid), "the command")
        return outer, first

    def terminate(self, outer, first, status):
        os.kill(first, signal.SIGTERM)
        return outer.finish(status)

    def test_a_worker_reaps_the_programs_of_a_job_that_it_has_killed(self):
        self.jobs.send("job")
        worker, first = self.start_first(*WORK, "data", "jobs", "tasks:run", "--timeout=1")
        worker.wait_for("is working on", 2)
        wait_until(lambda: len(children_of(first)) == 1, "the end of the zombies")
        self.terminate(worker, first, 0)

    def test_a_bridge_reaps_what_its_command_leaves(self):
        self.jobs.send("job")
        command = """sleep 600 & sleep 600 & sed 's/}$/,"verdict":"stored"}/'"""
        bridge, first = self.start_first(TOOL, "--dir", "data", "bridge", "jobs", "--exec", command)
        self.jobs.wait_until_empty(timeout=PATIENCE)
        wait_until(lambda: not children_of(first), "the end of the zombies")
        self.terminate(bridge, first, 0)

    def test_commands_end_while_they_wait_for_a_silent_server(self):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(PATIENCE)
            address = f"tcp://127.0.0.1:{listener.getsockname()[1]}"
            work = (*WORK, address, "jobs", "tasks:run", "--option=connect_timeout=1h")
            tool = (TOOL, "--server", address, "--timeout", "1h")
            for command, status in [(work, KILLED), ((*work, "--wait-for-server"), 0),
                                    ((*tool, "bridge", "jobs", "--exec", "true"), KILLED)]:
                with self.subTest(command):
                    started = self.start_first(*command)
                    with listener.accept()[0]:
                        self.terminate(*started, status)

    def test_the_tool_ends_with_the_status_that_a_shell_would_report(self):
        self.jobs.send("hello")
        for command, text in [("stats --watch 1", "jobs"), ("receive jobs --follow", "hello")]:
            with self.subTest(command):
                outer, first = self.start_first(TOOL, "--dir", "data", *command.split())
                outer.wait_for(text)
                self.terminate(outer, first, KILLED)

    def test_an_interrupted_backup_removes_its_files_first(self):
        self.jobs.send_batch([os.urandom(100_000) for _ in range(20)])
        started = self.start_first(TOOL, "backup", "data", "copy", "--bytes-per-second", "64KB")
        wait_until(lambda: list(self.directory.glob("copy*/*")), "the first file")
        self.terminate(*started, KILLED)
        self.assertEqual(list(self.directory.glob("copy*/*")), [])


if __name__ == "__main__":
    unittest.main()
