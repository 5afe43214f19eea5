"""A late-acknowledged task is acknowledged only if its sends are stored, or it failed for its own reason."""

import re
import sys
import textwrap
import time
import unittest

from support import PATIENCE, wait_until
from test_celery import CeleryCase

import celery


class AttemptCase(CeleryCase):
    def setUp(self):
        super().setUp()
        self.server = self.serve()
        self.service = self.open()
        self.tasks = self.service.queue("celery", retry_base=0.1, retry_cap=0.5)

    def start_worker(self, backend="file", **settings):
        settings.update(broker_url=self.address, result_backend=self.backend(backend))
        self.main = self.worker("--queues=celery,next", "--without-mingle", worker_lost_wait=0.1, **settings)
        app = self.app(**settings)
        app.set_current()
        # A result that is collected after the test would wait for its Redis.
        self.addCleanup(setattr, app.backend, "remove_pending_result", lambda result: result)
        self.task = app.tasks
        self.step = app.tasks["step"]

    def backend(self, kind):
        """Without Redis, files count the parts."""
        if kind == "counting" and (url := self.start_redis()):
            return url
        prefix = "" if kind == "file" else f"celery_project:{kind.title()}Backend+"
        return prefix + self.results_in_files()

    def errback(self, name):
        return self.task["note_failure"].si(name).set(queue="next")

    def check_ends(self, *lines):
        """These are the only last steps and errbacks that run, and no task is left."""
        for line in lines:
            self.wait_for_line(line)
        for name in ("celery", "next"):
            self.service.open_queue(name).wait_until_empty(timeout=PATIENCE)
        self.assertEqual({line for line in self.record() if line.startswith(("last", "failed"))}, set(lines))
        self.assertEqual(self.tasks.statistics().parked, 0)

    def parked(self, count):
        wait_until(lambda: self.tasks.statistics().parked == count, "the parked tasks")
        return self.tasks.list()

    def outage(self, until, gate="outage"):
        self.server.freeze()
        self.write(gate)
        until()
        self.server.thaw()


class Refusals:
    def test_a_refused_send_returns_or_parks_its_task(self):
        following = self.service.queue("next", max_messages=0, max_message_size=10_000)
        self.start_worker(task_routes={"note": {"queue": "next"}})
        self.step.app.conf.task_routes = None  # The chord's check would follow the route of its callback.
        last = self.step.s("last").set(queue="next")
        result = (self.step.s("chain", "first").on_error(self.errback("chain")) | last).delay()
        self.task["send_step"].delay("body")
        self.task["retry_elsewhere"].delay("retry")
        self.task["add"].s(1, "a").on_error(self.errback("errback")).delay()
        celery.chord([self.step.s("chord", "first")], self.task["note"].si("last chord")).delay()
        self.task["send_step"].delay("caught", catches=True)
        self.wait_for_line("caught QueueFull")
        wait_until(lambda: sum("QueueFull" in (each.last_error or "") for each in self.tasks.list()) == 5,
                   "five failed attempts")
        self.assertEqual((result.state, result.parent.state), ("PENDING", "PENDING"))
        self.service.queue("next", max_messages=100)
        self.check_ends("last chain", "last body", "last retry", "failed errback", "last chord")
        self.assertEqual(self.record().count("caught QueueFull"), 1)
        result = (self.step.s("x" * 10_000, "first") | last).delay()
        self.assertIn("MessageTooLarge", self.parked(1)[0].last_error)
        self.assertEqual((result.parent.state, following.statistics().ready), ("FAILURE", 0))


class Limits:
    def test_a_time_limit_repeats_a_task_only_if_its_send_has_waited(self):
        self.start_worker("counting", worker_deduplicate_successful_tasks=True)
        self.task["hold"].s("never").set(time_limit=1).on_error(self.errback("real")).delay()
        self.check_ends("failed real")
        self.assertEqual(self.record().count("began never"), 1)
        for kind in self.limits:
            name = f"{kind} chain", f"{kind} chord"
            first = [self.step.s(each, "first", kind).set(**{kind: 5}) for each in name]
            (first[0].on_error(self.errback(name[0])) | self.step.s("last")).delay()
            celery.chord([first[1]], self.step.s("last").on_error(self.errback(name[1]))).delay()
            for each in name:
                self.wait_for_line(f"began first {each}")
            text = "Hard time limit (5s)" if kind == "time_limit" else "Soft time limit (5s)"
            self.outage(until=lambda: self.main.wait_for(text, times=2), gate=kind)
            for each in name:
                self.wait_for_line(f"last {each}")
        self.check_ends("failed real", *(f"last {kind} {each}" for kind in self.limits
                                         for each in ("chain", "chord")))


class Exits:
    def test_a_task_that_exits_counts_as_a_lost_child(self):
        self.service.queue("celery", max_receives=2)
        self.start_worker()
        self.task["leave"].s("exit").on_error(self.errback("exit")).delay()
        self.task["leave"].delay("cancelled")
        self.task["leave_and_return"].delay("again")
        self.assertNotIn(None, [each.last_error for each in self.parked(3)])
        self.wait_for_line("failed exit")
        self.assertCountEqual(self.record(), ["exit", "failed exit", "cancelled", "again", "again"])
        self.assertEqual(self.tasks.statistics().deleted, 0)


class Hooks:
    def test_a_refused_send_of_a_hook_or_a_receiver_returns_its_task(self):
        self.service.queue("next", max_messages=0)
        self.start_worker(worker_deduplicate_successful_tasks=True)
        self.task["add_and_send"].delay("on_", "success")
        self.task["add_and_send_last"].delay("after_", "return")
        self.task["add"].delay("sig", "nal")
        for name in ("caught", "broken"):
            self.task["add_and_send_last"].delay(name, "")
        wait_until(lambda: all("QueueFull" in (each.last_error or "") for each in self.tasks.list()),
                   "the end of each first attempt")
        self.assertEqual(self.tasks.statistics().deleted, 2)
        self.service.queue("next", max_messages=100)
        self.check_ends("last on_success", "last after_return", "last signal")


class Spawning(CeleryCase):
    def start_pool(self, acks_late):
        """Only newer versions have a setting for it."""
        choice = ("app.conf.worker_pool_start_method = 'spawn'" if celery.VERSION >= (5, 7) else
                  "billiard.set_start_method('spawn')")
        self.write("spawned.py", textwrap.dedent(f"""
            import billiard, celery, peerq.celery
            app = celery.Celery(broker="peerq://data", worker_proc_alive_timeout={PATIENCE})
            {choice}

            @app.task(name="note", acks_late={acks_late})
            def note(line):
                print(line, file=open("record", "a"), flush=True)
        """))
        return self.module("celery", "-A", "spawned", "worker", "--concurrency=1", "--without-mingle")

    def test_late_acks_are_refused_before_a_task_is_taken(self):
        queue = self.queue()
        self.app().tasks["note"].delay("first")
        worker = self.start_pool(acks_late=True)
        worker.wait()  # Celery 5.2 ends with the status 0 after any such error.
        self.assertRegex(worker.output(), "NotSupported.*'fork'")
        self.assertEqual((queue.statistics().ready, queue.statistics().received), (1, 0))

    if celery.VERSION >= (5, 7):
        def test_a_chain_runs_without_late_acks(self):
            note = self.app().tasks["note"]
            (note.si("first") | note.si("last")).delay()
            self.start_pool(acks_late=False)
            self.wait_for_line("last")


class Solo(Exits, AttemptCase):
    pool = "solo"


class Prefork(Refusals, Limits, Exits, Hooks, AttemptCase):
    limits = ("time_limit", "soft_time_limit")

    if celery.VERSION >= (5, 7):
        def test_the_task_of_a_lost_child_is_deleted_only_if_its_retry_is_stored(self):
            self.start_worker(task_retry_on_worker_lost=True)
            self.task["crash_once"].delay()
            self.wait_for_line("last crash_once")
            wait_until(lambda: not self.tasks.statistics().in_flight, "the end of both tasks")
            self.assertEqual(self.tasks.statistics().deleted, 2)
            self.task["crash"].delay()  # Its only retry is lost too.
            self.assertIn('"retries": 1', self.parked(1)[0].text)
            self.service.queue("celery", max_messages=2)
            self.task["crash_once"].delay()  # Its retry finds no room.
            self.parked(2)
            self.assertEqual(self.tasks.statistics().deleted, 3)

    def test_the_task_of_a_lost_child_is_parked_after_its_errback_is_stored(self):
        self.start_worker(default_timeout=1)
        result = self.task["crash_in_shutdown"].s().on_error(self.errback("lost")).delay()
        self.wait_for_line("began shutdown")
        self.server.kill()
        self.write("shutdown")
        self.main.wait_for("WorkerLostError")
        time.sleep(2)  # The outage outlasts a call.
        self.serve()
        self.wait_for_line("failed lost")
        self.tasks = self.open().open_queue("celery")
        self.assertIn("WorkerLostError", self.parked(1)[0].last_error)
        self.assertEqual((result.state, self.record().count("crash")), ("FAILURE", 1))

    def test_a_loss_that_a_task_raises_is_its_own_failure(self):
        self.start_worker()
        self.task["pass_on_loss"].s().on_error(self.errback("own")).delay()
        self.check_ends("failed own")

    def test_a_send_from_a_receiver_of_task_prerun_waits_for_the_server(self):
        def has_tried():
            return re.search("a task waits|Signal handler", self.main.output())

        self.start_worker(default_timeout=1, broker_connection_timeout=2, task_publish_retry=False)
        self.task["note"].delay("prerun")
        self.wait_for_line("began prerun")
        self.outage(until=lambda: wait_until(has_tried, "the send"))
        self.assertEqual(has_tried()[0], "a task waits")
        self.check_ends("last prerun")

    def test_a_terminated_task_is_acknowledged(self):
        self.start_worker()
        result = self.task["hold"].delay("never")
        self.main.wait_for("1 active tasks")
        result.revoke(terminate=True)
        wait_until(lambda: self.tasks.statistics().deleted, "the ack")


class Threads(Refusals, Exits, Hooks, AttemptCase):
    pool = "threads"

    def test_a_refused_send_is_noticed_in_a_group_of_errors_and_with_a_custom_backend(self):
        self.service.queue("next", max_messages=0)
        self.start_worker("positional", worker_deduplicate_successful_tasks=True)
        (self.step.s("chain", "first") | self.step.s("last").set(queue="next")).delay()
        ends = ["last chain"]
        if sys.version_info >= (3, 11):
            self.task["send_among_others"].delay("group")
            ends.append("last group")
        wait_until(lambda: self.tasks.statistics().deleted or self.main.output().count("raised") > 12,
                   "several attempts")
        self.assertEqual(self.tasks.statistics().deleted, 0)
        self.service.queue("next", max_messages=100)
        self.check_ends(*ends)

    def test_a_call_timeout_returns_the_last_part_of_a_chord_which_then_sends_the_callback(self):
        self.start_worker("counting", broker_transport_options={"call_timeout": 2}, task_publish_retry=False)
        parts = [self.step.s("chord", "left"), self.step.s("chord", "right", "outage")]
        result = celery.chord(parts, self.step.s("last").on_error(self.errback("chord"))).delay()
        self.wait_for_line("began right chord")
        wait_until(lambda: self.tasks.statistics().deleted, "the first part")
        self.outage(until=lambda: self.main.wait_for("Chord"))
        self.check_ends("last chord")
        self.assertEqual(result.get(PATIENCE), "chord")


class Gevent(Refusals, Limits, Exits, AttemptCase):
    pool = "gevent"
    limits = ("time_limit",)

    def test_a_time_limit_in_an_outage_returns_a_task_that_celery_would_keep(self):
        self.start_worker(task_acks_on_failure_or_timeout=False)
        (self.step.s("kept", "first", "outage").set(time_limit=4) | self.step.s("last")).delay()
        self.wait_for_line("began first kept")
        self.outage(until=lambda: self.main.wait_for("Hard time limit"))
        self.check_ends("last kept")

    def test_other_tasks_run_while_one_waits_for_the_server(self):
        def other_task_ends():
            self.wait_for_line("first waits")
            self.write("other")
            self.wait_for_line("ended other")

        self.start_worker(broker_transport_options={"call_timeout": "1h"})
        self.task["hold"].delay("other")
        (self.step.s("waits", "first", "outage") | self.step.s("last").set(queue="next")).delay()
        self.wait_for_line("began first waits")
        self.outage(until=other_task_ends)
        self.check_ends("last waits")


if __name__ == "__main__":
    unittest.main()
