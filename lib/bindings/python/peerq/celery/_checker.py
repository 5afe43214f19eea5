"""Asks whether a server answers, for callers that cannot wait until the timeout of a call."""

from __future__ import annotations

import atexit
import contextlib
import os
import sys
import threading
import time
import weakref
from collections.abc import Callable

from .._call import quick_wait_ms, start_daemon
from .._errors import Error, Unreachable
from .._service import Service

_IDLE_SECONDS = 60


class _Check:
    def __init__(self, service: Service) -> None:
        self.service = service
        self.process = os.getpid()
        self.ended = threading.Event()
        self.has_succeeded = False
        self.errors: list[BaseException] = []


_overdue: weakref.WeakKeyDictionary[_Check, None] = weakref.WeakKeyDictionary()


@atexit.register
def _end_overdue_checks() -> None:
    """The library would otherwise delay the exit by 10 s for them."""
    for reference in _overdue.keyrefs():  # Unlike an iteration, this allows other threads to add checks.
        if (check := reference()) and check.process == os.getpid() and not check.ended.is_set():
            with contextlib.suppress(Error):
                check.service.close(timeout=0)


class Checker:
    """One thread asks the question for all callers, and those that wait together share an answer.

    Between checks it has no reference to the service, so that the idle thread does not keep that open.
    """

    def __init__(self, question: Callable[[Service], object]) -> None:
        self._question = question
        self._changed = threading.Condition()  # It guards the fields below.
        self._current: _Check | None = None
        self._has_thread = False

    def ask(self, service: Service, seconds: float | None) -> None:
        """Raises the error of the question, or Unreachable if it has no answer in that time."""
        if seconds is None or sys.is_finalizing():
            self._question(service)
            return
        deadline = time.monotonic() + seconds
        own = _Check(service)
        # An earlier caller's check may fail only because it is old, so only a success is shared.
        while check := self._start_or_join(own):
            if not check.ended.wait(max(deadline - time.monotonic(), 0)):
                _overdue[check] = None
                raise Unreachable(f"no server answered in {seconds:g}s, the connection timeout")
            if check.has_succeeded:
                return
            if check is own:
                raise check.errors.pop()
        self._question(service)

    def _start_or_join(self, check: _Check) -> _Check | None:
        """Returns the running check, or None if no thread can start, as when the interpreter is exiting."""
        with self._changed:
            if not self._has_thread and not start_daemon("peerq checks", self._run):
                return None
            self._has_thread = True
            self._changed.notify()
            self._current = self._current or check
            return self._current

    def _run(self) -> None:
        while self._run_next():
            pass

    def _run_next(self) -> bool:
        # A greenlet does not wait for more checks, because its native thread may stop running it.
        idle_seconds = _IDLE_SECONDS if quick_wait_ms() else 0
        with self._changed:
            check = self._changed.wait_for(lambda: self._current, idle_seconds)
            if check is None or check.process != os.getpid():  # A greenlet survives a fork.
                self._has_thread = False
                return False
        try:
            self._question(check.service)
            check.has_succeeded = True
        except BaseException as error:  # Under gevent, a KeyboardInterrupt can arrive here.
            check.errors.append(error)
        with self._changed:
            self._current = None
        check.ended.set()
        return True
