"""One list of cases that runs through every way to use peerq. Each case runs for all ways at once.

A way is a worker program and its role. Each worker is written as the manual advises for its language, and
takes the arguments COMMAND ROLE TARGET MAX_DISK_BYTES. It opens the queue PEERQ_TEST_QUEUE, by default
"jobs", and prints "ready". With PEERQ_TEST_QUIET it turns the library's log off.

Roles:
  node     It opens the directory TARGET with Node::open.
  host     It is the first process that opens the directory.
  guest    Another process has opened the directory before it.
  client   It connects to one of the servers TARGET, which are separated by commas.

Commands:
  consume  Prints "job BODY" for each job, and any error. The job "bad" fails with the reason "broken".
           With that reason, "invalid" is rejected, and "early" asks for a retry in an hour.
           The job "later" is released with a delay of an hour. "long" is released just before its lease ends.
           The job "fatal" kills the process.
           The job "endless" cancels itself by its id, and runs until it is told so.
  stop     Prints one job, which lasts until a line of input arrives. Then it stops consuming and closes.
  stage    Prints "job BODY" for each job, and moves it to the queue "next" in a transaction, which waits for
           room if the job is "patient". If the transaction of "bad" fails, that job fails with the reason
           "broken". A line of input stops it. The tool has no transactions.
  send     Starts 2,000 sends, closes without waiting for them, and prints "sent" and how many succeeded.
  publish  Subscribes queues to the new topic "pages": "jobs" for everything, and the new "keep_first" and
           "keep_last", which have these modes, for "edit.". It publishes "edit.1", "edit.2" and "view.3" as
           body and subject, all with one deduplication id, and prints any error.
  idle     Sends the job "good", and then consumes.
  host     Only keeps the directory open for a guest. The C++ worker alone has this command.
  follow   Prints "job BODY" for each job of `receive --follow`. The tool alone has this command.
  repeat   Starts two receives with one attempt id, and prints the error of the first. Only in C.
  signal   Sends a job, and after a line of input another, during which a signal handler exits. Only in C.
  exit     Runs a peer at the address TARGET with the files "certificate" and "key", and exits without closing
           it when its input ends. Only in C and Python; exit.cpp is the program for C++.
"""

import contextlib
import functools
import itertools
import json
import os
import re
import resource
import signal
import socket
import ssl
import sys
import time
import unittest
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "python"))

from support import PATIENCE, TOOL, Case  # noqa: E402
from cluster import RelayedCluster  # noqa: E402
from rig import Peer, Process, Rig, free_addresses, repeating, wait_until  # noqa: E402

import peerq  # noqa: E402

WORKERS = {"C++": [os.environ["PEERQ_TEST_CPP_WORKER"]], "C": [os.environ["PEERQ_TEST_C_WORKER"]],
           "Python": [sys.executable, HERE / "worker.py"], "tool": [HERE / "worker.sh"],
           "Queue.work": [sys.executable, HERE / "work.py"]}
WAYS = [("C++", "node"), ("Queue.work", "client"),
        *itertools.product(["C++", "C", "Python", "tool"], ["host", "guest", "client"])]
# A stop waits for at most 3 s. This is below the timeouts of close and of calls.
STOP_SECONDS = 9
CRASH_REASON = "10 leases in a row have expired, so this job may be crashing its consumer"
# The tool opens the queue again for each job.
DELETION_REPORT = "(?i)queue_?deleted|was deleted|queue_not_found"


def start_worker(rig: Rig, language: str, *arguments: object, wrapper: Sequence[str] = ()) -> Process:
    worker = rig.spawn([*wrapper, *WORKERS[language], *arguments])
    worker.wait_for("ready")
    return worker


class Way(Rig):
    """The directory and the processes of one case in one way."""

    def __init__(self, language: str, role: str) -> None:
        super().__init__(TOOL)
        self._language = language
        self.is_tool = language == "tool"
        self._role = role
        # The tool hands the directory over to any other process that opens it.
        self.yields_host = (language, role) == ("tool", "host")
        self.data = self.directory / "data"
        # The process that runs the node, unless the worker does.
        self.server: Process | None = None
        self._jobs: peerq.Queue | None = None

    def connect(self) -> peerq.Service:
        return peerq.open(self.data)

    def prepare(self, bodies: Sequence[str | peerq.Outgoing], **options: object) -> list[peerq.Sent]:
        """Declares the queue "jobs", by default with leases that do not expire, and sends to it."""
        with self.connect() as service:
            return service.queue("jobs", **{"visibility_timeout": "1h", **options}).send_batch(bodies)

    def start(self, command: str, max_disk_bytes: int = 0, wrapper: Sequence[str] = ()) -> Process:
        """`wrapper` is a command that runs the worker."""
        target = self.data
        if self._role == "guest":
            self.server = start_worker(self, "C++", "host", "host", target, max_disk_bytes)
        if self._role == "client":
            (target,) = free_addresses(1)
            self.server = self.serve("--insecure", "--max-disk", max_disk_bytes, listen=target)
        return start_worker(self, self._language, command, self._role, target, max_disk_bytes,
                            wrapper=wrapper)

    def open(self) -> peerq.Service:
        """Returns a service in the process of the test, which lasts until the case ends."""
        return self.enter_context(self.connect())

    @property
    def jobs(self) -> peerq.Queue:
        """The first use opens the service, so it must follow `start`."""
        self._jobs = self._jobs or self.open().open_queue("jobs")
        return self._jobs

    def contents(self) -> dict[str, list[str]]:
        """Returns the bodies in each queue."""
        service = self.open()
        return {name: [job.text for job in service.open_queue(name).list()] for name in service.list_queues()}


class ClusterWay(Way):
    """A client of three peers, whose leader fails for good as soon as the worker is ready."""

    def __init__(self, language: str, fault: str) -> None:
        super().__init__(language, "client")
        self._fault = fault
        self._cluster = RelayedCluster(self)
        self._working = list(self._cluster.peers)

    def connect(self) -> peerq.Service:
        self._cluster.leader(asked=self._working[0])
        return peerq.connect([peer.address for peer in self._working], insecure=True, call_timeout=PATIENCE)

    def start(self, command: str, max_disk_bytes: int = 0) -> Process:
        leader = self._cluster.leader()
        self.server = leader.process
        self._working.remove(leader)
        servers = ",".join(peer.address for peer in [leader, *self._working])
        worker = start_worker(self, self._language, command, "client", servers, max_disk_bytes)
        if command == "stop":  # Its cases signal the server themselves.
            return worker
        if self._fault == "cut off":
            self._cluster.cut_off(leader)
        else:
            self.server.signal(signal.SIGSTOP if self._fault == "paused" else signal.SIGKILL)
        return worker


def lease_briefly(way: Way) -> str:
    """Receives a message without keeping its lease, and returns the receipt."""
    message = way.tool(*"--dir data --json receive jobs --keep --wait 1h --visibility-timeout 20ms".split())
    return str(json.loads(message)["receipt"])


def in_every_way(case: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(case)
    def test(self: "EveryWay") -> None:
        def run(language: str, role: str) -> None:
            with self.make_way(language, role) as way:
                case(self, way)

        with ThreadPoolExecutor(len(WAYS)) as pool:
            for way, running in [(way, pool.submit(run, *way)) for way in self.ways()]:
                with self.subTest(" as ".join(way)):
                    running.result()

    return test


class EveryWay(unittest.TestCase):
    make_way = Way

    def ways(self) -> list[tuple[str, str]]:
        return WAYS


class Busy(EveryWay):
    def check_backoff(self, way: Way, max_disk_bytes: int = 0) -> None:
        way.prepare(["bad"] + ["good"] * 3)
        began = time.monotonic()
        worker = way.start("consume", max_disk_bytes)
        worker.wait_for("job bad", times=2)

        def good_jobs_are_done() -> bool:
            # The delays double from 1 s, less up to a fifth of jitter.
            retries = worker.output().count("job bad") - 1
            self.assertGreater(time.monotonic() - began, 0.75 * (2 ** retries - 1), f"{retries} retries")
            return way.jobs.statistics().deleted == 3

        wait_until(good_jobs_are_done, "the good jobs")
        way.jobs.pause()
        wait_until(lambda: way.jobs.statistics().in_flight == 0, "the bad job to return")

    @in_every_way
    def test_a_job_that_always_fails_backs_off_beside_good_ones(self, way: Way) -> None:
        self.check_backoff(way)

    @in_every_way
    def test_a_job_that_uses_up_its_attempts_is_dead_lettered_with_its_reason(self, way: Way) -> None:
        way.prepare(["bad"], max_receives=2, dead_letter_queue="failed", retry_base=0.1)
        worker = way.start("consume")
        worker.wait_for("job bad", times=2)
        self.assertIn("broken", way.open().open_queue("failed").receive(wait=PATIENCE).last_error)
        self.assertEqual(worker.output().count("job bad"), 2)

    def check_group_waits(self, way: Way, first: str, **options: object) -> peerq.Statistics:
        """The job `first` holds up the one behind it, but not another group."""
        steps = [(first, "a"), ("behind", "a"), ("good", "b")]
        way.prepare([peerq.Outgoing(body, group_id=group) for body, group in steps], type="fifo", **options)
        worker = way.start("consume")
        wait_until(lambda: (now := way.jobs.statistics()).deleted and not now.in_flight, "the other group")
        self.assertEqual(re.findall(r"(?m)^job (\w+)", worker.output()), [first, "good"])
        return way.jobs.statistics()

    @in_every_way
    def test_a_job_that_says_not_now_uses_no_attempt_and_its_group_waits(self, way: Way) -> None:
        counts = self.check_group_waits(way, "later", max_receives=1)
        self.assertEqual((counts.held, counts.parked), (2, 0))

    @in_every_way
    def test_a_rejected_step_parks_its_group(self, way: Way) -> None:
        counts = self.check_group_waits(way, "invalid")
        self.assertEqual((counts.parked_groups, counts.deleted), (1, 1))

    @in_every_way
    def test_a_failed_job_returns_on_a_full_disk(self, way: Way) -> None:
        with way.connect() as service:
            service.queue("ballast").send_batch([bytes(100_000)] * 20)
        limit = 1 << 20
        if way.yields_host:  # The test's own send would not meet the tool's limit.
            way.prepare([])
            self.assertIn("storage_full", way.start("send", limit).finish(status=1))
        self.check_backoff(way, limit)
        if not way.yields_host:
            self.assertRaises(peerq.StorageFull, way.jobs.send, "more")

    def check_stop(self, way: Way, server_signal: int) -> None:
        way.prepare(["good"], visibility_timeout="4s")
        worker = way.start("stop")
        worker.wait_for("job good")
        if way.server is not None:
            time.sleep(0.5)
            way.server.signal(server_signal)
            time.sleep(1.7)  # An extension of the lease is now pending too.
        worker.tell("stop")
        worker.finish(idle=STOP_SECONDS)
        if way.server is None:
            self.assertEqual(way.jobs.statistics().deleted, 1)

    @in_every_way
    def test_a_stop_is_bounded_when_the_server_is_dead(self, way: Way) -> None:
        self.check_stop(way, signal.SIGKILL)

    @in_every_way
    def test_a_stop_is_bounded_when_the_server_is_silent(self, way: Way) -> None:
        self.check_stop(way, signal.SIGSTOP)

    @in_every_way
    def test_a_close_stores_the_pending_sends(self, way: Way) -> None:
        way.prepare([])
        self.assertIn("sent 2000\n", way.start("send").finish())
        self.assertEqual(way.jobs.statistics().ready, 2_000)

    @in_every_way
    def test_a_consumer_reports_that_its_queue_was_deleted(self, way: Way) -> None:
        way.prepare(["good"])
        worker = way.start("consume")
        wait_until(lambda: way.jobs.statistics().deleted == 1, "the job")
        way.open().delete_queue("jobs")
        worker.wait_for_match(DELETION_REPORT)

    @in_every_way
    def test_a_publish_follows_the_subjects_and_the_mode_of_each_subscriber(self, way: Way) -> None:
        way.prepare([], deduplication_window=0)
        way.start("publish").finish()
        self.assertEqual(way.contents(), {"jobs": ["edit.1", "edit.2", "view.3"], "keep_first": ["edit.1"],
                                          "keep_last": ["edit.2"]})

    @in_every_way
    def test_a_full_subscriber_is_named_and_no_other_gets_the_message(self, way: Way) -> None:
        way.prepare([], deduplication_window=0, max_messages=1)
        self.assertIn('subscriber "jobs"', way.start("publish").finish(status=1))
        self.assertEqual(way.contents(), dict.fromkeys(["jobs", "keep_first", "keep_last"], ["edit.1"]))

    @in_every_way
    def test_a_cancelled_job_stops_and_is_neither_a_failure_nor_retried(self, way: Way) -> None:
        way.prepare(["endless", "good"], visibility_timeout="20s")
        worker = way.start("consume")
        worker.wait_for("job good")
        wait_until(lambda: way.jobs.statistics().deleted == 1, "the good job")
        self.assertEqual((way.jobs.statistics().cancelled, way.contents()), (1, {"jobs": []}))
        self.assertEqual(worker.output().count("job endless"), 1)
        self.assertNotRegex(worker.output(), "failed|lost|not settled")

    def test_a_receive_that_its_caller_repeats_is_cancelled_and_not_closed(self) -> None:
        with Way("C", "host") as way:
            way.prepare([])
            self.assertIn("cancelled", way.start("repeat").finish(status=1))


class Log(EveryWay):
    """The tool is a new process for each job, and prints its results. So only the first case includes it."""

    def ways(self) -> list[tuple[str, str]]:
        return [way for way in WAYS if way[0] != "tool" or "last_attempt" in self.id()]

    def give_up(self, way: Way, bodies: list[str], wrapper: Sequence[str] = ()) -> tuple[Process, list[str]]:
        """Returns the worker and the ids of the jobs, once it has parked them all."""
        sent = way.prepare(bodies, max_receives=1)
        worker = way.start("consume", wrapper=wrapper)
        wait_until(lambda: way.jobs.statistics().parked == len(bodies), "the jobs to be parked")
        return worker, [str(each.id) for each in sent]

    @in_every_way
    def test_a_reject_and_any_failure_on_the_last_attempt_are_logged(self, way: Way) -> None:
        worker, (bad, invalid, early) = self.give_up(way, ["bad", "invalid", "early"])
        lines = [f"{bad} (has used its last attempt|is parked)", f"{early} has used its last attempt"]
        if not way.is_tool:
            lines.append(f"rejecting message {invalid}")
        for line in lines:
            worker.wait_for_match(rf"(?m)^peerq: .*{line}.*: .*broken$")

    @in_every_way
    def test_a_limit_that_is_set_while_the_consumer_runs_counts(self, way: Way) -> None:
        way.prepare([])
        worker = way.start("consume")
        jobs = way.jobs
        way.tool("--dir", "data", "queue", "update", "jobs", "--max-receives", "1")
        time.sleep(1.1)
        worker.wait_for(f"{jobs.send('early').id} has used its last attempt")

    @in_every_way
    def test_a_flood_is_limited_and_the_rest_is_counted(self, way: Way) -> None:
        began = time.monotonic()
        worker, _ = self.give_up(way, ["invalid"] * 300)

        def shown() -> int:
            return worker.output().count("rejecting message")

        def counted() -> int:
            return sum(map(int, re.findall(r"(\d+) more warnings? w\w+ not shown", worker.output())))

        wait_until(lambda: shown() + counted() >= 300, "every job to be logged or counted")
        self.assertEqual(shown() + counted(), 300)
        self.assertLessEqual(shown(), 100 * (1 + (time.monotonic() - began) // 10))

    @in_every_way
    def test_one_line_of_code_turns_it_off(self, way: Way) -> None:
        worker, _ = self.give_up(way, ["bad", "invalid", "early"], ["env", "PEERQ_TEST_QUIET=1"])
        way.jobs.send("good")
        worker.wait_for("job good")
        self.assertNotIn("broken", worker.output())

    def check_progress(self, way: Way, state: str) -> None:
        wrapper = [sys.executable, str(HERE / "spoil_stderr.py"), state]
        worker, _ = self.give_up(way, ["bad", "invalid", "early"] * 50, wrapper)
        way.jobs.send("good")
        worker.wait_for("job good")
        if state == "closed":
            self.assertEqual(os.readlink(f"/proc/{worker.pid}/fd/2"), "/dev/null")
        else:
            flags = re.search(r"flags:\s*(\d+)", Path(f"/proc/{worker.pid}/fdinfo/2").read_text())[1]
            self.assertEqual(int(flags, 8) & os.O_NONBLOCK, 0)

    @in_every_way
    def test_jobs_run_while_standard_error_is_closed(self, way: Way) -> None:
        self.check_progress(way, "closed")

    @in_every_way
    def test_jobs_run_while_standard_error_is_a_pipe_that_nobody_reads(self, way: Way) -> None:
        self.check_progress(way, "unread")

    @in_every_way
    def test_jobs_run_while_standard_error_is_a_socket_that_nobody_reads(self, way: Way) -> None:
        self.check_progress(way, "socket")

    @in_every_way
    def test_jobs_run_while_standard_error_is_a_broken_pipe(self, way: Way) -> None:
        self.check_progress(way, "broken")


class Leases(EveryWay):
    def ways(self) -> list[tuple[str, str]]:
        """The tool keeps no lease."""
        return [way for way in WAYS if way[0] != "tool"]

    @in_every_way
    def test_a_job_that_always_outlasts_its_lease_uses_up_its_attempts(self, way: Way) -> None:
        way.prepare(["long"], visibility_timeout="3s", max_lease_time="3s", max_receives=2, retry_base=0.01)
        worker = way.start("consume")
        wait_until(lambda: way.jobs.statistics().parked or worker.output().count("job long") > 2, "the end")
        self.assertEqual(worker.output().count("job long"), 2)


class Crashes(EveryWay):
    def ways(self) -> list[tuple[str, str]]:
        """The tool runs no jobs."""
        return [("C++", "node"), ("C", "host"), ("Python", "host"), ("Queue.work", "client"),
                ("C++", "client")]

    @in_every_way
    def test_a_job_that_kills_its_process_is_parked_after_ten_kills(self, way: Way) -> None:
        way.prepare(["fatal", "good"], visibility_timeout="500ms")
        for kills in range(10):
            worker = way.start("consume")
            wait_until(lambda: not worker.is_running(), "the worker to die")
            self.assertIn("job fatal", worker.finish(-signal.SIGKILL))
            self.assertEqual(f"{kills} leases in a row have expired" in worker.output(), kills >= 3)
            if way.server is not None:
                way.server.kill()
        worker = way.start("consume")
        worker.wait_for("rejecting message")
        with way.connect() as service:
            jobs = service.open_queue("jobs")
            wait_until(lambda: [job.status for job in jobs.list()] == ["parked"], "only a parked job")
            parked = next(iter(jobs.list()))
            self.assertEqual((parked.text, parked.last_error), ("fatal", CRASH_REASON))
            self.assertNotIn("job fatal", worker.output())
            jobs.kick(parked.id)
        worker.wait_for("job fatal")

    @in_every_way
    def test_a_settlement_restarts_the_count_even_if_it_is_late(self, way: Way) -> None:
        with way.connect() as service:
            jobs = service.queue("jobs", visibility_timeout="1h")
            jobs.send("slow")
            for lease in range(1, 16):
                receipt = lease_briefly(way)
                if lease == 8:
                    wait_until(lambda: jobs.statistics().ready == 1, "the lease to expire")
                    way.tool("--dir", "data", "release", "jobs", receipt, status=None)
        way.start("consume").wait_for("job slow")

    @in_every_way
    def test_attempts_that_fail_in_an_outage_or_end_with_a_deploy_park_nothing(self, way: Way) -> None:
        with way.connect() as service:
            jobs = service.queue("jobs", visibility_timeout="1h")
            jobs.send("good")
            for _ in range(12):
                jobs.receive(wait=PATIENCE).nack(delay=0)
                jobs.receive(wait=PATIENCE).release()
        worker = way.start("consume")
        worker.wait_for("job good")
        self.assertNotIn("leases in a row", worker.output())


class Stages(EveryWay):
    def ways(self) -> list[tuple[str, str]]:
        return [way for way in WAYS if way[0] != "tool"]

    def start_stage(self, way: Way, bodies: list[str]) -> Process:
        with way.connect() as service:
            service.queue("jobs", max_receives=1, visibility_timeout="1h").send_batch(bodies)
            service.queue("next", max_messages=1, overflow="block").send("old")
        return way.start("stage")

    @in_every_way
    def test_a_full_queue_costs_no_attempt_and_an_output_that_can_never_fit_is_parked(self, way: Way) -> None:
        worker = self.start_stage(way, ["twice", "good"])
        worker.wait_for("job good", times=3)
        following = way.open().open_queue("next")
        for body in ("old", "good"):
            with following.receive(wait=PATIENCE) as message:
                self.assertEqual(message.text, body)
        self.assertEqual(worker.output().count("job twice"), 1)
        self.assertIn("can never fit", way.jobs.list(status="parked")[0].last_error)
        self.assertNotIn("failed on attempt", worker.output().split("job good", 2)[2])

    @in_every_way
    def test_a_transaction_waits_for_room_until_a_stop_which_costs_no_attempt(self, way: Way) -> None:
        worker = self.start_stage(way, ["patient"] * 2)
        worker.wait_for("job patient")
        way.open().open_queue("next").receive().ack()
        worker.wait_for("job patient", times=2)
        worker.tell("stop")
        worker.finish(idle=STOP_SECONDS)
        self.assertEqual(worker.output().count("job patient"), 2)
        jobs = way.jobs.statistics()
        self.assertEqual((jobs.deleted, jobs.ready), (1, 1))


class BusyCluster(Busy):
    """Each case meets all three faults, and each language meets them in different cases."""

    make_way = ClusterWay
    # A follower whose disk is full counts as down (S54), and the other case has only one way.
    test_a_failed_job_returns_on_a_full_disk = None
    test_a_receive_that_its_caller_repeats_is_cancelled_and_not_closed = None

    def ways(self) -> list[tuple[str, str]]:
        faults = itertools.cycle(["paused", "killed", "cut off"])
        return list(zip(WORKERS, itertools.islice(faults, len(self.id()), None)))


class Failover(Case):
    """Each kind of worker has three idle processes with a queue each, and two busy ones that share one."""

    KINDS = [*itertools.product(WORKERS, ["consume"]), ("tool", "follow")]

    def setUp(self) -> None:
        super().setUp()
        self.cluster = RelayedCluster(self)
        peers = self.cluster.beginning_with(self.cluster.leader())
        self.service = self.enter_context(
            peerq.connect(self.cluster.addresses, insecure=True, call_timeout=PATIENCE))
        servers = ",".join(self.cluster.client_relays[peer].address for peer in peers)
        # These three are by the name of the queue.
        self.workers: dict[str, list[Process]] = {}
        self.queues: dict[str, peerq.Queue] = {}
        self.sent: dict[str, set[str]] = {}
        for (language, command), role in itertools.product(self.KINDS, ["idle1", "idle2", "idle3", "busy"]):
            name = re.sub(r"\W", "_", f"{language}_{command}_{role}")
            # What a late copy of a finished receive takes returns only after this timeout (S23).
            self.queues[name] = self.service.queue(name, visibility_timeout="20s", max_receives=5,
                                                   dead_letter_queue=f"{name}_failed", retry_base=0.1)
            self.sent[name] = set()
            self.workers[name] = [start_worker(self, language, command, "client", servers, 0,
                                               wrapper=["env", f"PEERQ_TEST_QUEUE={name}"])
                                  for _ in range(2 if role == "busy" else 1)]

    def named(self, part: str) -> list[str]:
        return [name for name in self.queues if part in name]

    def send(self, role: str) -> None:
        for name in self.named(role):
            body = str(len(self.sent[name]))
            self.queues[name].send(body)
            self.sent[name].add(body)

    def output(self, name: str) -> str:
        """Returns what the workers of a queue have printed. They must all be running."""
        for worker in self.workers[name]:
            self.assertTrue(worker.is_running(), f"a worker of {name} has ended:\n{worker.output()}")
        return "".join(worker.output() for worker in self.workers[name])

    def await_jobs(self, role: str) -> None:
        for name in self.named(role):
            wait_until(lambda: self.sent[name] <= set(re.findall(r"job (\d+)", self.output(name))), name)

    @contextlib.contextmanager
    def failing_leader(self) -> Iterator[Peer]:
        """Yields the leader, and afterwards checks that each idle worker still gets a job.

        The leader does not learn that its clients have left, as when their last packets are lost. So once it
        is back, it forwards their receives to the new leader, where the repeats are already waiting."""
        leader = self.cluster.leader()
        relay = self.cluster.client_relays[leader]
        for name in self.named("consume_busy"):
            self.queues[name].send("bad")
        time.sleep(0.5)  # The idle workers begin their next receive.
        relay.passes_ends.clear()
        yield leader
        self.cluster.leader(asked=leader)
        with peerq.connect(leader.address, insecure=True, call_timeout=PATIENCE) as returned:
            returned.open_queue(self.named("idle")[0]).statistics()  # It is forwarded after the receives.
        time.sleep(0.5)
        relay.passes_ends.set()
        self.send("idle")
        self.await_jobs("idle")

    def await_failover(self, leader: Peer) -> None:
        relay = self.cluster.client_relays[leader]
        callers = relay.callers.copy()
        other = self.cluster.beginning_with(leader)[1]
        wait_until(lambda: self.cluster.leader(asked=other) is not leader, "another leader")
        wait_until(lambda: not callers & relay.callers, "the workers to leave")
        time.sleep(0.5)

    def test_no_worker_ends_and_every_job_is_done(self) -> None:
        self.send("idle")
        self.await_jobs("idle")
        with repeating(lambda: self.send("busy"), pause=0.1):
            with self.failing_leader() as leader:
                leader.process.freeze()
                self.await_failover(leader)
                leader.process.thaw()
            with self.failing_leader() as leader:
                self.cluster.cut_off(leader)
                self.await_failover(leader)
                self.cluster.heal()
            with self.failing_leader() as leader:
                for name in self.named("consume_busy"):
                    self.queues[name].send("endless")
                leader.kill()
                self.await_failover(leader)
                leader.start()
        self.await_jobs("busy")

        for name in self.named("consume_busy"):
            failed = self.service.open_queue(f"{name}_failed")
            wait_until(lambda: [job.text for job in failed.list()] == ["bad"] * 3, f"the bad jobs of {name}")
            wait_until(lambda: self.queues[name].statistics().cancelled == 1, f"the endless job of {name}")
        for name, jobs in self.queues.items():
            wait_until(lambda: jobs.statistics().deleted == len(self.sent[name]), f"the deletes of {name}")
            self.assertNotRegex(self.output(name), "(?i)closed" if "busy" in name else "(?i)closed|cancelled")

        for name in self.named("idle1"):
            self.service.delete_queue(name)
            self.workers[name][0].wait_for_match(DELETION_REPORT)


class Exit(Case):
    def make_certificate(self) -> list[str]:
        peer = self.tool("cluster", "id", "data").strip()
        options = self.certify("peer", f"IP:127.0.0.1,URI:urn:peerq:peer:{peer}", key="ed25519")
        for name, file in ("certificate", "peer.crt"), ("key", "peer.key"):  # as the workers expect
            os.link(self.directory / file, self.directory / name)
        return options

    def exit_during_handshakes(self, program: Process, addresses: list[str]) -> str:
        context = ssl.create_default_context(cafile=self.directory / "peer.crt")
        reached = set()

        def connect(address: str) -> None:
            with (contextlib.suppress(OSError),
                  socket.create_connection(("127.0.0.1", int(address.rpartition(":")[2])), 5) as plain,
                  context.wrap_socket(plain, server_hostname="127.0.0.1") as secure):
                if address.startswith("https"):  # The answer to a send has a digest.
                    secure.sendall(b"GET /?Action=SendMessage&QueueUrl=/000000000000/jobs&MessageBody=good "
                                   b"HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
                    if b" 200 " not in secure.recv(100):
                        return
                reached.add(address)

        with contextlib.ExitStack() as clients:
            for address in addresses * 2:
                clients.enter_context(repeating(functools.partial(connect, address), pause=0.002))
            wait_until(lambda: reached == set(addresses), "the first connections")
            return program.finish(idle=STOP_SECONDS)

    def test_a_server_exits_cleanly_while_tls_connections_arrive(self) -> None:
        self.make_certificate()
        for place, first in itertools.product(["global", "local"], ["peerq", "application"]):
            with self.subTest(place=place, first=first):
                program = self.start(os.environ["PEERQ_TEST_EXIT"], place, first)
                program.wait_for("ready")
                output = self.exit_during_handshakes(program, re.findall(r"(?m)^\w+://.*", program.output()))
                self.assertEqual("last send: ok" in output, (place, first) == ("global", "peerq"), output)

    def test_a_peer_exits_cleanly_while_tls_connections_arrive(self) -> None:
        self.make_certificate()
        (address,) = free_addresses(1, "tls")
        for language in ["C", "Python"]:
            with self.subTest(language):
                self.exit_during_handshakes(start_worker(self, language, "exit", "peer", address, 0),
                                            [address])

    def test_a_tls_client_that_was_opened_second_completes_its_sends_at_exit(self) -> None:
        (address,) = free_addresses(1, "tls")
        server = self.serve("--insecure", *self.make_certificate(), listen=address)
        client = self.python("""
            import asyncio, ctypes, ssl, sys, peerq
            ssl.create_default_context()
            first = peerq.open("other")
            jobs = peerq.connect(sys.argv[1], tls_authority="peer.crt").queue("jobs")

            async def send_and_exit():
                sending = asyncio.create_task(jobs.send_async("last"))
                await asyncio.sleep(0)
                print("exiting")
                ctypes.CDLL(None).exit(0)

            print("ready")
            input()
            asyncio.run(send_and_exit())
            """, address)
        client.wait_for("ready")
        self.exit_while_paused(client, server, "exiting")
        self.assertEqual(self.open().open_queue("jobs").statistics().ready, 1)

    def test_a_guest_exits_promptly_from_a_signal_handler_during_a_send(self) -> None:
        with Way("C", "guest") as way:
            way.prepare([])
            worker = way.start("signal")
            worker.wait_for("sent")
            self.exit_while_paused(worker, way.server, "signal")
            self.assertEqual(way.contents(), {"jobs": ["good", "good"]})

    def exit_while_paused(self, client: Process, server: Process, last_words: str) -> None:
        """Lets the client send and begin its exit before the server can answer."""
        server.freeze()
        client.tell("send")
        client.wait_for(last_words)
        time.sleep(0.1)
        server.thaw()
        client.finish(idle=5)  # A close that gets no answer takes 10 s.


class Idle(EveryWay):
    @in_every_way
    def test_an_idle_minute_writes_nothing(self, way: Way) -> None:
        def last_write() -> float:
            times = []
            for path in way.data.rglob("*"):
                with contextlib.suppress(FileNotFoundError):
                    times.append(path.stat().st_mtime)
            return max(times)

        way.prepare([])
        worker = way.start("idle")
        worker.wait_for("job good")
        # The job's delete and a checkpoint come first.
        quiet_from = time.time() + PATIENCE
        while time.time() < (written := last_write()) + 60:
            self.assertLess(written, quiet_from, "the idle directory is still being written")
            time.sleep(1)
        way.jobs.send("late")
        worker.wait_for("job late")


if __name__ == "__main__":
    # The C worker has a descriptor for each pending send.
    _, most_descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(4_096, most_descriptors), most_descriptors))
    unittest.main()
