"""Keeps a process's inboxes alive and bound. A thread does that, so the hub never waits for the server.

An inbox is a queue that gets commands, replies, events or the messages of a fan-out exchange.
"""

from __future__ import annotations

import contextlib
import enum
import math
import os
import threading
import time
import weakref
from collections.abc import Callable

from .._call import start_daemon
from .._errors import Closed, Error, NodeFailed, PermissionDenied, QueueDeleted, QueueNotFound, is_temporary
from .._queue import Queue
from .._warnings import warn
from ._bindings import Binding, Bindings
from ._fanout import Fanout
from ._queues import MISSING, Declaration, Queues
from ._reminders import Reminder, Reminders

ROUND_SECONDS = 120.0
# How long an auto-delete inbox outlives its last renewal, at least.
LIFETIME_SECONDS = 210.0
_OUTAGE_SECONDS = 20
_RETRY_SECONDS = 1
_RECHECK_SECONDS = 5
_RESTART_SECONDS = 24 * 3_600
_REMOVAL_PATIENCE_SECONDS = 2


def _next_round() -> float:
    """Rounds follow the wall clock, so that the renewals of all workers share one checkpoint of the node."""
    return time.monotonic() + ROUND_SECONDS - time.time() % ROUND_SECONDS


class Purpose(enum.Enum):
    COMMANDS = enum.auto()
    REPLIES = enum.auto()
    EVENTS = enum.auto()
    BROADCASTS = enum.auto()


class Inbox:
    """Times are those of `time.monotonic`."""

    def __init__(self, name: str, purpose: Purpose, declaration: Declaration, lifetime: float | None,
                 on_restored: Callable[[], None]) -> None:
        self.name = name
        self.purpose = purpose
        self.declaration = declaration
        # None unless the queue ends with its consumer.
        self.lifetime = lifetime
        self.on_restored = on_restored
        self.bindings: frozenset[Binding] = frozenset()
        # None while the queue is missing or refused.
        self.queue: Queue | None = None
        self.renew_at = -math.inf
        self.restart_at = -math.inf
        self.is_released = False
        # Held during calls to the server, so that a renewal cannot bring back a removed queue.
        self.lock = threading.Lock()

    @property
    def fanout_exchanges(self) -> list[str]:
        return [each.exchange for each in self.bindings if each.type == "fanout"]

    @property
    def reminder(self) -> Reminder:
        return Reminder(self.name, self.fanout_exchanges if self.purpose is Purpose.BROADCASTS else ())


class Keeper:
    """Any thread may use it. Its own thread ends with the last inbox, so that the service can close."""

    def __init__(self, queues: Queues, bindings: Bindings, fanout: Fanout) -> None:
        self._queues = queues
        self._bindings = bindings
        self._fanout = fanout
        self._reminders = Reminders(queues, bindings, fanout)
        self._removals: dict[str, threading.Event] = {}
        self._sweep_at = -math.inf
        self._warnings: set[str] = set()
        self._wakeup = threading.Event()
        self._lock = threading.Lock()  # It guards the next two fields.
        self._inboxes: weakref.WeakSet[Inbox] = weakref.WeakSet()
        self._is_running = False

    def wait_for_removal(self, name: str) -> None:
        """Call it before a name is used again."""
        if removed := self._removals.get(name):
            removed.wait()

    def establish(self, inbox: Inbox) -> None:
        """Creates and binds the queue in the caller's thread."""
        self.wait_for_removal(inbox.name)
        with inbox.lock:
            self._restore(inbox, restart=False)

    def keep(self, inbox: Inbox) -> None:
        with self._lock:
            self._inboxes.add(inbox)
        self._wake()

    def release(self, inbox: Inbox) -> None:
        """Removes an auto-delete queue. If the server does not answer soon, that is left to its reminder."""
        inbox.is_released = True
        with self._lock:
            self._inboxes.discard(inbox)
        self._wakeup.set()
        if inbox.lifetime is None or inbox.queue is None:
            return
        removed = threading.Event()  # With eventlet on Python 3.13 or newer, a join raises at its timeout.
        with self._lock:
            if start_daemon("peerq removal", lambda: self._remove(inbox, removed)) is None:
                return
            self._removals[inbox.name] = removed
        removed.wait(_REMOVAL_PATIENCE_SECONDS)

    def report_loss(self, inbox: Inbox, error: Error) -> None:
        """The queue cannot be read. The keeper restores it as soon as it can."""
        inbox.queue = None
        inbox.renew_at = _next_round() if isinstance(error, PermissionDenied) else -math.inf
        if isinstance(error, MISSING):
            warn("the queue %s was deleted, and is created again", inbox.name)
        else:
            self._warn_of(inbox, error)
        self._wake()

    def sweep_if_due(self) -> None:
        """Removes the inboxes of dead processes, in the background."""
        if time.monotonic() >= self._sweep_at:
            self._wake()

    def warn_of_no_control(self, error: Error) -> None:
        self._warn_once("this process continues without some or all of Celery's remote control", error)

    def _warn_of(self, inbox: Inbox, error: Error) -> None:
        if inbox.purpose in (Purpose.COMMANDS, Purpose.REPLIES):
            self.warn_of_no_control(error)
        else:
            self._warn_once(f"the queue {inbox.name} may miss messages", error)

    def _warn_once(self, text: str, error: Error) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            warn("%s: %s", text, error)

    def _restore(self, inbox: Inbox, restart: bool) -> None:
        for exchange in inbox.fanout_exchanges:  # This comes first, so that most refusals leave nothing.
            self._fanout.declare(exchange)
        options: dict[str, object] = {}
        if inbox.lifetime is not None:
            self._reminders.postpone(inbox.reminder, inbox.lifetime, restart=restart)
            options.update(inbox.declaration.options)
        if inbox.lifetime is not None or inbox.queue is None:
            self._queues.forget(inbox.name)
            self._queues.declare(inbox.name, inbox.declaration)
        queue = self._queues.open(inbox.name, inbox.declaration)
        for binding in inbox.bindings:
            if binding.type == "fanout":
                self._fanout.bind(binding.exchange, inbox.name, options)
            else:
                self._bindings.add(binding)
        inbox.renew_at = _next_round()
        inbox.queue = queue
        inbox.on_restored()

    def _remove(self, inbox: Inbox, removed: threading.Event) -> None:
        try:
            with inbox.lock, contextlib.suppress(Error):
                self._reminders.remove_queue(inbox.reminder)
            with self._lock:
                self._removals.pop(inbox.name, None)
        finally:
            removed.set()

    def _wake(self) -> None:
        self._wakeup.set()
        with self._lock:
            self._is_running = self._is_running or start_daemon("peerq keeper", self._run) is not None

    def _run(self) -> None:
        process = os.getpid()  # A greenlet survives a fork.
        with contextlib.suppress(Closed):
            while os.getpid() == process and (due_at := self._do_due_work()) is not None:
                self._wakeup.wait(max(due_at - time.monotonic(), 0))

    def _do_due_work(self) -> float | None:
        """Returns when more work is due, or None if the thread must end."""
        self._wakeup.clear()
        with self._lock:
            inboxes = list(self._inboxes)
            if not inboxes and time.monotonic() < self._sweep_at:
                self._is_running = False
                return None
        began = time.monotonic()
        for inbox in inboxes:
            if time.monotonic() >= inbox.renew_at:
                self._renew(inbox)
        if time.monotonic() - began > _OUTAGE_SECONDS:  # The renewals have waited out an outage.
            self._postpone_sweep()
        if time.monotonic() >= self._sweep_at:
            self._sweep()
        if not inboxes:
            return 0
        return min(self._sweep_at, *(each.renew_at for each in inboxes))

    def _renew(self, inbox: Inbox) -> None:
        try:
            with inbox.lock:
                if not inbox.is_released:
                    self._renew_locked(inbox)
        except Closed:
            raise
        except Error as error:
            if is_temporary(error) or isinstance(error, (NodeFailed, QueueDeleted, QueueNotFound)):
                inbox.renew_at = time.monotonic() + _RETRY_SECONDS
                self._postpone_sweep()
            else:
                inbox.renew_at = _next_round()
                self._warn_of(inbox, error)

    def _postpone_sweep(self) -> None:
        """After an outage, live processes need time to replace their overdue reminders."""
        self._sweep_at = _next_round() + ROUND_SECONDS

    def _renew_locked(self, inbox: Inbox) -> None:
        if inbox.lifetime is None and inbox.queue is not None and inbox.purpose is Purpose.BROADCASTS:
            # Another process may have unbound this lasting queue on purpose. Only its `expires` is renewed.
            inbox.renew_at = _next_round()
            self._queues.open(inbox.name, inbox.declaration)
            return
        restart = time.monotonic() >= inbox.restart_at
        was_lost = inbox.queue is None
        self._restore(inbox, restart)
        if was_lost:  # A sender that found no queue may be removing its binding just now.
            inbox.renew_at = min(inbox.renew_at, time.monotonic() + _RECHECK_SECONDS)
        if restart:
            inbox.restart_at = time.monotonic() + _RESTART_SECONDS

    def _expire(self, reminder: Reminder) -> None:
        """A sweep that has waited out an outage also gets the reminders of this process's own inboxes."""
        with self._lock:
            own = next((each for each in self._inboxes if each.name == reminder.queue), None)
        if own is not None and own.lifetime is not None:
            self._reminders.postpone(own.reminder, own.lifetime)
        else:
            self._reminders.remove_queue(reminder)

    def _sweep(self) -> None:
        """It returns after one batch, so that renewals stay on time."""
        with contextlib.suppress(Error):  # Another process or the next round will do it.
            if self._reminders.handle_some(self._expire):
                return
        self._sweep_at = _next_round()
