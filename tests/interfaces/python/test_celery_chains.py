"""Every accepted chain ends, through an outage or a full disk, in each pool, with and without a time limit.

Each of six workers gets PEERQ_TEST_CHAINS chains: by default 10, and 2,000 with PEERQ_TEST_LONG.
"""

import collections
import contextlib
import itertools
import os
import time
import unittest

from support import IS_LONG, PATIENCE, wait_until
from test_celery import CeleryCase

import peerq

CHAINS = int(os.environ.get("PEERQ_TEST_CHAINS") or (2_000 if IS_LONG else 10))
LIMIT = 8 if IS_LONG else 4
# The threads pool ignores time limits, so a `call_timeout` ends its sends.
WORKERS = {
    "prefork": {},
    "prefork.limited": {"task_time_limit": LIMIT},
    "threads": {},
    "threads.limited": {"broker_transport_options": {"call_timeout": LIMIT}},
    "gevent": {},
    "gevent.limited": {"task_time_limit": LIMIT},
}
ON_SMALL_DISK = 'mkdir data && mount -t tmpfs -o "size=$0" tmpfs data && exec "$@"'


def fill(queue):
    for body in (bytes(200_000), bytes(2_000)):
        with contextlib.suppress(peerq.StorageFull):
            while True:
                queue.send(body)


class ChainCase(CeleryCase):
    def connect(self):
        self.accepted = []
        self.service = peerq.connect(self.address, call_timeout=PATIENCE)
        self.addCleanup(self.service.close)
        self.sender = self.app(broker_url=self.address)

    def send(self, queue, number, until=None):
        name = f"{queue} {number}"
        step, failed = self.sender.tasks["step"], self.sender.tasks["note_failure"]
        first = step.s(name, "first", until).set(queue=queue).on_error(failed.si(name).set(queue=queue))
        last = step.s("last").set(queue=queue).on_error(failed.si(name).set(queue=queue))
        (first | last).delay()
        self.accepted.append(name)

    def send_all(self, numbers):
        for number, queue in itertools.product(numbers, WORKERS):
            self.send(queue, number)

    def start_workers(self):
        self.workers = [
            self.celery("worker", f"--pool={queue.partition('.')[0]}", "--concurrency=4", f"--queues={queue}",
                        "--without-mingle", broker_url=self.address, task_default_queue=queue, **settings)
            for queue, settings in WORKERS.items()]

    def check_ends(self, fault):
        def left():
            counts = [self.service.open_queue(queue).statistics() for queue in WORKERS]
            return sum(each.ready + each.in_flight + each.delayed for each in counts)

        while count := left():
            time.sleep(1)
            wait_until(lambda: left() < count, "progress")
        lines = collections.Counter(self.record())
        failed = [name for name in self.accepted if lines[f"failed {name}"]]
        lost = [name for name in self.accepted if not lines[f"last {name}"] and not lines[f"failed {name}"]]
        repeats = sum(max(lines[f"first {name}"] - 1, 0) for name in self.accepted)
        print(f"{fault}: {len(self.accepted)} chains, {len(lost)} lost, {len(failed)} ended by an errback, "
              f"{repeats} first steps repeated")
        self.assertEqual(lost, [])
        # On a busy machine, a step can really reach its limit before it ends.
        broken = [name for name in failed if lines[f"first {name}"] and not lines[f"last {name}"]]
        self.assertEqual(broken, [])

    def check_outage(self, seconds):
        """When the server dies, each worker has one step that is about to end, and a backlog."""
        server = self.serve()
        self.connect()
        self.start_workers()
        self.send_all(range(CHAINS // 2))
        for queue in WORKERS:
            self.wait_for_line(f"last {queue} {CHAINS // 2 - 1}")
            self.service.open_queue(queue).pause()
            self.send(queue, CHAINS // 2, until="outage")
        self.send_all(range(CHAINS // 2 + 1, CHAINS))
        for queue in WORKERS:
            self.service.open_queue(queue).resume()
        for queue in WORKERS:
            self.wait_for_line(f"began first {queue} {CHAINS // 2}")
        server.kill()
        self.write("outage")
        time.sleep(seconds)
        self.serve()
        self.check_ends(f"an outage of {seconds} s")

    def check_full_disk(self, numbers):
        """The workers get these chains when the disk is full."""
        for queue in WORKERS:
            self.service.open_queue(queue).pause()
        self.send_all(numbers)
        ballast = self.service.queue("ballast")
        fill(ballast)
        for queue in WORKERS:
            self.service.open_queue(queue).resume()
        ends_at = time.monotonic() + (70 if IS_LONG else 5)  # The long form outlasts a send's wait for room.
        while time.monotonic() < ends_at:
            fill(ballast)
            time.sleep(0.05)
        ballast.purge()
        self.check_ends("a full disk")


class Chains(ChainCase):
    def test_a_short_outage(self):
        self.check_outage(14 if IS_LONG else 6)

    def test_a_full_disk(self):
        size = 32 * 2**20 + CHAINS * len(WORKERS) * 16 * 2**10
        self.serve(wrapper=["unshare", "--map-root-user", "--mount", "sh", "-c", ON_SMALL_DISK, size])
        self.connect()
        self.send_all([0])
        self.start_workers()
        for queue in WORKERS:
            self.wait_for_line(f"last {queue} 0")
        # The disk gets room back now and then, so all sends of a worker can fit between two fills.
        for first in range(1, 5 * CHAINS, CHAINS):
            self.check_full_disk(range(first, first + CHAINS))
            if all("a task waits for room" in worker.output() for worker in self.workers):
                return
        self.fail("a worker has never waited for room")


class LongOutage(ChainCase):
    def test_a_minute(self):
        self.check_outage(60)


if __name__ == "__main__":
    unittest.main()
