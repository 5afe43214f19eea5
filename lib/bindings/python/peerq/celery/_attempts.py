"""Decides how a task's delivery ends.

Celery acknowledges a task even if the rest of its chain could not be sent. Here a late-acknowledged task is
acknowledged only if what it had to send is stored, or if it failed for a reason of its own.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

from .._errors import Closed, Error, is_temporary
from .._message import _describe
from ._queues import OUTAGES
from ._reports import Reports

# A send that takes this long, or half of the task's time, has waited for the server or for room.
_STALL_SECONDS = 1
# A report must fit into one atomic write to a pipe.
_REASON_SIZE_MAX = 300

_numbers = itertools.count()
_unsettled: weakref.WeakValueDictionary[int, Attempt] = weakref.WeakValueDictionary()


class Attempt:
    """What a worker knows about one delivery. A child of the prefork pool has a copy, which reports to it.

    Times are those of `time.monotonic`, which all processes share.
    """

    def __init__(self, number: int, is_copy: bool = False) -> None:
        self.number = number
        self.is_copy = is_copy
        self.began_at = time.monotonic()
        # Why the pool lost the task's process.
        self.loss: str | None = None
        # If it is set, a requeue counts as a failed attempt.
        self.failure: str | None = None
        # The action and the reason, if something that the task had to send is not stored.
        self._unsent: tuple[str, str] | None = None
        self._longest_wait = 0.0
        self._waiting_since: float | None = None
        self._lock = threading.RLock()  # It guards the next two fields.
        self._background_sends = 0
        self._settlements: list[Callable[[], None]] = []

    def settle(self, asked: str, apply: Callable[[str, str | None], None]) -> None:
        """Celery has asked for "ack", "reject" or "requeue". `apply` gets the right action and its reason.

        That waits for the sends in the background, so it may happen in another thread.
        """
        with self._lock:
            if self._background_sends:
                self._settlements.append(lambda: self.settle(asked, apply))
                return
        reports.collect()
        if self._unsent is not None:
            apply(*self._unsent)
        elif asked == "ack" and self.loss is not None:
            apply("reject", self.loss)
        elif asked == "requeue" and self.failure is not None:
            apply("fail", self.failure)
        else:
            apply(asked, None)

    def will_repeat(self) -> bool:
        """Whether the task returns to its queue, so that Celery must not announce that it has failed."""
        reports.collect()
        return self._unsent is not None and self._unsent[0] == "fail"

    def note_failed_send(self, error: Error) -> None:
        can_pass = error.is_retryable or is_temporary(error) or isinstance(error, (*OUTAGES, Closed))
        self._note_unsent("fail" if can_pass else "reject", f"a send failed: {_describe(error)}")

    def note_time_limit(self) -> None:
        """The limit is the task's own fault, unless a send has waited."""
        reports.collect()
        self.note_wait(self._waiting_since)
        if self._longest_wait >= min(_STALL_SECONDS, (time.monotonic() - self.began_at) / 2):
            self._note_unsent("fail", "a send had to wait, and the task reached its time limit")

    def note_wait(self, since: float | None) -> None:
        """A send of the task's process has been running from that time until now."""
        if since is not None:
            self._longest_wait = max(self._longest_wait, time.monotonic() - max(since, self.began_at))

    def report_send(self, since: float | None) -> None:
        """The time limit may kill this child, so the worker must know of a send before it ends."""
        self._waiting_since = since
        self._report()

    def begin_background_send(self) -> None:
        with self._lock:
            self._background_sends += 1

    def end_background_send(self) -> None:
        with self._lock:
            self._background_sends -= 1
            settlements, self._settlements = self._settlements, []
        for settle in settlements:
            settle()

    def _note_unsent(self, action: str, reason: str) -> None:
        if self._unsent is None:
            self._unsent = (action, reason[:_REASON_SIZE_MAX])
            self._report()

    def _report(self) -> None:
        if self.is_copy:
            reports.send([self.number, self.began_at, self._longest_wait, self._waiting_since, self._unsent])


def _read_report(report: list[Any]) -> None:
    if (attempt := _unsettled.get(report[0])) is not None:
        _, attempt.began_at, attempt._longest_wait, attempt._waiting_since, unsent = report
        if unsent is not None:
            attempt._note_unsent(*unsent)


reports = Reports(_read_report)


class DeliveryTag(str):
    """Celery passes a message's tag on to its task, in any pool, so the tag leads to the attempt."""

    attempt: Attempt | None = None

    @staticmethod
    def of(message_id: str) -> DeliveryTag:
        tag = DeliveryTag(message_id)
        tag.attempt = attempt = Attempt(next(_numbers))
        _unsettled[attempt.number] = attempt
        reports.start_reading()
        return tag

    def __reduce__(self) -> tuple[Any, ...]:
        if self.attempt is None:
            return str, (str(self),)
        return _restore_tag, (str(self), os.getpid(), self.attempt.number)


def _restore_tag(message_id: str, process: int, number: int) -> DeliveryTag:
    tag = DeliveryTag(message_id)
    if process == os.getpid():
        tag.attempt = _unsettled.get(number)
    elif process == reports.process:
        tag.attempt = Attempt(number, is_copy=True)
    return tag


def attempt_of(tag: object) -> Attempt | None:
    """Returns None for the tag of another broker."""
    return tag.attempt if isinstance(tag, DeliveryTag) else None


def forget_success(backend: Any, task_id: str) -> None:
    """`on_success` and a chord's callback send after the result is stored. Celery would skip their repeat."""
    if backend.app.conf.worker_deduplicate_successful_tasks and backend.persistent:
        with contextlib.suppress(NotImplementedError):  # There is no backend.
            if backend.get_task_meta(task_id, cache=False)["status"] == "SUCCESS":
                backend.forget(task_id)
