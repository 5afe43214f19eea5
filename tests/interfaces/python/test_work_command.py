"""python -m peerq work."""

import os
import re
import signal
import unittest

from support import IS_LONG, PATIENCE, TOOL, JobsCase, bodies_in, free_addresses, wait_until
from rig import state_of

import peerq

TASKS = """
import asyncio, concurrent.futures, ctypes, itertools, os, sys, time, peerq

if os.path.exists("broken"):
    raise RuntimeError("half deployed")

def say(text):
    os.write(1, f"{text}\\n".encode())

def wait(message):
    while not os.path.exists("finish"):
        time.sleep(0.02)

def hold_gil(message):
    ctypes.PyDLL(None).system(b"echo program in $$; exec sleep 600")

def block(message):
    with message:
        raise ValueError("in a block")

def crash_in_company(message):
    while not os.path.exists("crash"):
        time.sleep(0.02)
    os._exit(1)

def nap(message):
    say("nap began")
    time.sleep(0.2)
    say("nap ended")

def crash_slowly(message):
    say(f"attempt {message.receive_count} began")
    time.sleep(0.5)
    say(f"attempt {message.receive_count} ended")
    os._exit(1)

def describe(message):
    names = [name for name in dir(peerq.Message) if isinstance(getattr(peerq.Message, name), property)]
    message.done(repr({name: getattr(message, name) for name in names}))

def ack_early(message, numbers=itertools.count(1)):
    message.ack()
    if next(numbers) % 10 == 0:  # Only a loop that has been quick receives ahead.
        time.sleep(0.2)
    say(f"acked lease {message.attempt}")

def host(message):
    global service
    service = peerq.open("data")

JOBS = {"wait": wait, "hold_gil": hold_gil, "block": block, "poison": crash_in_company, "host": host,
        "good": id, "crash": lambda _: os._exit(0), "exit": lambda _: sys.exit(),
        "reject": lambda message: message.reject(message.attributes["why"]),
        "false": lambda _: False, "future": lambda _: concurrent.futures.ThreadPoolExecutor().submit(int, ""),
        "ack": ack_early, "describe": describe, "wrong": lambda message: message.nack(delay=-1),
        "error": lambda _: OSError("returned"),
        "futures": lambda _: [concurrent.futures.ThreadPoolExecutor().submit(float, text) for text in "1x"],
        "nap": nap, "slow crash": crash_slowly}

def run(message):
    assert message.lease_left
    say(f"{message.text} in {os.getpid()}")
    return JOBS[message.text](message)

async def run_async(message):
    try:
        await message.extend_async("1h")
        await asyncio.Event().wait()
    finally:
        say(f"cleaned up, {message.stop_requested}")
"""

# The command, without its growing pause before each new child.
IMPATIENT = """
import runpy, peerq._worker.supervisor
peerq._worker.supervisor._RESTART_SECONDS_MAX = 0.1
runpy.run_module("peerq", run_name="__main__")
"""

STEPS = """
import peerq

service = peerq.open("data")
following = service.queue("following")

def run(message):
    with service.transaction() as transaction:
        with message:
            if message.text == "request":
                transaction.done(message, "answer")
            else:
                transaction.ack(message)
            transaction.send(following, message.body)
        assert message.text != "abort", "before the commit"
    assert not message.stop_requested
"""

STAGE = """
import peerq

service = peerq.open("data")
following = service.open_queue("following")

def run(message):
    print("passing on", message.text, flush=True)
    transaction = service.transaction()
    transaction.ack(message)
    transaction.send(following, message.body)
    transaction.commit(timeout="1h", wait_for_room=message.text == "patient")
"""

WRAPPING_STAGE = """
import peerq

service = peerq.open("data")
following = service.open_queue("following")

def run(message):
    if message.text not in ("chained", "reworded"):
        raise peerq.QueueFull(message.text)
    try:
        with service.transaction() as transaction:
            transaction.send(following, message.body)
    except peerq.QueueFull as error:
        print("wrapping", message.text, flush=True)
        if message.text == "reworded":
            raise RuntimeError("the stage failed") from None
        raise RuntimeError("the stage failed") from error
"""

CANCELLATIONS = """
import asyncio, contextlib, peerq

service = peerq.open("data")

async def run(message):
    transaction = service.transaction()
    transaction.ack(message)
    if message.text == "commit":
        transaction.commit()
    else:
        service.open_queue("jobs").cancel_running(message)
    with contextlib.suppress(peerq.MessageNotFound):
        message.extend("1h")  # The supervisor now knows that the message is gone.
    try:
        await asyncio.sleep({"commit": 1.5, "poll": 0, "endless": 3_600}[message.text])
    finally:
        print(f"{message.text}: {message.stop_requested}")
"""


def is_running(pid):
    return state_of(str(pid)) not in "ZX"


class Command(JobsCase):
    options = {"max_receives": 1}

    def setUp(self):
        super().setUp()
        self.write("tasks.py", TASKS)

    def work_with(self, code, *options):
        self.write("other.py", code)
        return self.work(*options, handler="other:run")

    def work(self, *options, target="data", queue="jobs", handler="tasks:run"):
        return self.module("peerq", "work", target, queue, handler, *options)

    def pid_of(self, worker, job):
        worker.wait_for(f"{job} in ")
        return int(re.findall(rf"{job} in (\d+)", worker.output())[-1])

    def reason(self, worker, sent):
        worker.wait_for(f"job {sent.id} is parked")
        return self.jobs.get(sent.id).last_error

    def wait_for_deleted(self, count):
        wait_until(lambda: self.jobs.statistics().deleted == count, f"{count} finished jobs")

    def test_each_failure_counts_with_its_reason_and_work_goes_on(self):
        reasons = {"unknown": "KeyError", "crash": "process exited with status 0", "exit": "SystemExit",
                   "reject": "no customer", "block": "in a block", "wrong": "InvalidArgument: delay",
                   "false": "the handler returned False", "future": "ValueError",
                   "error": "OSError: returned", "futures": "ValueError: could not convert"}
        sent = self.jobs.send_batch([*reasons, "good"], attributes={"why": "no customer"})
        worker = self.work()
        for each, expected in zip(sent, reasons.values()):
            self.assertIn(expected, self.reason(worker, each))
        self.wait_for_deleted(1)
        self.assertIn("JOBS[message.text](message)", worker.output())
        self.service.delete_queue("jobs")
        self.assertRegex(worker.finish(1), "peerq: .*deleted")
        self.assertEqual(worker.output().count("failed on attempt"), len(reasons.keys() - {"reject"}))

    def check_transactions(self, worker):
        aborted, _ = self.jobs.send_batch(["abort", "commit"])
        self.assertEqual(self.jobs.request("request", timeout=PATIENCE).text, "answer")
        self.assertIn("before the commit", self.reason(worker, aborted))
        self.assertEqual(bodies_in(self.service.queue("following")), ["commit", "request"])

    def test_a_handler_acks_and_sends_in_one_transaction_whoever_is_the_host(self):
        worker = self.work_with(STEPS)
        self.check_transactions(worker)
        self.service.close()
        self.wait_for_host(worker.pid)
        self.service = self.open()
        self.jobs = self.service.queue("jobs")
        self.check_transactions(worker)
        self.assertNotIn("was not settled", worker.output())
        self.assertEqual(worker.output().count("failed on attempt"), 2)

    def test_a_full_queue_costs_no_attempt_and_does_not_delay_a_stop(self):
        self.service.queue("following", max_messages=0, overflow="block")
        self.jobs.send_batch(["patient", "hasty"])
        worker = self.work_with(STAGE, "--concurrency", "2", "--grace", "1h")
        worker.wait_for("patient")
        worker.wait_for("has returned 8 times without using an attempt")
        worker.terminate()
        self.assertEqual([job.receive_count for job in self.jobs.list()], [0, 0])
        self.assertEqual(worker.output().count("patient"), 1)
        self.assertNotIn("failed on attempt", worker.output())

    def test_only_the_full_queue_that_a_job_has_met_itself_costs_no_attempt(self):
        following = self.service.queue("following", max_messages=0, overflow="block")
        with self.assertRaises(peerq.QueueFull) as full, self.service.transaction() as transaction:
            transaction.send(following, "job")
        sent = self.jobs.send_batch([str(full.exception), "chained", "reworded"])
        worker = self.work_with(WRAPPING_STAGE, "--concurrency", "3")
        for text in ("wrapping chained", "wrapping reworded", "failed on attempt"):
            worker.wait_for(text)
        worker.terminate()
        counts = {job.id: job.receive_count for job in self.jobs.list()}
        self.assertEqual([counts.get(job.id) == 0 for job in sent], [False, True, True])

    def test_a_job_that_crashes_its_process_costs_its_neighbours_no_attempt(self):
        poison, *_ = self.jobs.send_batch(["poison", "wait", "wait"])
        worker = self.work("--concurrency", "3")
        worker.wait_for("wait in", times=2)
        self.write("crash")
        worker.wait_for("is working", times=2)
        self.write("finish")
        self.assertIn("exited with status 1", self.reason(worker, poison))
        wait_until(lambda: all(job.status == "parked" for job in self.jobs.list()), "the end of all jobs")
        self.assertEqual([job.text for job in self.jobs.list()], ["poison"])

    def test_a_job_that_keeps_crashing_is_a_suspect_and_is_given_up_after_ten_crashes(self):
        jobs = self.service.queue("endless", visibility_timeout="1h", retry_base=0.01, retry_cap=0.01,
                                  dead_letter_queue="dead")
        jobs.send("crash")
        worker = self.python(IMPATIENT, "work", "data", "endless", "tasks:run", "--concurrency", "2")
        dead = self.service.open_queue("dead")
        wait_until(lambda: dead.statistics().ready or worker.output().count("crash in") > 10, "the end")
        self.assertEqual(worker.output().count("crash in"), 10)
        # The dead child's other slot may be given the job just as it stops, and then returns it uncounted.
        warnings = [set(re.findall(r"starting attempt (\d+) .* (\d+) leases in a row", before_run))
                    for before_run in worker.output().split("crash in")]
        expected = [{(str(crashes + 1), str(crashes))} for crashes in range(3, 10)]
        self.assertEqual(warnings, [set()] * 3 + expected + [set()])
        self.assertIn("10 leases in a row have expired", dead.receive().last_error)

    def test_after_three_crashes_a_job_runs_alone_among_all_children(self):
        jobs = self.service.queue("crowded", visibility_timeout="1h", retry_base=0.01, retry_cap=0.01)
        jobs.send("slow crash", priority=9)
        jobs.send_batch(["nap"] * 900)
        worker = self.python(IMPATIENT, "work", "data", "crowded", "tasks:run", "--processes", "3")
        worker.wait_for("attempt 5 ended")
        wait_until(lambda: "nap ended" in worker.output().partition("attempt 5 ended")[2], "a later job")
        events = re.findall(r"^(?:nap|attempt \d+) (?:began|ended)$", worker.output(), re.M)

        def beside(attempt):
            began, ended = (events.index(f"attempt {attempt} {each}") for each in ("began", "ended"))
            return events[began + 1:ended]

        self.assertTrue(beside(1) + beside(2) + beside(3))
        self.assertEqual((beside(4), beside(5)), ([], []))

    def test_a_crashed_job_backs_off_but_not_beyond_a_lease(self):
        jobs = self.service.queue("slow", visibility_timeout="1h", retry_base="10m", retry_jitter=0)
        sent = jobs.send("crash")
        self.work(queue="slow").wait_for("is working", times=2)
        self.assertAlmostEqual(jobs.get(sent.id).lease_left.total_seconds(), 600, delta=PATIENCE)
        self.service.queue("short", visibility_timeout="1s", retry_base="10m").send("crash")
        self.work(queue="short").wait_for("crash in", times=2)

    def test_it_waits_for_its_queue_and_can_be_stopped_meanwhile(self):
        stopped, patient = self.work(queue="later"), self.work(queue="later")
        for worker in (stopped, patient):
            worker.wait_for("waiting for queue later")
        stopped.terminate()
        self.service.queue("later", type="fifo").send("good", group_id="ann")
        patient.wait_for("good in")

    def test_a_job_that_acks_early_gets_no_message_ahead(self):
        self.service.queue("early").send_batch(["ack"] * 35)
        worker = self.work("--prefetch", "0", queue="early")
        worker.wait_for("acked lease", times=35)
        self.assertEqual(worker.output().count("acked lease 1"), 35)

    def test_an_overdue_job_that_holds_the_gil_is_killed_and_an_unstarted_one_loses_nothing(self):
        stuck = self.jobs.send("hold_gil")
        worker = self.work("--timeout", "5", "--concurrency", "2")
        program = self.pid_of(worker, "program")
        self.jobs.send("good")
        self.assertIn("exceeded its timeout of 5s", self.reason(worker, stuck))
        self.assertFalse(is_running(self.pid_of(worker, "hold_gil")))
        wait_until(lambda: not is_running(program), "the end of the job's program")
        self.wait_for_deleted(1)

    def test_a_child_can_read_every_property_and_answer_a_request(self):
        self.work()
        self.assertIn("'priority': 7", self.jobs.request("describe", priority=7, timeout=PATIENCE).text)

    def test_an_overdue_task_is_cancelled(self):
        sent = self.jobs.send("endless")
        worker = self.work("--timeout", "2s", handler="tasks.py:run_async")
        self.assertIn("exceeded its timeout", self.reason(worker, sent))
        self.assertIn("cleaned up, True", worker.output())

    def test_a_cancelled_job_stops_without_a_failure_but_one_that_has_committed_goes_on(self):
        self.jobs.send_batch(["commit", "poll", "endless"])
        worker = self.work_with(CANCELLATIONS)
        worker.wait_for("was cancelled", times=2)
        self.assertRegex(worker.output(), "(?s)commit: False.*poll: True.*endless: True")
        self.assertNotRegex(worker.output(), "WARNING|ERROR")

    def test_sigterm_to_every_process_lets_the_jobs_finish(self):
        self.jobs.send_batch(["wait"] * 6)
        worker = self.work("--processes", "2", "--concurrency", "2", "--grace", "1h")
        worker.wait_for("wait in", times=4)
        children = set(map(int, re.findall(r"wait in (\d+)", worker.output())))
        self.assertEqual(len(children), 2)
        self.assertEqual(self.jobs.statistics().in_flight, 4)
        for pid in (worker.pid, *children):
            os.kill(pid, signal.SIGTERM)
        worker.wait_for("stopping")
        self.write("finish")
        worker.finish()
        self.wait_for_deleted(4)
        self.assertEqual(self.jobs.statistics().ready, 2)
        self.assertFalse(any(map(is_running, children)))

    def test_a_second_ctrl_c_kills_the_job_and_then_releases_it(self):
        self.jobs.send("wait")
        worker = self.work("--grace", "1h")
        child = self.pid_of(worker, "wait")
        os.killpg(worker.pid, signal.SIGINT)
        worker.wait_for("stopping")
        os.killpg(worker.pid, signal.SIGINT)
        self.assertEqual(self.jobs.receive(wait=PATIENCE).receive_count, 1)
        self.assertFalse(is_running(child))
        self.assertNotIn("Traceback", worker.finish(130))

    def test_the_supervisor_takes_over_as_the_host_and_its_child_dies_with_it(self):
        self.jobs.send_batch(["host", "wait"])
        worker = self.work()
        child = self.pid_of(worker, "wait")
        worker.freeze()  # This gives the child every chance to get the lock first.
        self.service.close()
        worker.thaw()
        self.wait_for_host(worker.pid)
        worker.signal(signal.SIGKILL)
        wait_until(lambda: not is_running(child), "the end of the child")

    def test_children_that_keep_dying_back_off_and_recover(self):
        worker = self.work()
        worker.wait_for("is working")
        self.write("broken")
        self.jobs.send_batch(["crash", "good"])
        worker.wait_for("starting a new process in 0.4s")
        self.assertIn("half deployed", worker.output())
        (self.directory / "broken").unlink()
        self.wait_for_deleted(1)

    def test_kills_of_children_lose_no_job(self):
        self.service.queue("jobs", max_receives=1_000, retry_base=0.1)
        kills = 200 if IS_LONG else 2
        worker = self.work("--concurrency", "4")
        for done in range(kills):
            self.jobs.send_batch(["good"] * 50)
            worker.wait_for("is working", times=done + 1)
            child = re.findall(r"process (\d+) is working", worker.output())[-1]
            worker.wait_for(f"good in {child}\n", times=5)
            os.kill(int(child), signal.SIGKILL)
        self.wait_for_deleted(kills * 50)

    def test_it_works_for_a_server(self):
        (address,) = free_addresses(1)
        self.start(TOOL, "serve", "--dir", "data", "--insecure", "--listen", address).wait_for("listening on")
        self.jobs.send("good")
        self.work("--option", "insecure=true", target=address)
        self.wait_for_deleted(1)

    def test_it_logs_in_with_a_password_file_and_needs_only_the_right_to_receive(self):
        self.service.close()
        self.serve()
        self.jobs = self.open().queue("jobs")
        for name in ("right", "wrong"):
            self.write(name, f"\ufeffthe {name} password\r\n")
        self.tool("--server", self.address, "user", "add", "ann", "--new-password-file", "right")
        self.tool("--server", self.address, "user", "grant", "ann", "jobs", "receive")

        def log_in(file):
            return self.work("--option", "user=ann", "--password-file", file, target=self.address)

        self.assertRegex(log_in("wrong").finish(1), r"\Apeerq: .*password.*\n\Z")
        self.assertRegex(log_in("absent").finish(1), r"\Apeerq: .*'absent'\n\Z")
        self.jobs.send_batch(["unknown", "good"])
        log_in("right").wait_for("cannot be looked up")
        self.wait_for_deleted(1)

    def test_a_mistake_gives_one_line(self):
        self.jobs.send("good")
        for worker, text in [(self.work("--processes", "2", handler="absent:run"), "No module named"),
                             (self.work(handler="tasks:absent"), "no attribute 'absent'"),
                             (self.work(queue="no name"), "name")]:
            self.assertRegex(worker.finish(1), rf"\Apeerq: .*{text}.*\n\Z")
        self.assertIn("error: timeout", self.work("--timeout", "soon").finish(2))
        self.assertEqual(self.jobs.receive().attempt, 1)


if __name__ == "__main__":
    unittest.main()
