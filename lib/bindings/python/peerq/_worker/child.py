"""A child of `python -m peerq work`. It runs the handler, while the supervisor holds the leases.

Each slot has a private connection to the supervisor, on which bodies travel as plain bytes:

    child:       None when the handler is imported, or else why it is not (only on the first connection)
    supervisor:  an Assignment
    child:       ("started",)
    child:       any number of ("call", name, arguments, keywords), each answered with a Reply
    child:       ("ended", FailOptions or None, whether the message is settled or will be, ForwardedSteps)

On the control socket, the supervisor sends STOP_REQUEST, and the child sends a byte to ask for its shutdown.
"""

from __future__ import annotations

import contextlib
import ctypes
import faulthandler
import functools
import importlib
import itertools
import logging
import os
import re
import signal
import socket
import struct
import threading
import traceback
import weakref
from datetime import timedelta
from multiprocessing.connection import Connection
from typing import Any, NamedTuple, cast

import peerq

from .. import _service
from .._call import Call, Shutdown, has_gevent_threads, quick_wait_ms, wait_until_readable
from .._errors import Error, Forked, InvalidArgument, InvalidReceipt, LeaseExpired
from .._member import Member, ServiceState
from .._message import Message, _describe
from .._native import Handle, decode, library
from .._options import Entries
from .._steps import Step
from .._warnings import printable
from .job import FailOptions, Handler, Job, JobRunner, StopCause, check_handler, counted_failure
from .stop_signals import stop_signals

# The number of a job, and a StopCause.
STOP_REQUEST = struct.Struct("QB")
# It names no job: the worker has begun to stop, and its jobs have their grace period.
SHUTDOWN_NOTICE = STOP_REQUEST.pack(0, 0)
# It makes a child print the stacks of its threads and die, even if a job holds the GIL.
DUMP_SIGNAL = signal.SIGRTMAX - 3
_PR_SET_PDEATHSIG = 1
_STANDARD_ERROR = 2


class Assignment(NamedTuple):
    number: int
    timeout: float
    body: bytes
    fields: dict[str, bytes]
    packed_attributes: bytes


class Target(NamedTuple):
    """A queue or topic of the child. One that it opens again gets a new number, since it may be a new one."""

    kind: str
    name: str
    number: int


# The sends that a handler has returned.
ForwardedSteps = list[tuple[Target, bytes, Entries]]


class Reply(NamedTuple):
    value: object
    error: Exception | None
    is_settled: bool


def configure_logging() -> None:
    """It has no effect if the handler's module has configured the root logger."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s [%(process)d] %(levelname)s %(message)s")


def _yield_until_readable(source: Connection | socket.socket) -> None:
    """The handler's module may have turned threads into greenlets. A plain read would block them all."""
    if has_gevent_threads():
        importlib.import_module("gevent.socket").wait_read(source.fileno())
    elif quick_wait_ms() == 0:
        wait_until_readable(source.fileno())


class ForwardedMessage(Message):
    """Stands in for the supervisor's Message, to which it forwards every call that needs the lease."""

    _is_forwarded = True

    def __init__(self, assignment: Assignment, connection: Connection) -> None:
        super().__init__(Handle(library.peerq_message_free), assignment.body)
        self._assignment = assignment
        self._process = os.getpid()
        self._lock = threading.Lock()
        # None when the job has ended.
        self._connection: Connection | None = connection

    def _forward(self, name: str, /, *arguments: object, **keywords: object) -> Any:
        if os.getpid() != self._process:
            raise Forked("the message belongs to the process that runs its job")
        values = [bytes(each) if isinstance(each, memoryview) else each for each in arguments]
        with self._lock:
            if self._connection is None:
                raise LeaseExpired("the job has ended, and the worker has settled its message")
            self._connection.send(("call", name, values, keywords))
            try:
                _yield_until_readable(self._connection)
            finally:  # After a `gevent.Timeout`, the next call must not get this reply.
                reply: Reply = self._connection.recv()
                self._settled |= reply.is_settled
        if reply.error is None:
            return reply.value
        try:
            raise reply.error
        finally:
            del reply  # It would form a cycle with the traceback.

    async def _forward_async(self, name: str, /, *arguments: object, **keywords: object) -> Any:
        import asyncio

        return await asyncio.to_thread(self._forward, name, *arguments, **keywords)

    def _detach(self) -> None:
        with self._lock:
            self._connection = None

    def _lookup(self, name: bytes) -> str:
        return decode(self._assignment.fields.get(name.decode(), b""))

    def _packed_attributes(self) -> bytes:
        return self._assignment.packed_attributes

    @property
    def failure(self) -> peerq.Failure:
        return cast(peerq.Failure, self._forward("failure"))

    @property
    def group_parked(self) -> bool:
        return bool(self._forward("group_parked"))

    @property
    def lease_left(self) -> timedelta:
        try:
            return cast(timedelta, self._forward("lease_left"))
        except LeaseExpired:
            return timedelta()

    def _is_settled_by_job(self) -> bool:
        """The supervisor does not know of a commit here, and takes its ack for a cancellation."""
        transaction = self._transaction()
        is_committing = isinstance(transaction, peerq.Transaction) and transaction._is_over
        return is_committing or self._settled

    def _was_cancelled(self) -> bool:
        try:
            return bool(self._forward("_was_cancelled")) and not self._is_settled_by_job()
        except LeaseExpired:
            return False

    def _settle_only(self, messages: list[Message], action: str, options: dict[str, object]) -> Call[None]:
        """Only the end of a `with` block comes here. Unlike that of the base class, it blocks."""
        if messages:
            self._forward(action, **options)
        return Call.finished(None)

    def _leave(self, exception: BaseException | None) -> Call[None]:
        if exception is None or isinstance(exception, Exception):
            return super()._leave(exception)
        return Call.finished(None)  # The worker itself judges cancellations and exits.

    def _needs_plain_ack(self) -> bool:
        return False

    async def __aexit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        import asyncio

        self._close_scope()
        await asyncio.to_thread(self.__exit__, kind, exception, traceback)


# The public methods that need the lease are those with an asynchronous form.
for _name in [each.removesuffix("_async") for each in dir(Message) if re.fullmatch(r"[a-z]\w*_async", each)]:
    setattr(ForwardedMessage, _name, functools.partialmethod(ForwardedMessage._forward, _name))
    setattr(ForwardedMessage, f"{_name}_async",
            functools.partialmethod(ForwardedMessage._forward_async, _name))


class _Targets:
    """Names the queues and topics of returned sends for the supervisor, which opens them on its service."""

    def __init__(self) -> None:
        self._known: weakref.WeakKeyDictionary[Member, Target] = weakref.WeakKeyDictionary()
        self._same_services: weakref.WeakSet[ServiceState] = weakref.WeakSet()
        self._numbers = itertools.count()

    def name_of(self, member: Member, message: Message) -> Target:
        if (target := self._known.get(member)) is None:
            target = Target(member._kind, member.name, next(self._numbers))
            if message._settled:  # Nothing will be sent, and the receipt can no longer be checked.
                return target
            if member._service not in self._same_services:
                self._check_service(member, message)
            self._known[member] = target
        return target

    def _check_service(self, member: Member, message: Message) -> None:
        """Only the supervisor's service honours the receipt, and only for the supervisor's user."""
        longer = 2 * message.lease_left + timedelta(seconds=1)
        try:
            queue = cast(peerq.Service, member._service).open_queue(message.queue_name)
            queue.settle(message.receipt, "extend", visibility_timeout=longer)
        except (peerq.QueueNotFound, InvalidReceipt, peerq.PermissionDenied) as error:
            raise InvalidArgument(f"the {member._kind} {member.name} must come from the directory that the "
                                  "worker serves, or from its server and user") from error
        self._same_services.add(member._service)


class _ChildJob(Job):
    def __init__(self, message: Message, assignment: Assignment, targets: _Targets) -> None:
        super().__init__(message, assignment.number, assignment.timeout)
        self._targets = targets
        self.steps: ForwardedSteps = []

    def prepare_sends(self, steps: list[Step], is_stopping: bool) -> FailOptions | None:
        try:
            self.steps = [(self._targets.name_of(member, self.message), body, entries)
                          for member, body, entries in steps]
        except Error as error:
            return self.fail_with(error, is_stopping)
        return None


class _Slots:
    def __init__(self, handler: Handler) -> None:
        self._targets = _Targets()
        self._runner = JobRunner(handler)
        self._jobs: dict[int, Job] = {}  # by number
        self._shutdown = Shutdown()

    def serve(self, connection: Connection) -> None:
        with connection, contextlib.suppress(EOFError, ConnectionError):
            while True:
                _yield_until_readable(connection)
                self._process(connection.recv(), connection)

    def _process(self, assignment: Assignment, connection: Connection) -> None:
        message = ForwardedMessage(assignment, connection)
        message._consumer_shutdown = self._shutdown
        job = _ChildJob(message, assignment, self._targets)
        self._jobs[job.number] = job
        connection.send(("started",))
        self._runner.run(job)
        del self._jobs[job.number]
        if isinstance(job.exception, (SystemExit, KeyboardInterrupt)) and not job.stop_cause:
            # The worker goes on, so an attempt that did not count would be repeated for ever.
            failure = job.report(counted_failure(_describe(job.exception)))
        else:
            failure = job.conclude(job.stop_cause is StopCause.SHUTDOWN)
        job.free_variables()
        message._detach()
        is_left_to_transaction = failure is None and message._transaction() is not None
        connection.send(("ended", failure, message._settled or is_left_to_transaction, job.steps))

    def obey(self, control: socket.socket) -> None:
        with contextlib.suppress(ConnectionError):
            while True:
                _yield_until_readable(control)
                request = control.recv(STOP_REQUEST.size)
                if not request:
                    return
                if request == SHUTDOWN_NOTICE:
                    self._shutdown.begin()
                    continue
                number, cause = STOP_REQUEST.unpack(request)
                job = self._jobs.get(number)
                if job is None:
                    continue
                message = cast(ForwardedMessage, job.message)
                if cause != StopCause.CANCELLATION or not message._is_settled_by_job():
                    job.ask_to_stop(StopCause(cause))


def _import_handler(name: str) -> Handler:
    module, _, path = name.partition(":")
    handler: Any = importlib.import_module(module)
    for attribute in path.split("."):
        handler = getattr(handler, attribute)
    check_handler(handler)
    return cast(Handler, handler)


def _describe_import_error(error: BaseException) -> str:
    """Adds the part of the traceback that is in the user's code."""
    machinery = (os.path.dirname(peerq.__file__) + os.sep, importlib.__file__, "<frozen importlib")
    frames = [frame for frame in traceback.extract_tb(error.__traceback__)
              if not frame.filename.startswith(machinery)]
    return f"{printable(_describe(error))}\n{''.join(traceback.format_list(frames))}".rstrip()


def main(handler_name: str, supervisor: int, control_descriptor: int, descriptors: list[int]) -> None:
    # Without the supervisor the leases end, and the jobs must not go on. This works even if the GIL is held.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
    if os.getppid() != supervisor:
        return
    for descriptor in (control_descriptor, *descriptors):
        os.set_inheritable(descriptor, False)
    control = socket.socket(fileno=control_descriptor)
    first, *others = map(Connection, descriptors)
    faulthandler.register(DUMP_SIGNAL, file=_STANDARD_ERROR, chain=True)
    # The handler may open the directory too. A process that can be killed at any time is a poor host.
    _service.open_defaults["yield_host"] = True
    try:
        slots = _Slots(_import_handler(handler_name))
    except BaseException as error:
        first.send(_describe_import_error(error))
        return
    configure_logging()

    def ask_for_shutdown() -> None:
        with contextlib.suppress(OSError):
            control.send(b"\0", socket.MSG_DONTWAIT)

    # A service manager such as systemd signals all processes at once.
    with contextlib.suppress(KeyboardInterrupt), stop_signals(ask_for_shutdown):
        threading.Thread(target=slots.obey, args=[control], name="peerq control", daemon=True).start()
        for connection in others:
            threading.Thread(target=slots.serve, args=[connection], daemon=True).start()
        first.send(None)
        # With one slot, jobs run on the thread that imported the module, as sqlite3 and `signal` require.
        slots.serve(first)
