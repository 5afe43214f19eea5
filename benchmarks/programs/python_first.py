"""Measures one Python process on peerq or on a sqlite3 table. Both sync before a call returns.

Usage: python_first.py peerq|sqlite3 WORKLOAD DIRECTORY BODY_BYTES SECONDS
       python_first.py --version

  send              blocking sends
  threads-send      the same on 8 threads
  idle-queues-send  the same on one thread, beside 1,000 empty queues or tables
  consume           leases and deletes the messages of a backlog, one at a time
  work              runs a handler on a backlog: Queue.work, or transactions that delete and lease 128 rows
  work-singly       the same with prefetch=0, or with one row in a transaction
  work-fields       Queue.work with a handler that also reads the id and the attributes (only peerq)
  work-threads      Queue.work with concurrency=4 (only peerq)
  work-batches      Queue.work_batches with 128 jobs (only peerq)
  list              lists a backlog repeatedly, and reads the bodies (only peerq)
  drain             leases, reads and deletes the backlog of a reopened queue, in batches of 256
  script            new interpreters that import, open, send once and exit
  first-script      the same, each on a new directory or database

The threads share one sqlite3 connection under a lock. With a connection each, they would sleep in SQLite's
busy handler, and reload their page caches after each other's commits.
"""

from __future__ import annotations

import functools
import itertools
import os
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import peerq

SCHEMA = """
    PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA secure_delete = OFF;
    CREATE TABLE IF NOT EXISTS messages (id INTEGER PRIMARY KEY, visible_at REAL, body BLOB);
    CREATE INDEX IF NOT EXISTS by_time ON messages (visible_at);"""
INSERT = "INSERT INTO messages (visible_at, body) VALUES (0, ?)"
LEASE = """
    UPDATE messages SET visible_at = :now + 30
    WHERE id = (SELECT id FROM messages WHERE visible_at <= :now ORDER BY visible_at LIMIT 1)
    RETURNING id, body"""
LEASE_BATCH = """
    UPDATE messages SET visible_at = :now + 30
    WHERE id IN (SELECT id FROM messages WHERE visible_at <= :now ORDER BY visible_at LIMIT :count)
    RETURNING id, body"""
DRAIN_BATCH = 256
DRAIN_BATCHES_PER_SECOND = 200
BACKLOG_BATCH = 100
WORK_BATCH = 128
LISTED_BATCHES = 50
THREADS = 8
IDLE_QUEUES = 1_000


def sum_on_threads(count: Callable[[], int]) -> int:
    with ThreadPoolExecutor(THREADS) as pool:
        running = [pool.submit(count) for _ in range(THREADS)]
        return sum(each.result() for each in running)


class PeerqQueue:
    SCRIPT = """
import peerq, sys
with peerq.open(sys.argv[1]) as service:
    service.queue("bench").send(bytes(int(sys.argv[2])))"""

    def __init__(self, path: str) -> None:
        self.service = peerq.open(path)
        self.queue = self.service.queue("bench")
        self.close = self.service.close

    def add_queue(self, name: str) -> None:
        self.service.queue(name)

    def send(self, body: bytes) -> None:
        self.queue.send(body)

    def send_batch(self, bodies: list[bytes]) -> None:
        self.queue.send_batch(bodies)

    def consume(self) -> int:
        """Empties the queue, and returns the bytes of its bodies."""
        total = 0
        for message in self.queue.consume(idle_timeout=0):
            with message:
                total += len(message.body)
        return total

    def work(self, singly: bool, concurrency: int = 1) -> int:
        """Like `consume`, with a handler."""
        sizes: list[int] = []
        self.queue.work(lambda message: sizes.append(len(message.body)), idle_timeout=0,
                        prefetch=0 if singly else None, concurrency=concurrency)
        return sum(sizes)

    def work_with_fields(self) -> int:
        sizes: list[int] = []

        def handle(message: peerq.Message) -> None:
            if message.id and not message.attributes:
                sizes.append(len(message.body))

        self.queue.work(handle, idle_timeout=0)
        return sum(sizes)

    def work_batches(self) -> int:
        sizes: list[int] = []

        def handle(batch: list[peerq.Message]) -> bool:
            sizes.append(sum(len(message.body) for message in batch))
            return True

        self.queue.work_batches(handle, batch_size=WORK_BATCH, idle_timeout=0)
        return sum(sizes)

    def drain(self) -> int:
        """Like `consume`, in batches."""
        total = 0
        while batch := self.queue.receive_batch(DRAIN_BATCH):
            total += sum(len(message.body) for message in batch)
            batch.ack()
        return total

    def purge(self) -> int:
        return self.queue.purge()


class SqliteQueue:
    SCRIPT = f"""
import sqlite3, sys
database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.executescript({SCHEMA!r})
database.execute({INSERT!r}, (bytes(int(sys.argv[2])),))
database.close()"""

    def __init__(self, path: str) -> None:
        self.database = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        self.database.executescript(SCHEMA)
        self.close = self.database.close
        self.lock = threading.Lock()

    def add_queue(self, name: str) -> None:
        self.database.execute(f"CREATE TABLE IF NOT EXISTS {name} AS SELECT * FROM messages WHERE 0")

    def send(self, body: bytes) -> None:
        with self.lock:
            self.database.execute(INSERT, (body,))

    def send_batch(self, bodies: list[bytes]) -> None:
        self.database.execute("BEGIN")
        self.database.executemany(INSERT, zip(bodies))
        self.database.execute("COMMIT")

    def consume(self) -> int:
        total = 0
        while rows := self.database.execute(LEASE, {"now": time.time()}).fetchall():
            number, body = rows[0]
            total += len(body)
            self.database.execute("DELETE FROM messages WHERE id = ?", (number,))
        return total

    def work(self, singly: bool) -> int:
        total = 0
        rows: list[tuple[int, bytes]] = []
        while True:
            self.database.execute("BEGIN")
            self.database.executemany("DELETE FROM messages WHERE id = ?", [row[:1] for row in rows])
            terms = {"now": time.time(), "count": 1 if singly else WORK_BATCH}
            rows = self.database.execute(LEASE_BATCH, terms).fetchall()
            self.database.execute("COMMIT")
            if not rows:
                return total
            total += sum(len(body) for _, body in rows)

    def drain(self) -> int:
        total = 0
        while rows := self.database.execute(LEASE_BATCH, dict(now=time.time(), count=DRAIN_BATCH)).fetchall():
            total += sum(len(body) for _, body in rows)
            self.database.execute("BEGIN")
            self.database.executemany("DELETE FROM messages WHERE id = ?", [row[:1] for row in rows])
            self.database.execute("COMMIT")
        return total

    def purge(self) -> int:
        return self.database.execute("DELETE FROM messages").rowcount


SYSTEMS: dict[str, type[PeerqQueue] | type[SqliteQueue]] = {"peerq": PeerqQueue, "sqlite3": SqliteQueue}


def repeat(step: Callable[[], object], seconds: float) -> tuple[int, float]:
    """Returns the number of steps and their rate."""
    begin = now = time.monotonic()
    count = 0
    while now < begin + seconds:
        step()
        count += 1
        now = time.monotonic()
    return count, count / (now - begin)


def purge_and_close(queue: PeerqQueue | SqliteQueue, expected: int) -> None:
    found = queue.purge()
    queue.close()
    if found != expected:
        sys.exit(f"the queue held {found} messages instead of {expected}")


def measure_sends(system: str, path: str, body: bytes, seconds: float, idle_queues: int = 0) -> float:
    queue = SYSTEMS[system](path)
    for number in range(idle_queues):
        queue.add_queue(f"idle_{number}")
    count, rate = repeat(lambda: queue.send(body), seconds)
    purge_and_close(queue, count)
    return rate


def measure_threaded_sends(system: str, path: str, body: bytes, seconds: float) -> float:
    queue = SYSTEMS[system](path)
    begin = time.monotonic()
    count = sum_on_threads(lambda: repeat(lambda: queue.send(body), seconds)[0])
    rate = count / (time.monotonic() - begin)
    purge_and_close(queue, count)
    return rate


def measure_consumer(empty: Callable[[Any], int], system: str, path: str, body: bytes,
                     seconds: float) -> float:
    """Repeats with a larger backlog until one has lasted at least half of `seconds`."""
    batches = 1
    while True:
        queue = SYSTEMS[system](path)
        for _ in range(batches):
            queue.send_batch([body] * BACKLOG_BATCH)
        rate = time_emptying(queue, functools.partial(empty, queue), batches * BACKLOG_BATCH, body)
        wanted = int(rate * seconds / BACKLOG_BATCH)
        if 2 * batches >= wanted:
            return rate
        batches = wanted


def time_emptying(queue: PeerqQueue | SqliteQueue, empty: Callable[[], int], count: int,
                  body: bytes) -> float:
    """Returns the rate at which `empty` removes the queue's `count` messages, and closes the queue."""
    begin = time.monotonic()
    total = empty()
    rate = count / (time.monotonic() - begin)
    if total != count * len(body):
        sys.exit("messages were lost or duplicated")
    purge_and_close(queue, 0)
    return rate


def measure_drain(system: str, path: str, body: bytes, seconds: float) -> float:
    queue = SYSTEMS[system](path)
    batches = max(1, int(seconds * DRAIN_BATCHES_PER_SECOND))
    for _ in range(batches):
        queue.send_batch([body] * DRAIN_BATCH)
    queue.close()
    queue = SYSTEMS[system](path)
    return time_emptying(queue, queue.drain, batches * DRAIN_BATCH, body)


def measure_listing(system: str, path: str, body: bytes, seconds: float) -> float:
    queue = PeerqQueue(path)
    for _ in range(LISTED_BATCHES):
        queue.send_batch([body] * BACKLOG_BATCH)
    count = LISTED_BATCHES * BACKLOG_BATCH

    def list_all() -> None:
        if sum(len(message.body or b"") for message in queue.queue.list()) != count * len(body):
            sys.exit("the listing lacks messages")

    _, rate = repeat(list_all, seconds)
    purge_and_close(queue, count)
    return rate * count


def run_script(system: str, path: str, body: bytes) -> None:
    subprocess.run([sys.executable, "-c", SYSTEMS[system].SCRIPT, path, str(len(body))], check=True)


def measure_scripts(system: str, path: str, body: bytes, seconds: float) -> float:
    count, rate = repeat(lambda: run_script(system, path, body), seconds)
    purge_and_close(SYSTEMS[system](path), count)
    return rate


def measure_first_scripts(system: str, path: str, body: bytes, seconds: float) -> float:
    with tempfile.TemporaryDirectory(dir=os.path.dirname(path)) as parent:
        numbers = itertools.count()
        count, rate = repeat(lambda: run_script(system, f"{parent}/{next(numbers)}", body), seconds)
        for number in range(count):
            purge_and_close(SYSTEMS[system](f"{parent}/{number}"), 1)
    return rate


WORKLOADS: dict[str, Callable[[str, str, bytes, float], float]] = {
    "send": measure_sends,
    "threads-send": measure_threaded_sends,
    "idle-queues-send": functools.partial(measure_sends, idle_queues=IDLE_QUEUES),
    "consume": functools.partial(measure_consumer, lambda queue: queue.consume()),
    "work": functools.partial(measure_consumer, lambda queue: queue.work(singly=False)),
    "work-singly": functools.partial(measure_consumer, lambda queue: queue.work(singly=True)),
    "work-fields": functools.partial(measure_consumer, PeerqQueue.work_with_fields),
    "work-threads": functools.partial(measure_consumer, lambda queue: queue.work(False, concurrency=4)),
    "work-batches": functools.partial(measure_consumer, PeerqQueue.work_batches),
    "list": measure_listing,
    "drain": measure_drain,
    "script": measure_scripts,
    "first-script": measure_first_scripts,
}


def main() -> None:
    if sys.argv[1:] == ["--version"]:
        print(sqlite3.sqlite_version, end="")
        return
    if len(sys.argv) != 6 or sys.argv[1] not in SYSTEMS or sys.argv[2] not in WORKLOADS:
        sys.exit(__doc__)
    system, workload, directory, body_bytes, seconds = sys.argv[1:]
    # The scripts load compiled modules, as from an installed package. The warm-up round writes them.
    os.environ["PYTHONPYCACHEPREFIX"] = os.path.join(directory, "bytecode")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    path = os.path.join(directory, system)
    print("rate", WORKLOADS[workload](system, path, os.urandom(int(body_bytes)), float(seconds)))


if __name__ == "__main__":
    main()
