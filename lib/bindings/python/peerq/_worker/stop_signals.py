"""Stops the workers of the main thread at SIGTERM and Ctrl-C. With asyncio, there can be several."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Iterator
from types import FrameType

_listeners: list[Callable[[], None]] = []
# The program's own handlers, while there are listeners.
_replaced: dict[int, Callable[[int, FrameType | None], object] | int] = {}
_received: set[int] = set()


def _handle(number: int, frame: FrameType | None) -> None:
    _received.add(number)
    for listener in _listeners.copy():
        listener()


def _install() -> None:
    for number in (signal.SIGTERM, signal.SIGINT):
        previous = signal.getsignal(number)
        # None stands for a handler in C, which could not be restored.
        if previous is not None and previous != signal.SIG_IGN:
            _replaced[number] = previous
            signal.signal(number, _handle)


def _restore() -> list[int]:
    """Returns the received signals for which the program has a handler."""
    for number, previous in _replaced.items():
        if signal.getsignal(number) is _handle:
            signal.signal(number, previous)
    deferred = [number for number in _received if callable(_replaced.get(number))]
    _listeners.clear()
    _replaced.clear()
    _received.clear()
    return deferred


# A process that a job forks is no worker, and `terminate` must end it.
os.register_at_fork(after_in_child=_restore)


@contextlib.contextmanager
def stop_signals(listener: Callable[[], None]) -> Iterator[None]:
    """Calls `listener` at each signal. The program's handlers get the signals when the last block ends."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    _listeners.append(listener)
    try:
        if len(_listeners) == 1:
            _install()
        if _received:
            listener()
        yield
    finally:
        if len(_listeners) > 1:
            _listeners.remove(listener)
        else:
            for number in _restore():
                if callable(handler := signal.getsignal(number)):
                    handler(number, None)
