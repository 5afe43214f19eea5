"""Sends a worker's replies and events, and the commands that Celery sends by itself, from a thread.

The hub would otherwise wait for a sync with each event, and stand still during an outage. Celery treats these
messages as transient on every broker, so those that cannot be sent are dropped. The results and errbacks
that the hub sends for a task are kept until the server is back.
"""

from __future__ import annotations

import collections
import contextlib
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from .._call import start_daemon
from .._errors import Closed, Error, PermissionDenied, StorageFull
from .._queue import Outgoing
from .._warnings import warn
from ._attempts import Attempt
from ._bindings import Bindings
from ._control import is_control_exchange, is_reply_exchange, reply_queue_name
from ._fanout import Fanout
from ._keeper import Keeper
from ._patience import ROOM_SECONDS_MAX
from ._queues import MISSING, OUTAGES, Queues

_WAITING_MAX = 10_000
_BATCH_MAX = 500
_BATCH_SIZE_MAX = 4 * 1_024 * 1_024
_STALL_SECONDS = 2
_FLUSH_SECONDS = 10
_RETRY_SECONDS = 1


class Notice(NamedTuple):
    exchange: str
    routing_key: str
    body: str
    options: Mapping[str, Any]


class _Result(NamedTuple):
    """A result, an errback, or the declaration of its queue."""

    attempt: Attempt | None
    store: Callable[[], object]
    ended: threading.Event


def send_reply(queues: Queues, reply: Notice) -> None:
    with contextlib.suppress(*MISSING):  # The caller has stopped waiting.
        name = reply_queue_name(reply.exchange, reply.routing_key)
        queues.service.open_queue(name).send(reply.body, **reply.options)


class Notices:
    """Any thread may use it. Its own thread runs only while notices are waiting."""

    def __init__(self, queues: Queues, bindings: Bindings, fanout: Fanout, keeper: Keeper) -> None:
        self._queues = queues
        self._bindings = bindings
        self._fanout = fanout
        self._keeper = keeper
        # The code of the last failure for each destination, which is logged only when it changes.
        self._failures: dict[str, str] = {}
        self._progress_at = 0.0
        # Since when the disk has had no room for results. Those that wait together share one limit.
        self._full_since: float | None = None
        # It guards the fields below. A signal handler may send an event while its thread holds it.
        self._lock = threading.RLock()
        # Replies go first, because a liveness probe waits only for a second.
        self._control: collections.deque[Notice] = collections.deque(maxlen=_WAITING_MAX)
        self._events: collections.deque[Notice] = collections.deque(maxlen=_WAITING_MAX)
        self._results: collections.deque[_Result] = collections.deque()
        self._thread: threading.Thread | None = None
        # With eventlet on Python 3.13 or newer, a join of the thread would raise at its timeout.
        self._thread_ended = threading.Event()

    def send(self, notice: Notice) -> None:
        with self._lock:
            waiting = self._control if is_control_exchange(notice.exchange) else self._events
            waiting.append(notice)
        self._ensure_thread()

    def store_result(self, attempt: Attempt | None, store: Callable[[], object]) -> None:
        """Waits unless the server has stopped answering. The attempt is not settled before this has ended."""
        result = _Result(attempt, store, threading.Event())
        if attempt is not None:
            attempt.begin_background_send()
        with self._lock:
            self._results.append(result)
        self._ensure_thread()
        result.ended.wait(max(self._progress_at + _STALL_SECONDS - time.monotonic(), 0))

    def has_results(self) -> bool:
        return bool(self._results)

    def _ensure_thread(self) -> None:
        with self._lock:
            if self._thread is None:
                self._progress_at = time.monotonic()
                self._thread_ended = threading.Event()
                self._thread = start_daemon("peerq notices", self._run)

    def flush(self) -> None:
        """Waits until all notices are sent, unless the server does not answer."""
        deadline = time.monotonic() + _FLUSH_SECONDS
        while self._thread is not None:
            seconds = min(deadline, self._progress_at + _STALL_SECONDS) - time.monotonic()
            if seconds <= 0:
                if self._results:
                    warn("%d results are not stored yet, and are lost if the worker ends", len(self._results))
                return
            self._thread_ended.wait(seconds)

    def _run(self) -> None:
        process = os.getpid()  # A greenlet survives a fork.
        while os.getpid() == process and (batch := self._take_batch()):
            if isinstance(batch, _Result):
                self._store(batch)
                continue
            exchange = batch[0].exchange
            with self._logging_failure(exchange):
                if is_reply_exchange(exchange):
                    send_reply(self._queues, batch[0])
                elif is_control_exchange(exchange):
                    self._fanout.publish(exchange, batch[0].body, batch[0].options)
                else:
                    self._send_events(exchange, batch)

    def _store(self, result: _Result) -> None:
        try:
            result.store()
            self._progress_at = time.monotonic()
            self._full_since = None
        except Error as error:
            if isinstance(error, OUTAGES) or (isinstance(error, StorageFull) and self._may_wait_for_room()):
                time.sleep(_RETRY_SECONDS)  # A second copy is better than none.
                return
            warn("the result or errback of a task was not stored: %s", error)
            if result.attempt is not None:
                result.attempt.note_failed_send(error)
        with self._lock:
            self._results.popleft()
            if not self._results:
                self._full_since = None
        if result.attempt is not None:
            result.attempt.end_background_send()
        result.ended.set()

    def _may_wait_for_room(self) -> bool:
        self._full_since = self._full_since or time.monotonic()
        return time.monotonic() < self._full_since + ROOM_SECONDS_MAX

    def _take_batch(self) -> list[Notice] | _Result:
        """Returns a reply, a command, a result, or events of one exchange. If none, the thread must end."""
        with self._lock:
            if self._control:
                return [self._control.popleft()]
            if self._results:
                return self._results[0]
            if not self._events:
                self._thread = None
                self._thread_ended.set()
                return []
            batch = [self._events.popleft()]
            size = len(batch[0].body)
            while self._events and len(batch) < _BATCH_MAX and self._events[0].exchange == batch[0].exchange:
                size += len(self._events[0].body)
                if size > _BATCH_SIZE_MAX:
                    break
                batch.append(self._events.popleft())
            return batch

    def _send_events(self, exchange: str, events: list[Notice]) -> None:
        # An idle worker would otherwise ask for the bindings every two seconds.
        stale_ok = all(each.routing_key == "worker.heartbeat" for each in events)
        bindings = self._bindings.find(exchange, stale_ok=stale_ok)
        by_queue = collections.defaultdict(list)
        for event in events:
            for name in {each.queue for each in bindings if each.matches(event.routing_key)}:
                by_queue[name].append(Outgoing(event.body, **event.options))
        for name, messages in by_queue.items():
            with self._logging_failure(name):
                try:
                    self._queues.use(name, lambda queue: queue.send_batch(messages))
                except MISSING:
                    self._bindings.remove_queue(name)
        if by_queue:
            self._keeper.sweep_if_due()  # A monitor may have died.

    @contextlib.contextmanager
    def _logging_failure(self, destination: str) -> Iterator[None]:
        try:
            yield
        except Closed:
            return
        except Error as error:
            if is_control_exchange(destination) and isinstance(error, PermissionDenied):
                self._keeper.warn_of_no_control(error)
            elif self._failures.get(destination) != error.code:
                self._failures[destination] = error.code
                warn("transient messages for %s were dropped: %s", destination, error)
        else:
            self._failures.pop(destination, None)
            self._progress_at = time.monotonic()
