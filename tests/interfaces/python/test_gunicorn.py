"""Gunicorn's four workers feed a C++ consumer through one directory, while they are reloaded and killed."""

import contextlib
import itertools
import os
import re
import signal
import socket
import sys
import unittest

from support import IS_LONG, PATIENCE, Case, wait_until
from rig import repeating, status_of

WORKERS = 4
APPLICATION = """
import peerq

jobs = peerq.open("data").queue("jobs", visibility_timeout="1h")

def application(request, start_response):
    jobs.send(request["PATH_INFO"], timeout="1h")
    start_response("204 No Content", [])
    return []
"""
CONFIGURATION = """
def post_worker_init(worker):
    worker.log.info("worker %d is ready", worker.pid)
"""


class Load(contextlib.ExitStack):
    """Posts numbered jobs from several threads until it is closed, and records the answers."""

    def __init__(self, port):
        super().__init__()
        self.acknowledged, self.unanswered, self.refused = [], [], []
        self._endpoint = f"127.0.0.1:{port}"
        self._numbers = itertools.count()
        for _ in range(WORKERS):
            self.enter_context(repeating(self._post, pause=0.005))

    def _post(self):
        job = f"/{next(self._numbers)}"
        status = status_of(self._endpoint, "POST", job)
        {204: self.acknowledged, None: self.unanswered}.get(status, self.refused).append(job)

    def wait_for_progress(self):
        wanted = len(self.acknowledged) + 20
        wait_until(lambda: len(self.acknowledged) >= wanted, "more acknowledged jobs")


class Gunicorn(Case):
    def start_gunicorn(self, listener, options):
        server = self.start(sys.executable, "-m", "gunicorn", "--config", "configuration.py", *options,
                            "--workers", str(WORKERS), "--timeout", str(PATIENCE),
                            "--bind", f"fd://{listener.fileno()}", "web", pass_fds=[listener.fileno()])
        server.wait_for("is ready", WORKERS)
        return server

    def disturb(self, server, load):
        """Kills each worker in turn, and then reloads them all."""
        ready = re.findall(r"worker (\d+) is ready", server.output())
        for count, worker in enumerate(ready, WORKERS + 1):
            os.kill(int(worker), signal.SIGKILL)
            server.wait_for("is ready", count)
            load.wait_for_progress()
        server.signal(signal.SIGHUP)
        server.wait_for("is ready", 3 * WORKERS)
        server.wait_for("Worker exiting", WORKERS)
        load.wait_for_progress()

    def check_no_job_is_lost(self, *options):
        self.write("web.py", APPLICATION)
        self.write("configuration.py", CONFIGURATION)
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        # Gunicorn starts first, so its master or one of its workers hosts the directory.
        server = self.start_gunicorn(listener, options)
        load = Load(listener.getsockname()[1])
        self.addCleanup(load.close)
        self.addCleanup(listener.close)  # ends the requests that nobody accepts
        self.addCleanup(lambda: server.kill())
        rounds = 20 if IS_LONG else 1
        consumed = []
        for _ in range(rounds):
            consumer = self.start(os.environ["PEERQ_TEST_CONSUMER"], "data")
            consumer.wait_for("/")
            self.disturb(server, load)
            server.kill()
            server = self.start_gunicorn(listener, options)
            load.wait_for_progress()
            consumed += consumer.finish().split()  # If it is the host, Gunicorn takes over again.
        load.close()
        server.terminate()

        jobs = self.open().open_queue("jobs")
        consumer = self.start(os.environ["PEERQ_TEST_CONSUMER"], "data")
        wait_until(lambda: (counters := jobs.statistics()).deleted == counters.sent, "an empty queue")
        consumed += consumer.finish().split()
        self.assertEqual(load.refused, [])
        self.assertEqual(set(load.acknowledged) - set(consumed), set(), "lost")
        self.assertEqual(len(consumed), len(set(consumed)), "repeated")
        self.assertLessEqual(set(consumed), {*load.acknowledged, *load.unanswered})
        print(f"\ngunicorn {' '.join(options)}: reloads {rounds}, kills of a worker {WORKERS * rounds}, "
              f"kills of all {rounds}, acknowledged {len(load.acknowledged)}, "
              f"unanswered {len(load.unanswered)}, consumed {len(consumed)}")

    def test_workers_that_open_the_directory_themselves(self):
        self.check_no_job_is_lost()

    def test_workers_that_inherit_it_from_the_master(self):
        self.check_no_job_is_lost("--preload")


if __name__ == "__main__":
    unittest.main()
