"""The consumer loop."""

from __future__ import annotations

import contextlib
import copy
import logging
import time
from collections.abc import Callable, Iterator

from ._call import Call, Shutdown
from ._errors import Cancelled, Closed, Error
from ._message import Message
from ._options import Duration
from ._turns import turns_of
from ._unsettled import Marks, UnsettledWarning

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
        self._shutdown = Shutdown()
        self._waiting: set[Call[Message | None]] = set()
        self._warning = UnsettledWarning()
        # Set in the copy that a `for` loop runs on: the marks of the loop's current message.
        self._current: Marks | None = None

    def stop(self) -> None:
        """Ends the loop before its next message. Other threads and signal handlers may call it.

        From then on, the end of a message's `with` block waits at most 2 s for the server.
        """
        self._shutdown.begin()
        for call in self._waiting.copy():
            call.cancel()

    def __iter__(self) -> Consumer:
        # Each loop gets a copy that shares the state, because only its destruction reveals a `break`.
        if self._current is not None:
            return self
        loop = copy.copy(self)
        loop._current = []
        return loop

    def __next__(self) -> Message:
        self._move_on()
        while not self._shutdown.has_begun:
            try:
                with self._receiving() as call:
                    message = call.wait()
                if message is not None:
                    return self._adopt(message)
                if self._idle_timeout is not None:
                    break
            except Error as error:
                if self._survive(error):
                    time.sleep(_RETRY_PAUSE_SECONDS)
        raise StopIteration

    def __aiter__(self) -> Consumer:
        return self.__iter__()

    async def __anext__(self) -> Message:
        import asyncio

        self._move_on()
        while not self._shutdown.has_begun:
            try:
                async with turns_of(self._shutdown):
                    with self._receiving() as call:
                        message = await call.wait_async()
                if message is not None:
                    return self._adopt(message)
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
            if self._shutdown.has_begun:  # `stop` did not see this call
                call.cancel()
            yield call
        finally:
            self._waiting.discard(call)

    def _move_on(self) -> None:
        if self._current is not None:
            self._warning.moved_on(self._current)

    def _adopt(self, message: Message) -> Message:
        message._consumer_shutdown = self._shutdown
        self._warning.watch(message, message._unattended, None if self._current is None else self)
        if self._current is not None:
            self._current = message._unattended
        return message

    def _survive(self, error: Error) -> bool:
        """Returns True to try again, or False if the loop was asked to end. Raises any other error."""
        if isinstance(error, Closed) and self._is_closed():
            self._shutdown.begin()
        if self._shutdown.has_begun and isinstance(error, (Cancelled, Closed)):
            return False
        if error.code not in _TEMPORARY or self._idle_timeout is not None:
            raise error
        _log.warning("a receive failed and will be repeated: %s", error)
        return True
