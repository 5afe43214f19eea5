"""Measures blocking sends of 1 KiB from several Python processes to one new directory.

Usage: python_senders.py SYSTEM DIRECTORY PROCESSES SECONDS
       python_senders.py SYSTEM --version

SYSTEM is peerq, huey or persist-queue. Each syncs every send to the disk before it returns.
"""

from __future__ import annotations

import importlib
import importlib.metadata
import multiprocessing
import multiprocessing.synchronize
import os
import sys
import time
from collections.abc import Callable
from typing import NamedTuple

import peerq

# SQLite's writers poll for the lock, and one may starve while the others run.
LOCK_TIMEOUT_SECONDS = 120
SYNCHRONOUS_FULL = 2


class Opened(NamedTuple):
    send: Callable[[bytes], object]
    size: Callable[[], int]


def open_peerq(directory: str) -> Opened:
    queue = peerq.open(directory).queue("bench")
    return Opened(queue.send, lambda: queue.statistics().ready)


def open_huey(directory: str) -> Opened:
    """Uses the storage directly, which spares huey the creation and pickling of a task."""
    huey, file = importlib.import_module("huey"), os.path.join(directory, "huey.db")
    storage = huey.SqliteHuey("bench", filename=file, fsync=True, timeout=LOCK_TIMEOUT_SECONDS).storage
    assert storage.conn.execute("PRAGMA synchronous").fetchone()[0] == SYNCHRONOUS_FULL
    return Opened(storage.enqueue, storage.queue_size)


def open_persist_queue(directory: str) -> Opened:
    queue = importlib.import_module("persistqueue").SQLiteAckQueue(directory, timeout=LOCK_TIMEOUT_SECONDS)
    assert queue._putter.execute("PRAGMA synchronous").fetchone()[0] == SYNCHRONOUS_FULL
    return Opened(queue.put, queue.qsize)


SYSTEMS = {"peerq": open_peerq, "huey": open_huey, "persist-queue": open_persist_queue}


def send_for(seconds: float, system: str, directory: str, opening: multiprocessing.synchronize.Lock,
             barrier: multiprocessing.synchronize.Barrier,
             reports: multiprocessing.SimpleQueue[tuple[int, float, float]]) -> None:
    """Reports the number of sends, and when they began and ended."""
    with opening:  # SQLite does not wait for the lock while it changes the journal mode.
        send = SYSTEMS[system](directory).send
    body = os.urandom(1024)
    barrier.wait()
    begin = now = time.monotonic()
    count = 0
    while now < begin + seconds:
        send(body)
        count += 1
        now = time.monotonic()
    reports.put((count, begin, now))
    barrier.wait()  # This process may host the others.


def measure(system: str, directory: str, count: int, seconds: float) -> float:
    context = multiprocessing.get_context("fork")
    reports = context.SimpleQueue()
    barrier = context.Barrier(count, timeout=seconds + LOCK_TIMEOUT_SECONDS)
    arguments = (seconds, system, directory, context.Lock(), barrier, reports)
    processes = [context.Process(target=send_for, args=arguments) for _ in range(count)]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    if any(process.exitcode != 0 for process in processes):
        sys.exit("a sender failed")
    counts, begins, ends = zip(*(reports.get() for _ in processes))
    if (size := SYSTEMS[system](directory).size()) != sum(counts):
        sys.exit(f"{sum(counts)} messages were sent, but the queue has {size}")
    return float(sum(counts) / (max(ends) - min(begins)))


def main() -> None:
    if len(sys.argv) == 3 and sys.argv[2] == "--version":
        print(importlib.metadata.version(sys.argv[1]), end="")
    elif len(sys.argv) == 5 and sys.argv[1] in SYSTEMS:
        print("rate", measure(sys.argv[1], sys.argv[2], int(sys.argv[3]), float(sys.argv[4])))
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main()
