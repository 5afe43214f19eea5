"""Measures Celery on a broker, with one sending process and a prefork worker that has two children.

Usage: celery_tasks.py BROKER_URL send|end-to-end|idle-writes SECONDS
       celery_tasks.py --version

With send, the tasks go to a queue that the worker does not read. With end-to-end, the time runs until the
worker has run all of them. With idle-writes, ten workers wait on a directory, which one of them hosts.
They have remote control and no monitor. Their writes are scaled to an hour from ten minutes, or from two in a
quick run.
"""

from __future__ import annotations

import importlib
import importlib.metadata
import multiprocessing
import os
import sys
import time
import warnings
from pathlib import Path
from typing import Any

STALL_SECONDS = 120
IDLE_WORKERS = 10
SETTLING_SECONDS = 15
ARGUMENT = "x" * 100

importlib.import_module("peerq.celery")
context = multiprocessing.get_context("fork")
finished = context.Semaphore(0)


def report(argument: str) -> None:
    finished.release()


def wait_for_reports(count: int) -> None:
    for _ in range(count):
        if not finished.acquire(timeout=STALL_SECONDS):
            sys.exit("the worker has stalled")


def run_worker(app: Any, options: str) -> None:
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # The standard output is for figures.
    warnings.filterwarnings("ignore", "You're running the worker with superuser privileges")
    app.start(f"--quiet worker --without-gossip {options}".split())


def make_app(broker: str) -> Any:
    celery = importlib.import_module("celery")
    app = celery.Celery(broker=broker, task_acks_late=True, broker_connection_retry_on_startup=True)
    celery.signals.worker_ready.connect(lambda **_: finished.release(), weak=False)
    return app


def written_bytes(process: int | None) -> int:
    words = Path(f"/proc/{process}/io").read_text().split()
    return int(words[words.index("write_bytes:") + 1])


def measure_idle_writes(broker: str, seconds: float) -> float:
    """Returns megabytes an hour. Remote control and heartbeats are on, and there is no monitor."""
    app = make_app(broker)
    workers = []
    try:
        for number in range(IDLE_WORKERS):
            worker = context.Process(target=run_worker, args=[app, f"--pool=solo --hostname={number}@idle"])
            worker.start()
            workers.append(worker)
            wait_for_reports(1)
        time.sleep(SETTLING_SECONDS)
        before = sum(written_bytes(worker.pid) for worker in workers)
        if before == 0:
            sys.exit("this file system does not count written bytes")
        time.sleep(seconds)
        written = sum(written_bytes(worker.pid) for worker in workers) - before
        if len(app.control.ping(limit=IDLE_WORKERS, timeout=STALL_SECONDS)) != IDLE_WORKERS:
            sys.exit("an idle worker does not answer")
        return written / 1e6 * 3_600 / seconds
    finally:
        for worker in workers:
            worker.kill()
            worker.join()


def measure(broker: str, runs_tasks: bool, seconds: float) -> float:
    app = make_app(broker)
    task = app.task(report, name="report")
    options = "--concurrency=2 --without-mingle --without-heartbeat"
    worker = context.Process(target=run_worker, args=[app, options])
    worker.start()
    try:
        wait_for_reports(1)
        task.delay(ARGUMENT)
        wait_for_reports(1)
        queue = "celery" if runs_tasks else "unread"
        count = 0
        begin = time.monotonic()
        while time.monotonic() < begin + seconds:
            task.apply_async([ARGUMENT], queue=queue)
            count += 1
        if runs_tasks:
            wait_for_reports(count)
        rate = count / (time.monotonic() - begin)
        if not runs_tasks:
            with app.connection_for_write() as connection:
                if (stored := connection.default_channel.queue_purge(queue)) != count:
                    sys.exit(f"{count} tasks were sent, but the queue had {stored}")
        return rate
    finally:
        time.sleep(1)  # A pool that is stopped before it has seen its last task start takes 30 s to exit.
        worker.terminate()
        worker.join()


def main() -> None:
    if sys.argv[1:] == ["--version"]:
        version = importlib.metadata.version
        print(f"Celery {version('celery')}, redis-py {version('redis')}", end="")
    elif len(sys.argv) == 4 and sys.argv[2] in ("send", "end-to-end"):
        print("rate", measure(sys.argv[1], sys.argv[2] == "end-to-end", float(sys.argv[3])))
    elif len(sys.argv) == 4 and sys.argv[2] == "idle-writes":
        print("megabytes_an_hour", measure_idle_writes(sys.argv[1], float(sys.argv[3])))
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main()
