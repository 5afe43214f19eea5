"""One run of a handler: asking it to stop, judging how it ended, and logging that."""

from __future__ import annotations

import contextlib
import enum
import inspect
import itertools
import logging
import math
import sys
import textwrap
import threading
import time
import traceback
import weakref
from collections.abc import Awaitable, Callable, Iterator, Sequence
from types import CoroutineType, FrameType
from typing import TYPE_CHECKING, Any

from .._errors import Error, chain_of, is_temporary
from .._message import Batch, Message, failure_of, handled_message, handler_failure
from .._native import Handle, create, invoke, library
from .._results import LoopHandle
from .._steps import PlannedSteps, Step, add_steps
from .._warnings import get_logger, print_to_default_log, printable
from .returned import Returned

if TYPE_CHECKING:
    import asyncio

# It takes a Message, or a list of them.
Handler = Callable[[Any], object]
# The options of PEERQ_FAIL, from which the library decides what happens to the message.
FailOptions = dict[str, object]
# The message returns at once, and the attempt does not count.
INTERRUPTED: FailOptions = {"cause": "stopped"}


def counted_failure(reason: str) -> FailOptions:
    return {"cause": "counted", "reason": reason}


def is_held_back(failure: FailOptions) -> bool:
    """Whether the job's transaction only found a full queue, so that the library will count no attempt."""
    return failure.get("cause") == "held_back"


def _indent_and_escape(parts: list[str]) -> str:
    lines = "".join(parts).rstrip("\n").split("\n")
    return textwrap.indent("\n".join(map(printable, lines)), "  ")


def _escape_traceback(record: logging.LogRecord) -> bool:
    """An exception often quotes a message's body, which must not control a terminal or imitate a log line."""
    if record.exc_info:
        record.exc_text = _indent_and_escape(traceback.format_exception(*record.exc_info))
    return True


def logger() -> logging.Logger:
    return get_logger("peerq.worker")


def log_job(message: Message, level: int, text: str) -> None:
    logger().log(level, "queue %s: job %s %s", message.queue_name, message.id, printable(text))


def _print_if_unhandled(record: logging.LogRecord) -> bool:
    """Takes the place of `logging.lastResort`, which would make the jobs wait for a full standard error."""
    if record.levelno < logging.WARNING or logger().hasHandlers():
        return True
    print_to_default_log(record.levelno >= logging.ERROR, logging.Formatter().format(record))
    return False


logger().addFilter(_escape_traceback)
logger().addFilter(_print_if_unhandled)


def _awaiting_frames(coroutine: Any) -> Iterator[tuple[FrameType, int]]:
    """`Task.get_stack` has only the outermost frame of a suspended coroutine."""
    while frame := getattr(coroutine, "cr_frame", None):
        yield frame, frame.f_lineno
        coroutine = coroutine.cr_await


def check_handler(handler: Handler, takes_batches: bool = False) -> None:
    """Refuses a handler that would fail every job."""
    argument = "list of messages" if takes_batches else "Message"
    if not callable(handler):
        raise TypeError(f"handler must be a function that takes a {argument}, not {type(handler).__name__}")
    if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise TypeError("handler must not contain `yield`, because calling it would not run it")
    try:
        with contextlib.suppress(ValueError):  # Some built-in functions have no signature.
            inspect.signature(handler, follow_wrapped=False).bind(None)
    except TypeError as error:
        raise TypeError(f"handler must take one argument, the {argument}: {error}") from None


class StopCause(enum.IntEnum):
    TIMEOUT = 1
    SHUTDOWN = 2
    CANCELLATION = 3


class Job:
    """One thread runs the job, and any other may ask it to stop. Times are those of `time.monotonic`."""

    # What the handler raised or returned.
    exception: BaseException | None = None
    # What failed the message in a `with` block. The handler may have caught it afterwards.
    block_exception: BaseException | None = None
    # An error in the handler's code that every retry would repeat. It ends the worker.
    fatal_error: Exception | None = None
    # The native transaction with the sends that the handler has returned.
    _sends: Handle | None = None
    # A cancellation sets only `is_cancelled`, because the timeout and the grace period still apply after it.
    stop_cause: StopCause | None = None
    asked_at = math.inf
    is_cancelled = False
    # It has ignored the request to stop for too long.
    is_unresponsive = False
    # The handler knows of the request, so a normal return no longer means that its work is done.
    _has_seen_request = False
    _task: asyncio.Task[None] | None = None
    _returned: Returned | None = None
    # Where the handler is running. Under gevent, it has a greenlet instead of a thread.
    _thread_id = 0
    _greenlet: object = None
    _awaitable: Awaitable[object] | None = None

    def __init__(self, message: Message, number: int, timeout: float) -> None:
        self.message = message
        self.messages: Sequence[Message] = (message,)
        self.number = number
        self.deadline = time.monotonic() + timeout
        self._timeout = timeout

    def name(self) -> str:
        return f"job {self.message.id}"

    def leased(self) -> Message | Batch:
        return self.message

    def log(self, level: int, text: str, exception: BaseException | None = None) -> None:
        logger().log(level, "queue %s: %s %s", self.message.queue_name, self.name(), printable(text),
                     exc_info=exception)

    def log_stack(self, text: str) -> None:
        """Logs where the handler is, if it is running in this process."""
        if frames := self._frames():
            stack = _indent_and_escape(traceback.StackSummary.extract(iter(frames)).format())
            logger().warning("queue %s: %s %s, and is at (most recent call last):\n%s",
                             self.message.queue_name, self.name(), text, stack)

    def _frames(self) -> list[tuple[FrameType, int]]:
        if self._awaitable is not None and not getattr(self._awaitable, "cr_running", False):
            return list(_awaiting_frames(self._awaitable))
        innermost = getattr(self._greenlet, "gr_frame", None) or sys._current_frames().get(self._thread_id)
        if innermost is None:
            return []
        callers = (Job.call.__code__, Job.finish.__code__)
        frames = itertools.takewhile(lambda each: each[0].f_code not in callers,
                                     traceback.walk_stack(innermost))
        return list(frames)[::-1]

    def ask_to_stop(self, cause: StopCause) -> None:
        if cause is StopCause.TIMEOUT:
            self.log_stack("has reached its timeout")
        if cause is StopCause.CANCELLATION:
            self.is_cancelled = True
        else:
            self.stop_cause = cause
            self.asked_at = time.monotonic()
        if task := self._task:
            with contextlib.suppress(RuntimeError):  # The loop has closed.
                task.get_loop().call_soon_threadsafe(self._cancel)

    def _cancel(self) -> None:
        if self._task is not None:
            self._has_seen_request = True
            self._task.cancel()
            self._task = None

    def has_cancelled_message(self) -> bool:
        return any(message._was_cancelled() for message in self.messages)

    def _has_lost_lease(self) -> bool:
        return any(message._has_lost_lease() for message in self.messages)

    def _check_cancelled(self) -> bool:
        if not self.is_cancelled and self.has_cancelled_message():
            self.is_cancelled = True
        return self.is_cancelled

    def is_stop_requested(self) -> bool:
        """For the handler, which knows of the request from then on."""
        if self.stop_cause or self._check_cancelled() or self._has_lost_lease():
            self._has_seen_request = True
        return self._has_seen_request

    def take_block_exception(self, exception: BaseException) -> bool:
        """A `with` block fails a message. Returns whether that fails the job, whose worker then logs it."""
        self.block_exception = exception
        return True

    def _argument(self) -> object:
        return self.message

    def call(self, handler: Handler) -> Awaitable[object] | None:
        """Calls the handler. If this returns an awaitable, the job continues with `finish`."""
        for message in self.messages:
            message._job = self
        self._thread_id = threading.get_ident()
        if current_greenlet := getattr(sys.modules.get("greenlet"), "getcurrent", None):
            self._greenlet = current_greenlet()
        outer = handled_message.set(weakref.ref(self.message))
        try:
            result = handler(self._argument())
            if result is None or isinstance(result, CoroutineType):
                return result
            return self._rest_after(result, may_block=True)
        except BaseException as exception:
            self.exception = exception
        finally:
            handled_message.reset(outer)
            self._thread_id = 0
            self._greenlet = None
        return None

    def _rest_after(self, result: object, may_block: bool = False) -> Awaitable[object] | None:
        """Judges the result of the handler, or of something that it returned. Returns what is left."""
        if result is None and self._returned is None:
            return None
        if self._returned is None:
            self._returned = Returned()
        rest = self._returned.rest_after(result, may_block)
        self.exception = self._returned.exception
        return rest

    async def finish(self, rest: Awaitable[object]) -> None:
        """Run it in a task of its own, which a request to stop cancels."""
        import asyncio

        handled_message.set(weakref.ref(self.message))
        self._task = asyncio.current_task()
        self._awaitable = rest
        self._thread_id = threading.get_ident()
        if self.stop_cause or self.is_cancelled:
            self._cancel()
        try:
            while (awaited := self._awaitable) is not None:
                result = await awaited
                # The rows and connections of some libraries are awaitables that return themselves.
                self._awaitable = None if result is awaited else self._rest_after(result)
        except BaseException as exception:
            self.exception = exception
        self._thread_id = 0
        self._task = self._awaitable = None

    def free_variables(self) -> None:
        """Call it before the message returns, because the next attempt may need the same files and locks.

        A traceback refers to the handler's variables, and through them often to its own exception.
        `traceback.clear_frames` would close other jobs' coroutines that share an exception.
        """
        self._returned = None
        if self.exception is None and self.block_exception is None:
            return
        for exception in (self.exception, self.block_exception):
            for each in chain_of(exception, with_hidden=True):
                BaseException.with_traceback(each, None)  # A frozen dataclass would refuse an assignment.
        self.exception = self.block_exception = None

    def overdue_reason(self) -> str | None:
        if self.stop_cause is StopCause.TIMEOUT or time.monotonic() > self.deadline:
            return f"the job exceeded its timeout of {self._timeout:g}s"
        return None

    def conclude(self, is_stopping: bool) -> FailOptions | None:
        """Call it when the handler has ended. Returns None unless the message has to return."""
        for message in self.messages:
            message._job = None
        if self.exception is None and isinstance(self.block_exception, Exception):
            self.exception = self.block_exception
        if reason := self.overdue_reason():
            failure = counted_failure(reason)
        elif self._has_seen_request and self.stop_cause is StopCause.SHUTDOWN:
            failure = INTERRUPTED
        elif self.exception is not None:
            failure = failure_of(self.message, self.exception, is_stopping)
        elif self._has_seen_request:
            failure = counted_failure("the job lost its lease")
        elif self._returned is not None and self._returned.result is False:
            failure = handler_failure(self.message, "the handler returned False", is_stopping)
        else:
            return self._accept_result(is_stopping)
        return self.report(failure)

    def _accept_result(self, is_stopping: bool) -> FailOptions | None:
        """For a handler that has not failed."""
        if self._returned is None or not isinstance(self._returned.result, PlannedSteps):
            return None
        return self._accept_steps(self._returned.result._steps, is_stopping)

    def _accept_steps(self, steps: list[Step], is_stopping: bool) -> FailOptions | None:
        if any(not each._settled and each._transaction() is not None for each in self.messages):
            # The library would delete the message first, and that transaction would lose its sends.
            return self.fail_with(TypeError("the handler has acked a message in a transaction that is still "
                                            "open; commit it before the handler returns"), is_stopping)
        return self.prepare_sends(steps, is_stopping) if steps else None

    def prepare_sends(self, steps: list[Step], is_stopping: bool) -> FailOptions | None:
        """Passes them to the library, which checks their options. Returns what `conclude` would."""
        loop = self.message._loop()
        assert loop is not None
        transaction, loop.transaction = loop.transaction, None
        try:
            transaction = transaction or create(library.peerq_transaction_new, library.peerq_transaction_free,
                                                loop.service)
            add_steps(transaction, steps)
        except Error as error:
            self.message._refusal = {}
            if library.peerq_transaction_too_large(transaction):
                self.message._refusal = {"cause": "too_large", "reason": f"{error.code}: {error}"}
            return self.fail_with(error, is_stopping)
        self._sends = transaction
        return None

    def fail_with(self, exception: Exception, is_stopping: bool) -> FailOptions | None:
        """For a result that the worker cannot carry out."""
        if isinstance(exception, Error) and is_temporary(exception):  # The handler has succeeded.
            return self.report(INTERRUPTED)
        self.exception = exception
        return self.report(failure_of(self.message, exception, is_stopping))

    def is_for_library(self, failure: FailOptions | None) -> bool:
        """Whether the job needs `leave_to_library` instead of an ack or a failure of its messages."""
        return self._sends is not None

    def leave_to_library(self, failure: FailOptions | None) -> None:
        """It never blocks. The library settles the job in the background, and logs what goes wrong."""
        loop = self.message._loop()
        assert loop is not None
        for message in self.messages:
            message._settled = True
        self._hand_over(loop, failure)

    def _hand_over(self, loop: LoopHandle, failure: FailOptions | None) -> None:
        invoke(library.peerq_consumer_ack_and, loop, self.message._handle, self._sends)
        loop.transaction = self._sends or loop.transaction

    def report(self, failure: FailOptions) -> FailOptions | None:
        """Logs why the job has not succeeded. Returns `failure`, or None if the job was cancelled."""
        if self._check_cancelled():
            self.message._settled = True
            self.log(logging.INFO, "was cancelled")
            return None
        return self._log_failure(failure)

    def _log_failure(self, failure: FailOptions) -> FailOptions:
        if failure.get("cause") == INTERRUPTED["cause"]:
            self.log(logging.WARNING, "was interrupted, which does not count as an attempt")
        elif is_held_back(failure):  # The library warns if it lasts.
            self.log(logging.DEBUG, f"will be retried without using an attempt: {failure['reason']}")
        else:
            text = f"failed on attempt {self.message.receive_count}: {failure['reason']}"
            self.log(logging.ERROR, text, self.exception)
        return failure


class JobRunner:
    """Runs jobs for threads. Asynchronous handlers share one event loop, which starts at its first use."""

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self._lock = threading.Lock()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._end_loop: Callable[[], object] = lambda: None

    def run(self, job: Job) -> None:
        rest = job.call(self._handler)
        if rest is not None:
            import asyncio

            asyncio.run_coroutine_threadsafe(job.finish(rest), self._event_loop()).result()

    def close(self) -> None:
        """No job may be running."""
        with self._lock:
            if self._loop is not None and not self._loop.is_closed():
                self._loop.call_soon_threadsafe(self._end_loop)
            self._loop = None

    def _event_loop(self) -> asyncio.AbstractEventLoop:
        import asyncio

        async def serve(started: threading.Event) -> None:
            ended = asyncio.Event()
            self._end_loop = ended.set
            self._loop = asyncio.get_running_loop()
            started.set()
            await ended.wait()

        with self._lock:
            if self._loop is None or self._loop.is_closed():  # `sys.exit` in any task ends the loop.
                started = threading.Event()
                threading.Thread(target=asyncio.run, args=[serve(started)], name="peerq loop",
                                 daemon=True).start()
                started.wait()
            assert self._loop is not None
            return self._loop
