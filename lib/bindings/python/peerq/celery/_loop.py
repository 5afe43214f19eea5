"""Waits for the receives of one kombu connection, in kombu's event loop (the hub) or by blocking."""

from __future__ import annotations

import contextlib
import math
import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

from .._call import Call, wait_until_readable
from .._native import library


class Loop:
    """Other threads may only call `wake`."""

    def __init__(self) -> None:
        self._reader, self._writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        # Another thread may call `wake` after the connection has closed, so the pipe lasts as long as `self`.
        for descriptor in (self._reader, self._writer):
            weakref.finalize(self, os.close, descriptor).atexit = False
        self._is_awake = False
        self._paused_until = 0.0
        self._alarm_at = math.inf
        self._calls: dict[Call[Any], int] = {}
        self._hub: Any = None
        self._detached = threading.Event()
        self._on_call_end: Callable[[], None] | None = None

    def attach(self, hub: Any, on_wake: Callable[[], None], on_call_end: Callable[[], None]) -> None:
        def call_soon(*arguments: object) -> object:
            promise = type(hub).call_soon(hub, *arguments)
            self.wake()
            return promise

        def woken() -> None:
            self._reset()
            on_wake()

        self._hub = hub
        self._on_call_end = on_call_end
        # The threads pool acknowledges through `call_soon`, which does not wake the hub. A worker that has
        # reached its prefetch count would stand still until the hub's next timer.
        if "call_soon" not in vars(hub):
            hub.call_soon = call_soon
            hub.peerq_loop = self
        # In a process with one thread, Celery 5.2 handles SIGTERM by raising an exception wherever the hub
        # happens to be, which can lose an ack or abort a task. With two, it waits for the hub's next turn.
        threading.Thread(target=self._detached.wait, name="peerq shutdown guard", daemon=True).start()
        hub.add_reader(self._reader, woken)
        for call in self._calls:
            self.watch(call)

    def detach(self) -> None:
        hub, self._hub = self._hub, None
        if hub is None:
            return
        self._on_call_end = None
        self._detached.set()
        hub.remove(self._reader)
        if getattr(hub, "peerq_loop", None) is self:
            del hub.call_soon, hub.peerq_loop

    def has_hub(self) -> bool:
        return self._hub is not None

    def watch(self, call: Call[Any]) -> None:
        self._calls[call] = library.peerq_call_fd(call._handle)
        if self._hub is not None:
            self._hub.add_reader(self._calls[call], self._on_call_end)

    def unwatch(self, call: Call[Any]) -> None:
        descriptor = self._calls.pop(call, None)  # A signal handler's exception may have prevented `watch`.
        if descriptor is not None and self._hub is not None:
            self._hub.remove(descriptor)

    def wake(self) -> None:
        if not self._is_awake:
            self._is_awake = True
            os.write(self._writer, b"\0")

    def wake_at(self, moment: float) -> None:
        """Only the earliest time is kept, so a caller that is woken too early must ask again."""
        if moment < self._alarm_at:
            self._alarm_at = moment
            if self._hub is not None:
                self._hub.call_later(max(moment - time.monotonic(), 0), self._ring)

    def pause(self, seconds: float) -> None:
        """Makes `is_paused` true for that long, and then wakes the loop."""
        self._paused_until = time.monotonic() + seconds
        if self._hub is not None:
            self._hub.call_later(seconds, self._resume)

    def is_paused(self) -> bool:
        return self._paused_until > 0

    def wait(self, seconds: float) -> None:
        """Blocks until a call has ended, `wake` is called, a pause ends, or the time has passed."""
        if self.is_paused():
            seconds = min(seconds, max(self._paused_until - time.monotonic(), 0))
        seconds = min(seconds, max(self._alarm_at - time.monotonic(), 0))
        calls = self._calls.copy()  # It keeps the descriptors open if another greenlet cancels a consumer.
        wait_until_readable(self._reader, *calls.values(), seconds=seconds)
        self._reset()
        if time.monotonic() >= self._paused_until:
            self._paused_until = 0
        if time.monotonic() >= self._alarm_at:
            self._alarm_at = math.inf

    def _ring(self) -> None:
        self._alarm_at = math.inf
        self.wake()

    def _resume(self) -> None:
        self._paused_until = 0
        self.wake()

    def _reset(self) -> None:
        with contextlib.suppress(BlockingIOError):
            os.readv(self._reader, [bytearray(4_096)])  # eventlet's `os.read` would wait for data.
        self._is_awake = False
