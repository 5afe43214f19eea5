"""The consumer loop."""

from __future__ import annotations

import collections
import contextlib
import logging
import time
import weakref
from collections.abc import Callable, Iterator

from ._call import Call, turn
from ._errors import Cancelled, Closed, Error
from ._message import Message
from ._options import Duration

_LONG_POLL = "20s"
_RETRY_PAUSE_SECONDS = 0.25
# A receive that failed with one of these codes can succeed later.
_TEMPORARY = frozenset("""auth_busy limit_exceeded no_quorum outcome_unknown session_expired slow_consumer
    storage_full timeout unreachable""".split())

_log = logging.getLogger("peerq")


class Consumer:
    """What `Queue.consume` returns: an iterator for `for` and `async for`. Threads or tasks may share it."""

    def __init__(self, receive: Callable[[Duration], Call[Message | None]], is_closed: Callable[[], bool],
                 idle_timeout: Duration | None) -> None:
        self._receive = receive
        self._is_closed = is_closed
        self._idle_timeout = idle_timeout
        self._stopped = False
        self._waiting: set[Call[Message | None]] = set()
        # `Message._unattended` of the last messages.
        self._recent: collections.deque[list[weakref.ref[Message]]] = collections.deque(maxlen=4)
        self._has_warned = False

    def stop(self) -> None:
        """Ends the loop before its next message. Other threads and signal handlers may call it."""
        self._stopped = True
        for call in self._waiting.copy():
            call.cancel()

    def __iter__(self) -> Consumer:
        return self

    def __next__(self) -> Message:
        while not self._stopped:
            try:
                with self._receiving() as call:
                    message = call.wait()
                self._watch(message)
                if message is not None:
                    return message
                if self._idle_timeout is not None:
                    break
            except Error as error:
                if self._survive(error):
                    time.sleep(_RETRY_PAUSE_SECONDS)
        raise StopIteration

    def __aiter__(self) -> Consumer:
        return self

    async def __anext__(self) -> Message:
        import asyncio

        while not self._stopped:
            try:
                async with turn(self):
                    with self._receiving() as call:
                        message = await call.wait_async()
                self._watch(message)
                if message is not None:
                    return message
                if self._idle_timeout is not None:
                    break
            except Error as error:
                if self._survive(error):
                    await asyncio.sleep(_RETRY_PAUSE_SECONDS)
        raise StopAsyncIteration

    @contextlib.contextmanager
    def _receiving(self) -> Iterator[Call[Message | None]]:
        call = self._receive(_LONG_POLL if self._idle_timeout is None else self._idle_timeout)
        self._waiting.add(call)
        try:
            if self._stopped:  # `stop` did not see this call
                call.cancel()
            yield call
        finally:
            self._waiting.discard(call)

    def _watch(self, received: Message | None) -> None:
        """Warns once of a message that was dropped unsettled, or that is still ignored when the loop is idle.

        It cannot settle it, because the program may have passed it to another thread.
        """
        ignored = [reference for watched in self._recent.copy() for reference in watched]
        if not self._has_warned and any(received is None or reference() is None for reference in ignored):
            self._has_warned = True
            _log.warning("a consume() loop moved on without settling a message, which is therefore not "
                         "deleted; use `with message:`, or call ack, nack, release or reject")
        if received is not None:
            self._recent.append(received._unattended)

    def _survive(self, error: Error) -> bool:
        """Returns True to try again, or False if the loop was asked to end. Raises any other error."""
        if isinstance(error, Closed) and self._is_closed():
            self._stopped = True
        if self._stopped and isinstance(error, (Cancelled, Closed)):
            return False
        if error.code not in _TEMPORARY or self._idle_timeout is not None:
            raise error
        _log.warning("a receive failed and will be repeated: %s", error)
        return True
