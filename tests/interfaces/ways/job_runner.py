"""The Python workers of jobs.py, which describes their arguments and the steps of a job.

The first argument is `work` or `work_async`. The children of a supervisor import `run_job`.
"""

import asyncio
import contextlib
import functools
import os
import signal
import sys
import threading
import time

import peerq

service = peerq.open("data")
jobs = service.open_queue("jobs")
following = service.open_queue("next")
# An event loop holds its tasks only weakly.
sends = []


def report(event, name, job):
    os.write(1, f"{event} {os.getpid()} {name} {job.receive_count}\n".encode())


async def post(body):
    """Returns when the send has begun."""
    sends.append(asyncio.create_task(following.send_async(body)))
    await asyncio.sleep(0)


@functools.cache
def background_loop():
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


def moving(job, name, copies):
    transaction = service.transaction()
    transaction.ack(job)
    for _ in range(copies):
        transaction.send(following, name)
    return transaction


def passing(returned, name, copies):
    returned = returned or peerq.done_and()
    for _ in range(copies):
        returned.send(following, name)
    return returned


def steps_of(job):
    """Reports the start, and yields the job's name with each step. Closing it reports the end."""
    name, *steps = job.text.split()
    report("start", name, job)
    try:
        for step in steps:
            verb, _, value = step.partition("=")
            if verb == "crash":
                os.kill(os.getpid(), signal.SIGKILL)
            if verb == "throw":
                raise RuntimeError("own words")
            yield name, verb, value
    finally:
        report("end", name, job)


def run_job(job, returned=None):
    """`returned` has the sends of the earlier jobs of its batch."""
    with contextlib.closing(steps_of(job)) as steps:
        for name, verb, value in steps:
            if verb == "sleep":
                time.sleep(int(value) / 1000)
            while verb == "wait" and not os.path.exists(value):
                time.sleep(0.02)
            if verb == "erase":
                job.ack()
            if verb == "post":
                asyncio.run_coroutine_threadsafe(post(name + " " * int(value)), background_loop()).result()
            if verb == "pass":
                returned = passing(returned, name, int(value))
            if verb == "move":
                with contextlib.suppress(peerq.Error):
                    moving(job, name, int(value)).commit()
                    return returned
            if verb == "fail":
                return RuntimeError("own words")
    return returned


async def run_job_async(job, returned=None):
    with contextlib.closing(steps_of(job)) as steps:
        for name, verb, value in steps:
            if verb == "sleep":
                await asyncio.sleep(int(value) / 1000)
            while verb == "wait" and not os.path.exists(value):
                await asyncio.sleep(0.02)
            if verb == "erase":
                await job.ack_async()
            if verb == "post":
                await post(name + " " * int(value))
            if verb == "pass":
                returned = passing(returned, name, int(value))
            if verb == "move":
                with contextlib.suppress(peerq.Error):
                    await moving(job, name, int(value)).commit_async()
                    return returned
            if verb == "fail":
                return RuntimeError("own words")
    return returned


def run_batch(batch):
    os.write(1, f"batch of {len(batch)}\n".encode())
    result = None
    for job in batch:
        if isinstance(result := run_job(job, result), Exception):
            break
    return result or True


async def run_batch_async(batch):
    os.write(1, f"batch of {len(batch)}\n".encode())
    result = None
    for job in batch:
        if isinstance(result := await run_job_async(job, result), Exception):
            break
    return result or True


async def work_async(options):
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    if "batch_size" in options:
        await jobs.work_batches_async(run_batch_async, stop=stop, **options)
    else:
        await jobs.work_async(run_job_async, stop=stop, **options)
    os._exit(0)


def main(method, concurrency, *flags):
    options = {"concurrency": int(concurrency)}
    if "--no-isolate-last-attempts" in flags:
        options["isolate_last_attempts"] = False
    if "--prefetch=50" in flags:
        options["prefetch"] = 50
    if "--batches" in flags:
        options["batch_size"] = 10
    if method == "work_async":
        asyncio.run(work_async(options))
    elif "batch_size" in options:
        jobs.work_batches(run_batch, **options)
    else:
        jobs.work(run_job, **options)  # After its stop, it lets SIGTERM end the process.


if __name__ == "__main__":
    main(*sys.argv[1:])
