"""Warns of messages that a consumer loop has left unsettled.

It cannot settle them, because the program may have passed them to another thread.
"""

from __future__ import annotations

import atexit
import collections
import contextlib
import functools
import os
import sys
import threading
import weakref

from ._warnings import warn

# `Message._unattended`: weak references whose callbacks report the message. The message empties the list when
# the program begins to settle it, so that a correct program is not reported.
Marks = list[object]

_GRACE_SECONDS = 5


class UnsettledWarning:
    """The warning of one consumer, which is logged at most once."""

    def __init__(self) -> None:
        self._process = os.getpid()
        self._is_logged = False
        self._is_finalizing = sys.is_finalizing  # At the exit, a message can outlive this module's names.

    def watch(self, message: object, marks: Marks, loop: object | None) -> None:
        """Reports the message if it is dropped unsettled, or stays so after the `loop` object is gone."""
        marks.append(weakref.ref(message, lambda _: self._dropped(marks)))
        if loop is not None:
            marks.append(weakref.ref(loop, lambda _: self.moved_on(marks)))

    def _dropped(self, marks: Marks) -> None:
        # Without the GIL, a reference that another thread has removed from the list can still call back.
        if marks:
            self.log()

    def moved_on(self, marks: Marks) -> None:
        if marks and self._may_log():
            _left_messages(self._process).add(self, marks)

    def log(self) -> None:
        if self._may_log():
            self._is_logged = True
            warn(
                "a consume() loop moved on or ended without settling a message, which stays leased as long "
                "as the program refers to it; use `with message:`, or call ack, nack, release or reject")

    def _may_log(self) -> bool:
        return not self._is_logged and not self._is_finalizing() and self._process == os.getpid()


class GraceTimer(threading.Timer):
    """A thread that uses no service."""


class _LeftMessages:
    """The unsettled messages that the loops of one process have left behind.

    A consumer is reported if none of them is settled during a grace period, so a pool may have a backlog.
    Nothing here waits for a lock, because the garbage collector can call `add` at any point.
    """

    def __init__(self) -> None:
        self._left: collections.deque[tuple[UnsettledWarning, Marks]] = collections.deque()
        self._has_timer = threading.Lock()

    def add(self, warning: UnsettledWarning, marks: Marks) -> None:
        self._left.append((warning, marks))
        self._start_timer()

    def report_all(self) -> None:
        for warning, marks in self._left.copy():
            if marks:
                warning.log()

    def _start_timer(self) -> None:
        if self._left and self._has_timer.acquire(blocking=False):
            timer = GraceTimer(_GRACE_SECONDS, self._check, [len(self._left)])
            timer.daemon = True
            with contextlib.suppress(RuntimeError):  # Without a thread, the warning comes at the exit.
                timer.start()

    def _check(self, old_count: int) -> None:
        """The first `old_count` messages were left before the period began."""
        left = [self._left.popleft() for _ in range(len(self._left))]
        stalled = {warning for warning, _ in left[:old_count]}
        stalled -= {warning for warning, marks in left if not marks}
        self._left.extend((warning, marks) for warning, marks in left if marks and warning not in stalled)
        self._has_timer.release()
        for warning in stalled:
            warning.log()
        self._start_timer()


@functools.lru_cache(maxsize=1)
def _left_messages(process: int) -> _LeftMessages:
    """A forked child gets its own, because it does not have its parent's timer."""
    return _LeftMessages()


atexit.register(lambda: _left_messages(os.getpid()).report_all())
