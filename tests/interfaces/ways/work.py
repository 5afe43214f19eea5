"""The worker of cases.py that uses Queue.work. It is worker.py with other loops."""

import sys
import threading

import peerq
import worker


def consume_jobs(jobs: peerq.Queue) -> None:
    jobs.work(lambda job: worker.run_job(jobs, job), timeout="1h")


def stop_during_job(jobs: peerq.Queue) -> None:
    stop = threading.Event()

    def handle(job: peerq.Message) -> None:
        print(f"job {job.text}")
        sys.stdin.readline()
        stop.set()

    jobs.work(handle, stop=stop)


def run_stage(service: peerq.Service, jobs: peerq.Queue) -> None:
    stop = threading.Event()
    worker.call_after_input(stop.set)
    jobs.work(lambda job: worker.pass_on(service, job), stop=stop)


if __name__ == "__main__":
    worker.run_stage = run_stage
    worker.consume_jobs = consume_jobs
    worker.stop_during_job = stop_during_job
    worker.main(*sys.argv[1:])
