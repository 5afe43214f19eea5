"""The supervisor of `python -m peerq work`. It receives and settles the messages, and children run the jobs.

Because no child holds a lease, the supervisor knows every message of a child that dies, and can return each
one with the right count. child.py describes what the two send to each other.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import logging
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections import OrderedDict
from multiprocessing.connection import Connection
from queue import Empty, SimpleQueue

from .._call import signal_check_seconds
from .._errors import Error, QueueNotFound, is_temporary
from .._member import Member
from .._message import UNSTARTED, Message
from .._native import library, record_items
from .._queue import Queue
from .._service import Service
from .child import DUMP_SIGNAL, SHUTDOWN_NOTICE, STOP_REQUEST, Assignment, ForwardedSteps, Reply, Target
from .job import INTERRUPTED, FailOptions, Job, StopCause, counted_failure, logger
from .stop_signals import stop_signals
from .worker import Settings, ThreadWorker

_RESTART_SECONDS_MIN = 0.1
_RESTART_SECONDS_MAX = 10
# How long a child without jobs may take for its `atexit` handlers.
_EXIT_SECONDS = 5
_DUMP_SECONDS = 2
_QUEUE_POLL_SECONDS = 1
_SUSPECTS_MAX = 10_000
_OPEN_TARGETS_MAX = 1_000


class StartError(Exception):
    """A child could not be started, or could not import the handler."""


class Child:
    """A child process with its own process group. It dies with the thread that has created it."""

    def __init__(self, handler_name: str, concurrency: int) -> None:
        self.ended = threading.Event()
        # Prevents a kill after the process id has become free.
        self._reaping = threading.Lock()
        with contextlib.ExitStack() as theirs, contextlib.ExitStack() as ours:
            self._sockets = []
            descriptors = []
            for kind in [socket.SOCK_SEQPACKET] + [socket.SOCK_STREAM] * concurrency:
                near, far = socket.socketpair(type=kind)
                self._sockets.append(ours.enter_context(near))
                descriptors.append(theirs.enter_context(far).fileno())
            self.control, *slots = self._sockets
            self.connections = [ours.enter_context(Connection(os.dup(each.fileno()))) for each in slots]
            arguments = (handler_name, os.getpid(), descriptors[0], descriptors[1:])
            code = (f"import sys; sys.path[:] = {[os.getcwd(), *sys.path]!a}; "
                    f"from peerq._worker.child import main; main{arguments!a}")
            # Output is unbuffered, because a kill would lose the buffer.
            self._process = subprocess.Popen([sys.executable, "-u", "-c", code], stdin=subprocess.DEVNULL,
                                             pass_fds=descriptors, start_new_session=True)
            self._descriptors = ours.pop_all()
        self.pid = self._process.pid
        threading.Thread(target=self._reap, name="peerq reaper", daemon=True).start()

    def kill(self) -> None:
        """Also kills the programs that its jobs have started."""
        with self._reaping, contextlib.suppress(ProcessLookupError, PermissionError):
            if self._process.returncode is None:
                os.killpg(self.pid, signal.SIGKILL)

    def kill_with_stacks(self) -> None:
        """The child first prints where its threads are."""
        with self._reaping, contextlib.suppress(ProcessLookupError, PermissionError):
            if self._process.returncode is None:
                os.kill(self.pid, DUMP_SIGNAL)
        self.ended.wait(_DUMP_SECONDS)
        self.kill()

    def end(self) -> None:
        """Lets a child exit that has no jobs."""
        self._disconnect()
        self.ended.wait(_EXIT_SECONDS)
        self.kill()
        self.ended.wait()

    def close(self) -> None:
        self.end()
        self._descriptors.close()

    def describe_end(self) -> str:
        status = self._process.returncode
        if status >= 0:
            return f"exited with status {status}"
        if status == -DUMP_SIGNAL:
            return "was killed by the supervisor"
        return f"was killed by signal {-status} ({signal.strsignal(-status)})"

    def _disconnect(self) -> None:
        for each in self._sockets:
            each.shutdown(socket.SHUT_RDWR)

    def _reap(self) -> None:
        os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOWAIT)
        self.kill()
        with self._reaping:
            self._process.wait()
        self._disconnect()  # A daemon that a job has forked may still hold the other ends.
        self.ended.set()
        # Process 1 inherits the programs that were killed with the child, and nobody else reaps them.
        with contextlib.suppress(ChildProcessError):
            while True:
                os.waitid(os.P_PGID, self.pid, os.WEXITED)


class Suspects:
    """The latest messages whose jobs were running when a child crashed. Any thread may use it.

    A crash does not show which job caused it, so it counts only for a job that ran alone or was a suspect
    already. A child runs one suspect at a time, and so the next crash singles out the guilty one.
    """

    def __init__(self) -> None:
        self._ids: OrderedDict[str, None] = OrderedDict()

    def __contains__(self, message: Message) -> bool:
        return bool(self._ids) and message.id in self._ids

    def add(self, message: Message) -> None:
        self._ids[message.id] = None
        if len(self._ids) > _SUSPECTS_MAX:
            self._ids.popitem(last=False)

    def discard(self, message: Message) -> None:
        if self._ids:
            self._ids.pop(message.id, None)


class ChildWorker(ThreadWorker):
    """Passes its jobs to one child, and stops when that child ends."""

    def __init__(self, service: Service, queue: Queue, settings: Settings, child: Child,
                 suspects: Suspects) -> None:
        @functools.lru_cache(_OPEN_TARGETS_MAX)
        def open_target(target: Target) -> Member:
            return (service.open_queue if target.kind == "queue" else service.open_topic)(target.name)

        super().__init__(queue, settings)
        self._open_target = open_target
        self._child = child
        self._suspects = suspects
        self._running_suspect = threading.Lock()
        # The slots whose job was sent to the child, and has not reported its end.
        self._assigned: set[int] = set()
        self.has_killed = False
        self.has_finished_job = False

    def run(self) -> None:
        listener = threading.Thread(target=self._stop_with_child, name="peerq control", daemon=True)
        listener.start()
        try:
            super().run()
        finally:
            self._child.end()
            listener.join()

    def stop(self) -> None:
        was_stopping = self._is_stopping()
        super().stop()
        if not was_stopping:
            with contextlib.suppress(OSError):
                self._child.control.send(SHUTDOWN_NOTICE, socket.MSG_DONTWAIT)

    def _stop_with_child(self) -> None:
        with contextlib.suppress(OSError):
            self._child.control.recv(1)
        self.stop()

    def _has_ended(self) -> bool:
        return not self._slots

    def _ask_to_stop(self, job: Job, cause: StopCause) -> None:
        job.ask_to_stop(cause)
        with contextlib.suppress(OSError):  # A child that does not read this will be killed.
            self._child.control.send(STOP_REQUEST.pack(job.number, cause), socket.MSG_DONTWAIT)

    def _handle_unresponsive(self, job: Job) -> None:
        job.log(logging.WARNING, f"did not stop when it was asked to; killing process {self._child.pid}")
        self.has_killed = True
        self.stop()
        self._child.kill_with_stacks()

    def _process(self, slot: int, message: Message) -> None:
        if message not in self._suspects:
            return super()._process(slot, message)
        with self._running_suspect:
            if not self._is_stopping():
                return super()._process(slot, message)
        with contextlib.suppress(Error), self._failing(message, UNSTARTED) as call:
            call.wait()  # At worst, the lease ends.

    def _run_job(self, slot: int, job: Job) -> FailOptions | None:
        message = job.message
        connection = self._child.connections[slot]
        fields = dict(record_items(library.peerq_message_fields(message._handle)))
        has_started = False
        message._job = job
        self._assigned.add(slot)
        try:
            connection.send(Assignment(job.number, self._settings.timeout, message.body, fields,
                                       message._packed_attributes()))
            connection.recv()
            has_started = True
            while (request := connection.recv())[0] == "call":
                connection.send(self._answer(message, *request[1:]))
        except (EOFError, OSError):
            self.stop()
            self._child.kill()
            self._child.ended.wait()
            if not has_started:
                return UNSTARTED
            return job.report(self._judge_lost_job(job))
        finally:
            message._job = None
        self._assigned.remove(slot)
        self._suspects.discard(message)
        self.has_finished_job = True
        message._settled |= request[2]
        failure: FailOptions | None = request[1]
        return self._prepare_sends(job, request[3]) if request[3] else failure

    def _prepare_sends(self, job: Job, forwarded: ForwardedSteps) -> FailOptions | None:
        try:
            steps = [(self._open_target(target), body, entries) for target, body, entries in forwarded]
        except Error as error:
            return job.fail_with(error, self._is_stopping())
        return job.prepare_sends(steps, self._is_stopping())

    def _answer(self, message: Message, name: str, arguments: list[object],
                keywords: dict[str, object]) -> Reply:
        value: object = None
        try:
            if isinstance(getattr(Message, name, None), property):
                value = getattr(message, name)
            elif name == "fail":
                with self._failing(message, keywords) as call:
                    call.wait()
            else:
                value = getattr(message, name)(*arguments, **keywords)
        except Exception as error:
            return Reply(None, error, message._settled)
        return Reply(value, None, message._settled)

    def _judge_lost_job(self, job: Job) -> FailOptions:
        if job.stop_cause is StopCause.TIMEOUT:
            return counted_failure(f"{job.overdue_reason()}, and its process {self._child.describe_end()}")
        if self.has_killed:
            return INTERRUPTED
        was_suspect = job.message in self._suspects
        self._suspects.add(job.message)
        if len(self._assigned) > 1 and not was_suspect:
            return INTERRUPTED
        return {"cause": "crashed", "reason": f"the job's process {self._child.describe_end()}"}


class Supervisor:
    """Keeps a number of children running, with a thread for each."""

    def __init__(self, service: Service, queue_name: str, handler_name: str, settings: Settings) -> None:
        self._service = service
        self._queue_name = queue_name
        self._handler_name = handler_name
        self._settings = settings
        self._queue: Queue | None = None
        self._opening_queue = threading.Lock()
        self._suspects = Suspects()
        self._errors: list[Exception] = []
        # "signal" from the signal handler, or "ended" from a thread.
        self._events: SimpleQueue[str] = SimpleQueue()
        self._stopping = threading.Event()
        # The worker of each child, or None while the child imports the handler.
        self._children: dict[Child, ChildWorker | None] = {}

    def run(self, processes: int) -> None:
        signals = itertools.count()
        with stop_signals(lambda: self._events.put("signal")):
            for _ in range(processes):
                threading.Thread(target=self._keep_child_running, name="peerq keeper", daemon=True).start()
            while processes:
                if self._next_event() == "ended":
                    processes -= 1
                    self._stop()
                elif next(signals) == 0:
                    self._stop()
                    logger().info("stopping: running jobs have %gs to finish, or until a second signal",
                                  self._settings.grace)
                else:
                    for worker in filter(None, self._children.copy().values()):
                        worker.hurry()
        if self._errors:
            raise self._errors[0]

    def _next_event(self) -> str:
        while True:
            with contextlib.suppress(Empty):
                return self._events.get(timeout=signal_check_seconds())

    def _stop(self) -> None:
        self._stopping.set()
        for child, worker in self._children.copy().items():
            if worker is None:
                child.kill()
            else:
                worker.stop()

    def _keep_child_running(self) -> None:
        delay = 0.0
        try:
            while not self._stopping.wait(delay):
                began = time.monotonic()
                was_healthy, end = self._run_child()
                if was_healthy or time.monotonic() - began > _RESTART_SECONDS_MAX:
                    delay = 0
                delay = min(max(delay * 2, _RESTART_SECONDS_MIN), _RESTART_SECONDS_MAX)
                if not self._stopping.is_set():
                    logger().warning("starting a new process in %gs: %s", delay, end)
        except Exception as error:
            self._errors.append(error)
        finally:
            self._events.put("ended")

    def _run_child(self) -> tuple[bool, str]:
        """Returns whether the child was able to work, and how it ended."""
        with contextlib.ExitStack() as cleanup:
            try:
                child = Child(self._handler_name, self._settings.concurrency)
                cleanup.callback(child.close)
                self._children[child] = None
                cleanup.callback(self._children.pop, child)
                self._await_import(child)
            except (StartError, OSError) as error:
                text = f"cannot load the handler {self._handler_name}: {error}"
                # Once the handler has been loaded, the cause may pass, as during a deployment.
                if self._queue is None and not self._stopping.is_set():
                    raise StartError(text) from None
                return False, text
            self._await_queue()  # The handler's module may have declared it.
            if self._queue is None:
                return False, "the supervisor is stopping"
            worker = ChildWorker(self._service, self._queue, self._settings, child, self._suspects)
            self._children[child] = worker
            if not self._stopping.is_set():
                logger().info("process %d is working on queue %s", child.pid, self._queue_name)
                worker.run()
        return worker.has_finished_job or worker.has_killed, f"process {child.pid} {child.describe_end()}"

    def _await_queue(self) -> None:
        """It does not create the queue, because options such as the type cannot be changed afterwards."""
        with self._opening_queue:
            pause = 0
            while self._queue is None and not self._stopping.wait(pause):
                try:
                    self._queue = self._service.open_queue(self._queue_name)
                except QueueNotFound:
                    if pause == 0:
                        logger().warning("waiting for queue %s, which no program has declared in %r yet",
                                         self._queue_name, self._service._name)
                except Error as error:
                    if not is_temporary(error):
                        raise
                    logger().warning("waiting for queue %s, which cannot be opened yet: %s", self._queue_name,
                                     error)
                pause = _QUEUE_POLL_SECONDS

    def _await_import(self, child: Child) -> None:
        if self._stopping.is_set():  # `_stop` did not see this child.
            child.kill()
        try:
            problem = child.connections[0].recv()
        except (EOFError, OSError):
            child.end()
            problem = f"its process {child.describe_end()}"
        if problem is not None:
            raise StartError(problem)
