"""Keeps a message that is requeued again and again from holding up its queue."""

from __future__ import annotations

import heapq
import itertools
import os
import threading
import time
from collections.abc import Callable

from .._call import start_daemon
from .._message import Message

_PAUSE_SECONDS_MIN = 0.1
_PAUSE_SECONDS_MAX = 10
_REMEMBERED_MAX = 16_384


class Requeues:
    """Releases a message at once the first time, and then after growing pauses. Any thread may use it.

    The message keeps its lease during a pause, because a nack with a delay would count as an attempt.
    """

    def __init__(self, release: Callable[[list[Message]], None]) -> None:
        self._release = release
        self._wakeup = threading.Event()
        self._lock = threading.Lock()  # It guards the fields below.
        self._next_pauses: dict[str, float] = {}  # by message id
        self._numbers = itertools.count()
        # A heap, ordered by the end of the pause.
        self._paused: list[tuple[float, int, Message]] = []
        self._has_thread = False

    def add(self, message: Message) -> None:
        with self._lock:
            pause = self._next_pauses.pop(message.id, 0)
            self._next_pauses[message.id] = min(max(2 * pause, _PAUSE_SECONDS_MIN), _PAUSE_SECONDS_MAX)
            if len(self._next_pauses) > _REMEMBERED_MAX:
                del self._next_pauses[next(iter(self._next_pauses))]
            if pause and self._ensure_thread():
                heapq.heappush(self._paused, (time.monotonic() + pause, next(self._numbers), message))
                self._wakeup.set()
            else:
                self._release([message])

    def release_all(self) -> None:
        with self._lock:
            self._release([message for _, _, message in self._paused])
            self._paused.clear()
            self._wakeup.set()

    def _ensure_thread(self) -> bool:
        self._has_thread = self._has_thread or start_daemon("peerq requeues", self._run) is not None
        return self._has_thread

    def _run(self) -> None:
        process = os.getpid()  # A greenlet survives a fork.
        while os.getpid() == process:
            with self._lock:
                self._wakeup.clear()
                now = time.monotonic()
                while self._paused and self._paused[0][0] <= now:
                    self._release([heapq.heappop(self._paused)[2]])
                if not self._paused:
                    self._has_thread = False
                    return
                seconds = self._paused[0][0] - now
            self._wakeup.wait(seconds)
