"""The Python worker of cases.py, which describes its arguments."""

import asyncio
import contextlib
import logging
import os
import signal
import sys
import threading
import time
from collections.abc import Callable

import peerq


def run_job(jobs: peerq.Queue, job: peerq.Message) -> None:
    print(f"job {job.text}")
    if job.text == "bad":
        raise RuntimeError("broken")
    if job.text == "fatal":
        os.kill(os.getpid(), signal.SIGKILL)
    if job.text == "invalid":
        job.reject("broken")
    if job.text == "later":
        job.release_in("1h")
    if job.text == "long":
        while job.lease_left.total_seconds() > 0.25:
            time.sleep(0.02)
        job.release()
    if job.text == "early":
        job.nack(delay="1h", reason="broken")
    if job.text == "endless":
        jobs.cancel_running(job.id)
        while not job.stop_requested:
            time.sleep(0.1)


def consume_jobs(jobs: peerq.Queue) -> None:
    for job in jobs.consume():
        with contextlib.suppress(RuntimeError), job:
            run_job(jobs, job)


def stop_during_job(jobs: peerq.Queue) -> None:
    consumer = jobs.consume()
    for job in consumer:
        with job:
            print("job", job.text)
            sys.stdin.readline()
            consumer.stop()


def pass_on(service: peerq.Service, job: peerq.Message) -> None:
    print(f"job {job.text}")
    step = service.transaction(wait_for_room=True) if job.text == "patient" else service.transaction()
    try:
        with step:
            step.ack(job)
            for _ in range(2 if job.text == "twice" else 1):
                step.send(service.open_queue("next"), job.body)
    except peerq.Error:
        raise RuntimeError("broken") from None


def call_after_input(stop: Callable[[], None]) -> None:
    threading.Thread(target=lambda: sys.stdin.readline() and stop(), daemon=True).start()


def run_stage(service: peerq.Service, jobs: peerq.Queue) -> None:
    consumer = jobs.consume()
    call_after_input(consumer.stop)
    for job in consumer:
        with contextlib.suppress(RuntimeError), job:
            pass_on(service, job)


async def send_and_close(service: peerq.Service, jobs: peerq.Queue) -> None:
    async with service:
        sends = [asyncio.create_task(jobs.send_async("good")) for _ in range(2_000)]
        await asyncio.sleep(0)
        await asyncio.to_thread(service.close, timeout=60)  # The ways compete for the processor.
    results = await asyncio.gather(*sends, return_exceptions=True)
    print("sent", sum(isinstance(result, peerq.Sent) for result in results))


def publish_pages(service: peerq.Service) -> None:
    pages = service.topic("pages")
    pages.subscribe("jobs")
    for mode in ("keep_first", "keep_last"):
        pages.subscribe(mode, subjects=["edit."], deduplication_mode=mode)
    for event in ("edit.1", "edit.2", "view.3"):
        pages.publish(event, subject=event, deduplication_id="page")


def exit_as_peer(address: str) -> None:
    service = peerq.open_peer("data", address=address, peers=[address], insecure=True, tls_key="key",
                              tls_certificate="certificate", tls_authority="certificate")
    # A daemon thread keeps the interpreter from finalizing the service.
    threading.Thread(target=consume_jobs, args=[service.queue("jobs")], daemon=True).start()
    print("ready")
    sys.stdin.readline()
    sys.exit()


def main(command: str, role: str, target: str, max_disk_bytes: str) -> None:
    if command == "exit":
        exit_as_peer(target)
    if "PEERQ_TEST_QUIET" in os.environ:
        logging.getLogger("peerq").addHandler(logging.NullHandler())
    if role == "client":
        service = peerq.connect(target.split(","), insecure=True)
    else:
        service = peerq.open(target, max_disk_bytes=max_disk_bytes)
    with service:
        jobs = service.open_queue(os.environ.get("PEERQ_TEST_QUEUE", "jobs"))
        print("ready")
        if command == "send":
            asyncio.run(send_and_close(service, jobs))
        if command == "publish":
            publish_pages(service)
        if command == "idle":
            jobs.send("good")
        if command in ("consume", "idle"):
            consume_jobs(jobs)
        if command == "stage":
            run_stage(service, jobs)
        if command == "stop":
            stop_during_job(jobs)


if __name__ == "__main__":
    main(*sys.argv[1:])
