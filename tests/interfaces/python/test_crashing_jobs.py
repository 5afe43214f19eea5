"""Jobs that kill their process, beside jobs that do not."""

import signal
import unittest

from support import Case


# Each job lasts long enough to share the crash, unless it runs alone.
PROGRAM = """
import asyncio, os, threading, time, peerq
service = peerq.open("data")
jobs = service.open_queue("jobs")

def handle(message):
    time.sleep(0.1 if message.text == "fatal" else 0.3)
    if message.text == "fatal":
        os.kill(os.getpid(), 9)

def loop():
    for message in jobs.consume():
        with message:
            handle(message)

def exit_when_done():
    while [job.status for job in jobs.list()] != ["parked"]:
        time.sleep(0.05)
    os._exit(0)

threading.Thread(target=exit_when_done).start()
"""


class CrashingJobs(Case):
    def check_neighbours(self, line):
        with self.open() as service:
            service.queue("jobs", visibility_timeout="500ms").send_batch(["fatal", "a", "b", "c"])
        for _ in range(10):
            self.python(PROGRAM + line).finish(-signal.SIGKILL)
        self.python(PROGRAM + line).finish()
        self.assertEqual([job.text for job in self.open().open_queue("jobs").list()], ["fatal"])

    def test_a_worker_parks_only_the_guilty_job(self):
        self.check_neighbours("jobs.work(handle, concurrency=4)")

    def test_an_asyncio_worker_parks_only_the_guilty_job(self):
        self.check_neighbours("asyncio.run(jobs.work_async(handle, concurrency=4))")

    def test_loops_on_several_threads_park_only_the_guilty_job(self):
        self.check_neighbours("for _ in range(3): threading.Thread(target=loop).start()\nloop()")


if __name__ == "__main__":
    unittest.main()
