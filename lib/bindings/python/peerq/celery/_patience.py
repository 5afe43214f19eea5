"""Lets what a task sends outlast an outage, as the task's ack does.

Celery acknowledges a task even if it could not send the rest of its chain, which would then be lost.
"""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Callable
from types import FrameType
from typing import TypeVar

from .._errors import warn
from ._queues import OUTAGES
from ._settings import Settings, is_pool_child

T = TypeVar("T")
OUTAGE_SECONDS_MAX = 3_600
"""How long a worker's acks, and the sends of its tasks, wait for the server."""

_PAUSE_SECONDS = 0.5
# A worker runs each task through one of these functions. An eager task in a web process uses neither.
_TRACERS = {("celery.app.trace", "fast_trace_task"), ("celery.app.trace", "trace_task_ret")}
_PUBLISHERS = {("kombu.messaging", "publish"), ("peerq.celery", "basic_publish")}
_CHECKS = {("kombu.connection", "connect"), ("kombu.connection", "ensure_connection")}
# These send events, or belong to the worker itself.
_OTHER_SENDERS = ("celery.app.events", "celery.events.", "celery.worker.", "peerq.celery._notices")


def is_send_of_task() -> bool:
    """Whether a worker's task is making this call. Events, checks and sends with a timeout do not count.

    Only the call stack tells, because kombu connects and declares queues before it passes on the message.
    """
    state = sys.modules.get("celery.worker.state")
    if state is None:
        return False
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        function = (module, frame.f_code.co_name)
        if function in _TRACERS:
            return True
        if function in _CHECKS or module.startswith(_OTHER_SENDERS):
            return False
        if function in _PUBLISHERS and frame.f_locals.get("timeout") is not None:
            return False
        frame = frame.f_back
    # The caller may be a thread or a greenlet that a task has started.
    if is_pool_child():
        return threading.current_thread() is not threading.main_thread()
    return bool(getattr(state, "active_requests", None))


def outlasting_outage(settings: Settings, action: Callable[[], T]) -> T:
    """Calls `action`. For a task's send, it repeats that while no server or leader answers."""
    began = time.monotonic()
    has_warned = False
    while True:
        try:
            return action()
        except OUTAGES as error:
            seconds = settings.call_timeout() or OUTAGE_SECONDS_MAX
            if time.monotonic() + _PAUSE_SECONDS >= began + seconds or not is_send_of_task():
                raise
            if not has_warned:
                warn("a task waits for the server, for up to %gs: %s", seconds, error)
                has_warned = True
        time.sleep(_PAUSE_SECONDS)
