"""One table of cases for every kind of worker. Each case runs for all kinds at once.

A worker takes the arguments CONCURRENCY FLAG..., opens the directory `data`, and runs the jobs of the queue
"jobs". After SIGTERM it stops, and then exits without closing its service, which could hide what a stop left.

Flags:
  --no-isolate-last-attempts  Turns that option off.
  --prefetch=50               Fixes the size of the window.
  --host                      No other process has the directory open. The C++ worker then opens a Node.
  --event-loop                One thread runs the handlers and the tasks of the service. Only in C++.
  --batches                   The handler takes up to 10 jobs, and prints "batch of COUNT". It runs them in
                              order until one fails. A supervisor has no such handlers.

The body of a job is its name and its steps. The worker prints "start PID NAME RECEIVE_COUNT" before the
steps, and a like line with "end" after them.

Steps:
  sleep=MS    Takes that long.
  wait=FILE   Lasts until the file exists.
  crash       Kills the process.
  erase       Deletes the job's message.
  post=BYTES  Begins to send the name and that many spaces to the queue "next", and does not wait.
  move=COUNT  Deletes the message and sends that many to "next", in one transaction. Success ends the job.
  pass=COUNT  Adds that many sends of the name to "next" to what the handler returns if it succeeds.
  throw       Throws an error with the text "own words". In C, it is the same as `fail`.
  fail        Returns such an error.
"""

import collections
import functools
import os
import re
import resource
import sys
import time
import unittest
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "python"))

from support import PATIENCE, TOOL  # noqa: E402
from rig import Process, Rig, repeating, wait_until  # noqa: E402

import peerq  # noqa: E402

PROGRAMS = {"Consumer": [os.environ["PEERQ_TEST_CPP_RUNNER"]], "C loop": [os.environ["PEERQ_TEST_C_RUNNER"]],
            "work": [sys.executable, HERE / "job_runner.py", "work"],
            "work_async": [sys.executable, HERE / "job_runner.py", "work_async"]}
KINDS = [*PROGRAMS, "supervisor"]


class Event(NamedTuple):
    kind: str
    pid: int
    name: str
    receive_count: int


class Workers(Rig):
    """The directory and the workers of one case for one kind. All workers append to one log."""

    def __init__(self, kind: str) -> None:
        super().__init__(TOOL)
        self._kind = kind
        self._log = self.directory / "workers.log"
        self._log.touch()

    def open(self) -> None:
        """The test becomes the host, unless a worker is."""
        self.service = self.enter_context(peerq.open(self.directory / "data", call_timeout=PATIENCE))
        self.jobs = self.service.open_queue("jobs")
        self.next = self.service.open_queue("next")

    def prepare(self, bodies: Sequence[str | peerq.Outgoing], **options: object) -> None:
        """Declares the queues, by default with leases that do not expire, and closes the directory again."""
        with peerq.open(self.directory / "data", call_timeout=PATIENCE) as service:
            service.queue("next")
            jobs = service.queue("jobs", **{"visibility_timeout": "1h", **options})
            if bodies:
                jobs.send_batch(bodies)

    def host(self, bodies: Sequence[str | peerq.Outgoing], **options: object) -> None:
        self.prepare(bodies, **options)
        self.open()

    def start(self, concurrency: int, *flags: str, processes: int = 1, sync_ms: int = 0) -> Process:
        """Returns the last process that it starts. Each of their syncs takes `sync_ms` longer."""
        environment = {**os.environ, "PYTHONPATH": f"{os.environ['PYTHONPATH']}:{HERE}"}
        if sync_ms:
            environment.update(LD_PRELOAD=os.environ["PEERQ_TEST_SYNC_CONTROL"],
                               PEERQ_SYNC_DELAY_US=str(1_000 * sync_ms))
        if self._kind == "supervisor":
            commands = [[sys.executable, "-m", "peerq", "work", "data", "jobs", "job_runner:run_job",
                         "--concurrency", concurrency, "--processes", processes,
                         *(flag for flag in flags if flag != "--host")]]
        else:
            commands = [[*PROGRAMS[self._kind], concurrency, *flags]] * processes
        return [self.spawn(command, "workers", env=environment) for command in commands][-1]

    def events(self) -> list[Event]:
        lines = re.findall(r"(start|end) (\d+) (\S+) (\d+)\n", self._log.read_text(errors="replace"))
        return [Event(kind, int(pid), name, int(count)) for kind, pid, name, count in lines]

    def starts(self, prefix: str = "") -> list[Event]:
        return [event for event in self.events() if event.kind == "start" and event.name.startswith(prefix)]

    def batch_sizes(self) -> list[int]:
        return list(map(int, re.findall(r"batch of (\d+)\n", self._log.read_text(errors="replace"))))

    def passed(self) -> list[str]:
        """The bodies in "next", in the order of their sends."""
        return [job.body.decode() for job in self.next.list()]

    def await_starts(self, prefix: str, count: int = 1) -> list[Event]:
        wait_until(lambda: len(self.starts(prefix)) >= count, f"{count} starts of jobs named {prefix}...")
        return self.starts(prefix)

    def await_settled(self, count: int) -> None:
        """Waits until that many jobs are deleted or parked."""
        def are_settled() -> bool:
            counts = self.jobs.statistics()
            return counts.deleted + counts.parked >= count

        wait_until(are_settled, f"{count} jobs to be deleted or parked")

    def parked(self) -> dict[str, str]:
        """The reasons, by the name of the job."""
        return {job.body.split()[0].decode(): job.last_error for job in self.jobs.list("parked")}

    def neighbours(self, name: str) -> set[str]:
        """The jobs that ran beside this one in its process."""
        running = collections.defaultdict(set)
        found = set()
        for event in self.events():
            names = running[event.pid]
            if event.kind == "start":
                names.add(event.name)
            if name in names:
                found |= names
            if event.kind == "end":
                names.remove(event.name)
        return found - {name}

    def lease(self, count: int, earlier_expiries: int) -> list[peerq.Message]:
        """Leases that many jobs, after that many leases of each have expired."""
        while True:
            leased = [self.jobs.receive(wait=PATIENCE) for _ in range(count)]
            if leased[0].receive_count > earlier_expiries:
                return leased
            expire(leased)


def expire(messages: list[peerq.Message]) -> None:
    for message in messages:
        message.extend("1ms")


def named(prefix: str, count: int, steps: str = "") -> list[str]:
    return [f"{prefix}{number} {steps}" for number in range(count)]


def for_kinds(*kinds: str) -> Callable[..., Callable[..., None]]:
    def decorate(case: Callable[..., None]) -> Callable[..., None]:
        @functools.wraps(case)
        def test(self: unittest.TestCase) -> None:
            def run(kind: str) -> None:
                with Workers(kind) as workers:
                    case(self, workers)

            with ThreadPoolExecutor(len(kinds)) as pool:
                for kind, running in [(kind, pool.submit(run, kind)) for kind in kinds]:
                    with self.subTest(kind):
                        running.result()

        return test

    return decorate


for_every_kind = for_kinds(*KINDS)


class Windows(unittest.TestCase):
    @for_every_kind
    def test_jobs_of_mixed_lengths_run_once_in_several_processes(self, workers: Workers) -> None:
        lengths = {7: "sleep=2", 31: "sleep=15", 59: "sleep=60"}
        bodies = [*named("gate", 6, "wait=gate"), *(f"job{n} {lengths.get(n % 60, '')}" for n in range(360))]
        workers.host(bodies)
        workers.start(2, processes=3)
        self.assertEqual(len({start.pid for start in workers.await_starts("gate", 6)}), 3)
        workers.write("gate")
        workers.await_settled(len(bodies))
        self.assertCountEqual([(start.name, start.receive_count) for start in workers.starts()],
                              [(body.split()[0], 1) for body in bodies])

    # A supervisor's child sends through a service of its own, which nothing orders with the deletes.
    @for_kinds(*PROGRAMS)
    def test_a_delete_never_overtakes_the_send_of_its_handler(self, workers: Workers) -> None:
        bodies = named("job", 500, "post=30000")
        workers.prepare(["first"])
        # A busy machine would close a window that adapts, and then no delete would wait for a batch.
        worker = workers.start(2, "--host", "--prefetch=50", sync_ms=3)
        workers.await_starts("first")
        workers.open()
        light = workers.service.queue("light")

        def is_far_enough() -> bool:
            deleted = workers.jobs.statistics().deleted - 1
            self.assertGreaterEqual(workers.next.statistics().ready, deleted, "a delete is ahead of its send")
            return deleted >= 400

        # While another queue is in use, the node holds back the large sends.
        with repeating(lambda: light.send("light"), pause=0.001):
            workers.jobs.send_batch(bodies)
            wait_until(is_far_enough, "400 deletes")
        worker.kill()
        found = {job.body.split()[0].decode() for job in [*workers.jobs.list(), *workers.next.list()]}
        self.assertEqual({body.split()[0] for body in bodies} - found, set())

    def check_shares(self, workers: Workers, shares: dict[str, int], rounds: int) -> None:
        """Each series of whole rounds must hold its share of the jobs of each name, give or take one."""
        size = sum(shares.values())
        workers.start(1)
        names = [start.name for start in workers.await_starts("", size * rounds)]
        for first in range(rounds):
            for length in range(1, rounds - first + 1):
                turns = collections.Counter(names[first * size:(first + length) * size])
                wrong = {name: turns[name] for name in shares if abs(turns[name] - length * shares[name]) > 1}
                self.assertEqual(wrong, {}, f"the turns in {length} rounds from round {first}")

    @for_every_kind
    def test_groups_take_turns_although_one_has_slow_jobs(self, workers: Workers) -> None:
        bodies = ["slow sleep=15", *named("quick", 59)]
        workers.host([peerq.Outgoing(body, group_id=body.split()[0]) for body in bodies * 10])
        self.check_shares(workers, {body.split()[0]: 1 for body in bodies}, rounds=10)

    @for_every_kind
    def test_priorities_get_their_weights_although_one_has_slow_jobs(self, workers: Workers) -> None:
        one_round = [peerq.Outgoing("slow sleep=15", priority=0), *[peerq.Outgoing("less", priority=1)] * 9,
                     *[peerq.Outgoing("more", priority=2)] * 50]
        workers.host(one_round * 8, priority_mode="weighted", weights="1,9,50,1,1,1,1,1,1,1")
        self.check_shares(workers, {"slow": 1, "less": 9, "more": 50}, rounds=8)

    def check_blocked_loop(self, workers: Workers, is_host: bool) -> None:
        bodies = [*named("before", 300), "blocker wait=gate", *named("after", 100)]
        workers.prepare(bodies, visibility_timeout="2s")
        if not is_host:
            workers.open()
        workers.start(1, "--event-loop", *(["--host"] if is_host else []))
        workers.await_starts("blocker")
        time.sleep(2.2)  # Every lease that the worker holds runs out.
        workers.write("gate")
        if is_host:
            workers.open()
        workers.await_settled(len(bodies))
        again = [start.name for start in workers.starts() if start.receive_count > 1]
        self.assertEqual(set(again) - {"blocker"}, set())

    @for_kinds("Consumer")
    def test_a_job_that_blocks_the_loop_of_a_node_costs_no_other_an_attempt(self, workers: Workers) -> None:
        self.check_blocked_loop(workers, is_host=True)

    @for_kinds("Consumer")
    def test_a_job_that_blocks_the_loop_of_a_client_costs_no_other_an_attempt(self, workers: Workers) -> None:
        self.check_blocked_loop(workers, is_host=False)

    def check_stop(self, workers: Workers, deletes: int) -> None:
        """Sends jobs to an idle worker, and stops it during the commit that follows that many deletes."""
        workers.prepare(["first"], max_receives=1)
        worker = workers.start(2, "--host", sync_ms=100)
        workers.await_starts("first")
        workers.open()
        workers.await_settled(1)
        workers.jobs.send_batch(named("job", 20))
        workers.await_settled(1 + deletes)
        worker.stop()
        counts = workers.jobs.statistics()
        self.assertEqual({"leased": counts.in_flight, "parked": counts.parked, "ready": counts.ready},
                         {"leased": 0, "parked": 0, "ready": 20 - len(workers.starts("job"))})

    @for_every_kind
    def test_a_stop_as_jobs_arrive_leaves_none_leased(self, workers: Workers) -> None:
        self.check_stop(workers, deletes=0)

    @for_every_kind
    def test_a_stop_during_a_receive_leaves_none_leased(self, workers: Workers) -> None:
        self.check_stop(workers, deletes=1)


class Isolation(unittest.TestCase):
    def check_one_process_drains(self, workers: Workers, expiries: int, **options: object) -> None:
        workers.host(["suspect sleep=100"], **options)
        (suspect,) = workers.lease(1, earlier_expiries=expiries - 1)
        workers.jobs.send_batch([f"long{number} wait=long{number}" for number in range(6)])
        for _ in range(3):  # A supervisor and its children are one worker.
            workers.start(2)
        # One of the two jobs of each process ends, and the other goes on.
        started = workers.await_starts("long", 6)
        lasting = {start.pid: start.name for start in started}
        for name in {start.name for start in started} - set(lasting.values()):
            workers.write(name)
        workers.await_settled(3)

        def attempts() -> list[int]:
            self.assertEqual(workers.starts("suspect"), [], "the suspect has started beside a long job")
            return [job.attempt for job in workers.jobs.list() if job.id == suspect.id]

        def has_come_to_rest() -> bool:
            before = attempts()
            time.sleep(0.6)  # A worker that has released it takes nothing for at most 250 ms.
            return attempts() == before != [suspect.attempt]

        expire([suspect])
        wait_until(has_come_to_rest, "the suspect to be received, and then to stay where it is")
        workers.jobs.send_batch(named("quick", 10))
        workers.await_settled(3 + 10)
        # A process has one free handler, so these two need two processes.
        workers.jobs.send_batch(named("late", 2, "wait=late"))
        (draining,) = set(lasting) - {start.pid for start in workers.await_starts("late", 2)}
        self.assertEqual(workers.starts("suspect"), [])

        workers.jobs.send_batch(named("later", 5))
        workers.write(lasting[draining])
        workers.await_settled(3 + 10 + 1 + 1 + 5)
        self.assertEqual(workers.starts("suspect"), [Event("start", draining, "suspect", expiries + 1)])
        self.assertEqual(workers.neighbours("suspect"), set())

    @for_every_kind
    def test_one_process_drains_for_a_job_whose_leases_keep_expiring(self, workers: Workers) -> None:
        self.check_one_process_drains(workers, expiries=3)

    @for_every_kind
    def test_one_process_drains_for_a_last_attempt(self, workers: Workers) -> None:
        self.check_one_process_drains(workers, expiries=2, max_receives=3)

    @for_every_kind
    def test_only_the_job_that_kills_its_process_is_parked(self, workers: Workers) -> None:
        workers.host(["fatal sleep=300 crash", *named("healthy", 3, "sleep=450")], max_receives=3,
                     visibility_timeout="2s", retry_base="50ms")
        worker = workers.start(4)

        def are_settled() -> bool:
            nonlocal worker
            if not worker.is_running():
                worker = workers.start(4)
            counts = workers.jobs.statistics()
            return counts.deleted + counts.parked == 4

        wait_until(are_settled, "all jobs to be deleted or parked")
        self.assertEqual(list(workers.parked()), ["fatal"])

    @for_kinds("supervisor")
    def test_the_crashes_of_one_child_do_not_drain_another(self, workers: Workers) -> None:
        workers.host(["long wait=gate", "fatal crash"], max_receives=3, retry_base="10ms")
        workers.start(1, processes=2)
        workers.await_settled(1)
        self.assertEqual(list(workers.parked()), ["fatal"])

    @for_every_kind
    def test_last_attempts_after_expired_leases_run_alone(self, workers: Workers) -> None:
        workers.host(named("last", 3, "sleep=100"), max_receives=3)
        expire(workers.lease(3, earlier_expiries=1))
        workers.start(4)
        workers.await_settled(3)
        self.assertEqual([workers.neighbours(start.name) for start in workers.starts()], [set()] * 3)

    @for_every_kind
    def test_last_attempts_run_together_without_isolation(self, workers: Workers) -> None:
        workers.host(named("last", 3, "wait=gate"), max_receives=3)
        expire(workers.lease(3, earlier_expiries=1))
        workers.start(4, "--no-isolate-last-attempts").wait_for("start ", times=3)
        workers.write("gate")
        workers.await_settled(3)
        self.assertEqual(workers.parked(), {})


class Transactions(unittest.TestCase):
    def start_stage(self, workers: Workers, bodies: list[str], overflow: str) -> None:
        """Each job has two attempts. The queue "next" has room for 16 messages, and holds 15."""
        workers.host(bodies, max_receives=2, retry_base="20ms")
        workers.service.queue("next", max_messages=16, overflow=overflow).send_batch(["old"] * 15)
        workers.start(2)

    @for_every_kind
    def test_a_job_whose_transaction_is_too_large_is_parked_at_once(self, workers: Workers) -> None:
        bodies = ["queue1 move=17 throw", "queue2 move=17 fail", "batch1 move=1000 throw",
                  "batch2 move=1000 fail"]
        self.start_stage(workers, bodies, "block")
        workers.await_settled(4)
        self.assertEqual([start.receive_count for start in workers.starts()], [1] * 4)
        reasons = workers.parked()
        for name in ("queue1", "queue2"):
            self.assertIn("can never fit", reasons[name])
        for name in ("batch1", "batch2"):
            self.assertRegex(reasons[name], "1,?000")

    @for_every_kind
    def test_another_refusal_is_an_ordinary_failure(self, workers: Workers) -> None:
        self.start_stage(workers, ["thrown move=2 throw", "returned move=2 fail"], "reject")
        workers.await_settled(2)
        for name in ("thrown", "returned"):
            self.assertEqual([start.receive_count for start in workers.starts(name)], [1, 2])
            self.assertIn("own words", workers.parked()[name])

    @for_every_kind
    def test_any_failure_after_back_pressure_uses_no_attempt(self, workers: Workers) -> None:
        self.start_stage(workers, ["thrown move=2 throw", "returned move=2 fail"], "block")
        for name in ("thrown", "returned"):
            self.assertEqual([start.receive_count for start in workers.await_starts(name, 2)[:2]], [1, 1])
        workers.next.purge()
        workers.await_settled(2)
        self.assertEqual({start.receive_count for start in workers.starts()}, {1})
        self.assertEqual((workers.parked(), workers.next.statistics().ready), ({}, 4))

    @for_every_kind
    def test_no_commit_follows_the_settlement_of_a_handler(self, workers: Workers) -> None:
        count = 20
        workers.host(["first"])
        marker = workers.next.send("marker").id
        workers.start(1)
        workers.await_settled(1)
        for rounds, step in enumerate(["move=1", "erase"], 1):
            before = workers.next.get(marker).applied
            workers.jobs.send_batch(named("job", count, f"sleep=15 {step}"))  # too slow for a window
            workers.await_settled(1 + rounds * count)
            # A job needs one log entry for its lease, and one for its settlement.
            self.assertIn(workers.next.get(marker).applied - before, range(count, count * 5 // 2), step)


class ReturnedSends(unittest.TestCase):
    @for_every_kind
    def test_sends_keep_their_order_and_share_commits(self, workers: Workers) -> None:
        bodies = named("job", 300, "pass=1")
        workers.host(bodies)
        marker = workers.service.queue("other").send("marker").id
        before = workers.service.open_queue("other").get(marker).applied
        workers.start(1, "--prefetch=50")  # A busy machine would close a window that adapts.
        workers.await_settled(len(bodies))
        self.assertEqual(workers.passed(), [body.split()[0] for body in bodies])
        # Without a window, each job needs two log entries.
        self.assertLess(workers.service.open_queue("other").get(marker).applied - before, len(bodies))

    @for_every_kind
    def test_a_job_is_in_exactly_one_stage_after_a_kill(self, workers: Workers) -> None:
        bodies = [*named("before", 150, "pass=2"), "fatal pass=2 wait=never", *named("after", 9, "pass=2")]
        workers.prepare(bodies)
        worker = workers.start(1, "--host", "--prefetch=50", sync_ms=20)
        workers.await_starts("before", 100)
        worker.kill()
        workers.open()
        left = [job.body.split()[0].decode() for job in workers.jobs.list()]
        self.assertCountEqual(left * 2 + workers.passed(), [body.split()[0] for body in bodies] * 2)

    @for_every_kind
    def test_a_job_that_fails_or_has_settled_itself_sends_nothing(self, workers: Workers) -> None:
        workers.host(["thrown pass=1 throw", "failed pass=1 fail", "erased pass=1 erase", "good pass=1"],
                     max_receives=1)
        worker = workers.start(1)
        workers.await_settled(4)
        self.assertEqual((workers.passed(), sorted(workers.parked())), (["good"], ["failed", "thrown"]))
        worker.wait_for("the sends that it returned were not made")

    def start_stage(self, workers: Workers, bodies: list[str], overflow: str, *flags: str) -> Process:
        """The queue "next" has room for 4 messages, and holds 3."""
        workers.host(bodies, max_receives=3, retry_base="20ms", visibility_timeout="3s")
        workers.service.queue("next", max_messages=4, overflow=overflow).send_batch(["old"] * 3)
        return workers.start(1, *flags)

    def hold_back(self, workers: Workers) -> Process:
        """Each job is too slow for a window, so the second one is the last that starts."""
        worker = self.start_stage(workers, named("job", 5, "sleep=15 pass=1"), "block")
        workers.await_starts("job", 2)
        return worker

    @for_every_kind
    def test_a_full_queue_holds_the_stage_back_without_using_an_attempt(self, workers: Workers) -> None:
        self.hold_back(workers)
        time.sleep(3.3)  # longer than a lease
        self.assertEqual([start.name for start in workers.starts()], ["job0", "job1"])
        arrived = []
        for _ in range(8):
            with workers.next.receive(wait=PATIENCE) as message:
                arrived.append(message.text)
        self.assertEqual(arrived, ["old"] * 3 + [f"job{number}" for number in range(5)])
        self.assertEqual([start.receive_count for start in workers.starts()], [1] * 5)

    @for_every_kind
    def test_a_stop_returns_the_job_that_waits_for_room(self, workers: Workers) -> None:
        worker = self.hold_back(workers)
        time.sleep(0.3)
        worker.stop()
        self.assertEqual(workers.passed(), ["old"] * 3 + ["job0"])
        self.assertEqual([job.receive_count for job in workers.jobs.receive_batch(10)], [1] * 4)

    @for_every_kind
    def test_a_stop_commits_the_sends_that_wait(self, workers: Workers) -> None:
        workers.prepare(named("job", 1_000, "pass=1"))
        worker = workers.start(1, "--host", "--prefetch=50", sync_ms=30)
        workers.await_starts("job", 60)
        worker.stop()
        workers.open()
        self.assertEqual(workers.passed(), [start.name for start in workers.starts()])
        self.assertEqual(workers.jobs.statistics().ready, 1_000 - len(workers.starts()))

    @for_every_kind
    def test_sends_that_can_never_fit_park_their_job_at_once(self, workers: Workers) -> None:
        self.start_stage(workers, ["queue pass=5", "batch pass=1000", "good pass=1"], "block")
        workers.await_settled(3)
        self.assertEqual([start.receive_count for start in workers.starts()], [1] * 3)
        self.assertIn("can never fit", workers.parked()["queue"])
        self.assertRegex(workers.parked()["batch"], "1,?000")
        self.assertEqual(workers.passed(), ["old"] * 3 + ["good"])

    @for_every_kind
    def test_another_refusal_fails_only_its_job(self, workers: Workers) -> None:
        self.start_stage(workers, ["many pass=2", "good pass=1"], "reject", "--prefetch=50")
        workers.await_settled(2)
        self.assertEqual([start.receive_count for start in workers.starts("many")], [1, 2, 3])
        self.assertEqual((list(workers.parked()), workers.passed()), (["many"], ["old"] * 3 + ["good"]))


class Batches(unittest.TestCase):
    @for_kinds(*PROGRAMS)
    def test_a_batch_commits_its_deletes_and_sends_together(self, workers: Workers) -> None:
        bodies = named("job", 25, "pass=1")
        workers.host(bodies)
        workers.start(1, "--batches", "--prefetch=50")
        workers.await_settled(len(bodies))
        self.assertEqual(workers.batch_sizes(), [10, 10, 5])
        self.assertEqual(workers.passed(), [body.split()[0] for body in bodies])

    @for_kinds(*PROGRAMS)
    def test_a_fifo_batch_has_one_job_of_each_group(self, workers: Workers) -> None:
        names = [f"{group}{number}" for group in "abc" for number in range(4)]
        workers.host([peerq.Outgoing(name, group_id=name[0], deduplication_id=name) for name in names],
                     type="fifo")
        workers.start(1, "--batches")
        workers.await_settled(len(names))
        started = iter(start.name for start in workers.starts())
        for size in workers.batch_sizes():
            self.assertEqual(len({next(started)[0] for _ in range(size)}), size)
        self.assertEqual(workers.batch_sizes()[0], 3)
        self.assertEqual(sorted((start.name for start in workers.starts()), key=lambda name: name[0]), names)

    @for_kinds(*PROGRAMS)
    def test_the_jobs_of_a_failed_batch_run_singly_and_only_then_count(self, workers: Workers) -> None:
        workers.host(["erased erase", "good pass=1", "thrown throw", "failed fail", "last pass=1"],
                     max_receives=2, retry_base="20ms")
        workers.start(1, "--batches")
        workers.await_settled(5)
        self.assertEqual(workers.batch_sizes(), [5] + [1] * 6)
        counts = {name: [start.receive_count for start in workers.starts(name)]
                  for name in ("erased", "good", "thrown", "failed", "last")}
        self.assertEqual(counts, {"erased": [1], "good": [1, 1], "thrown": [1, 1, 2], "failed": [1, 2],
                                  "last": [1]})
        self.assertEqual(workers.passed(), ["good", "last"])
        self.assertEqual(["own words" in reason for reason in workers.parked().values()], [True] * 2)

    @for_kinds(*PROGRAMS)
    def test_the_leases_of_a_batch_and_of_its_single_runs_are_extended(self, workers: Workers) -> None:
        workers.host(["slow sleep=2200", "failed fail", "last"], visibility_timeout="2s", max_receives=1)
        workers.start(1, "--batches")
        workers.await_settled(3)
        self.assertEqual((workers.batch_sizes(), list(workers.parked())), ([3, 1, 1, 1], ["failed"]))

    @for_kinds(*PROGRAMS)
    def test_a_batch_whose_sends_do_not_fit_together_runs_singly(self, workers: Workers) -> None:
        workers.host(named("job", 3, "pass=400"), max_receives=1)
        workers.start(1, "--batches")
        workers.await_settled(3)
        self.assertEqual((workers.batch_sizes(), workers.parked()), ([3, 1, 1, 1], {}))
        self.assertEqual(workers.next.statistics().ready, 1_200)


if __name__ == "__main__":
    # The C worker has a descriptor for each of its sends.
    _, most_descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(4_096, most_descriptors), most_descriptors))
    unittest.main()
