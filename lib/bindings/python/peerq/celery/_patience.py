"""Lets what a task sends wait for the server and for room, and tells the running attempts of that wait."""

from __future__ import annotations

import contextlib
import contextvars
import sys
import threading
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import NamedTuple, TypeVar

from .._errors import Error, StorageFull
from .._warnings import warn
from ._attempts import Attempt
from ._queues import OUTAGES
from ._settings import Settings, is_pool_child

T = TypeVar("T")
OUTAGE_SECONDS_MAX = 3_600
"""How long a worker's acks, and the sends of its tasks, wait for the server."""
ROOM_SECONDS_MAX = 60
"""How long those sends wait for room on a full disk. The tasks that would make room may be waiting behind."""

_PAUSE_SECONDS = 0.5
_NOTABLE_SECONDS = 0.05
_TRACERS = {("celery.app.trace", "fast_trace_task"), ("celery.app.trace", "trace_task_ret")}
_PUBLISHERS = {("kombu.messaging", "publish"), ("peerq.celery", "basic_publish")}
_CHECKS = {("kombu.connection", "connect"), ("kombu.connection", "ensure_connection")}
_EVENT_SENDERS = ("celery.app.events", "celery.events.")
_WORKER_SENDERS = ("celery.worker.", "peerq.celery._notices")


class Sender(NamedTuple):
    """The task for which the current thread or greenlet sends."""

    attempt: Attempt | None
    is_worker: bool = False
    """The worker itself reports the task's end, and its event loop must not wait."""


sender: contextvars.ContextVar[Sender | None] = contextvars.ContextVar("peerq sender", default=None)
_running: set[Attempt] = set()
# When each running send of this process began. A task can wait for the connection of another task's send.
_sends: dict[object, float] = {}


def begin_task(attempt: Attempt | None) -> None:
    sender.set(Sender(attempt))
    if attempt is not None:
        if attempt.is_copy:  # The signal of a soft time limit may have interrupted any cleanup.
            _running.clear()
            _sends.clear()
        attempt.began_at = time.monotonic()
        _running.add(attempt)


def end_task(attempt: Attempt | None) -> None:
    sender.set(None)
    if attempt is not None:
        attempt.note_wait(_oldest_send())
        _running.discard(attempt)


def _oldest_send() -> float | None:
    return min(_sends.copy().values(), default=None)


def _report_sends() -> None:
    if is_pool_child():
        for attempt in _running.copy():
            attempt.report_send(_oldest_send())


@contextlib.contextmanager
def sending() -> Iterator[None]:
    """Encloses a send, or a step of one. `failed_send` recognizes the errors that leave it."""
    key = object()
    began = _sends[key] = time.monotonic()
    try:
        if len(_sends) == 1:
            _report_sends()
        yield
    except Error as error:
        vars(error)["_is_from_send"] = True
        raise
    finally:
        is_oldest = _oldest_send() == began
        _sends.pop(key, None)
        if time.monotonic() >= began + _NOTABLE_SECONDS:
            for attempt in _running.copy():
                attempt.note_wait(began)
            if (current := sender.get()) is not None and current.attempt is not None:
                current.attempt.note_wait(began)  # Its errback may be sent after its run.
        if is_oldest:
            _report_sends()


def failed_send(exception: BaseException) -> Error | None:
    return exception if isinstance(exception, Error) and "_is_from_send" in vars(exception) else None


def _may_be_thread_of_task() -> bool:
    """No signal tells of a thread or a greenlet that a task has started."""
    if is_pool_child():
        return threading.current_thread() is not threading.main_thread()
    return bool(getattr(sys.modules["celery.worker.state"], "active_requests", None))


def is_send_of_task() -> bool:
    """Whether this call is made for a worker's task. Events, checks and sends with a timeout do not count.

    Only the call stack shows those, because kombu connects and declares queues before it passes on a message.
    """
    is_known = sender.get() is not None
    if not is_known and "celery.worker.state" not in sys.modules:
        return False
    others = _EVENT_SENDERS if is_known else _EVENT_SENDERS + _WORKER_SENDERS
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        function = (module, frame.f_code.co_name)
        # The program's receivers of `task_prerun` come first, and `on_failure` can follow `task_postrun`.
        if function in _TRACERS:
            return True
        if function in _CHECKS or module.startswith(others):
            return False
        if function in _PUBLISHERS and frame.f_locals.get("timeout") is not None:
            return False
        frame = frame.f_back
    return is_known or _may_be_thread_of_task()


def patiently(settings: Settings, action: Callable[[], T]) -> T:
    """Calls `action`. For a task's send, it repeats that while no leader answers or the disk is full."""
    began = time.monotonic()
    full_since = None
    has_warned = False
    with sending():
        while True:
            try:
                return action()
            except (*OUTAGES, StorageFull) as error:
                awaited, since, seconds = "the server", began, settings.call_timeout() or OUTAGE_SECONDS_MAX
                if isinstance(error, StorageFull):
                    if error.may_have_happened:  # Each repeat would store further copies in other topics.
                        raise
                    full_since = full_since or time.monotonic()
                    awaited, since, seconds = "room", full_since, min(seconds, ROOM_SECONDS_MAX)
                if time.monotonic() + _PAUSE_SECONDS >= since + seconds or not is_send_of_task():
                    raise
                if not has_warned:
                    warn("a task waits for %s, for up to %gs: %s", awaited, seconds, error)
                    has_warned = True
            time.sleep(_PAUSE_SECONDS)
