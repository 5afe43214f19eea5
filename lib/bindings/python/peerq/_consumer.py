"""The consumer loop."""

from __future__ import annotations

import contextlib
import time
import weakref
from collections.abc import Iterator

from ._call import Call, Shutdown, quick_wait_ms
from ._errors import Cancelled, Closed, Error, is_temporary
from ._fork import PerProcess
from ._log import forward_unread_lines
from ._member import Member
from ._message import UNSTARTED, Batch, Message, give_back, receive_batch_of_jobs, receive_quick
from ._native import invoke, invoke_quick, library
from ._options import Duration, duration_text, make_options
from ._results import LoopHandle
from ._turns import turns_of
from ._unsettled import Marks, UnsettledWarning
from ._warnings import warn

_LONG_POLL = "20s"
_RETRY_PAUSE_SECONDS = 0.25
# For a `wait_ms` of 0.
_next_at_once = library.bind("peerq_consumer_next", keeps_gil=True)


class Consumer:
    """What `Queue.consume` returns: an iterator for `for` and `async for`. Threads or tasks may share it."""

    def __init__(self, queue: Member, idle_timeout: Duration | None, is_worker: bool,
                 **loop_options: object) -> None:
        def open_loop() -> LoopHandle:
            options = make_options({"wait": wait, "may_wait_longer": idle_timeout is None,
                                    "worker": is_worker, **loop_options})
            loop = LoopHandle(library.peerq_consumer_free)
            invoke(library.peerq_consumer_new, queue._handle.get(), options, loop.output())
            loop.service = queue._service._handle.get()
            return loop

        wait = _LONG_POLL if idle_timeout is None else duration_text(idle_timeout, "idle_timeout")
        # The native consumer. Only this object owns it, so that its end releases a message received ahead.
        # It comes first, so that pickle raises its error.
        self._native = PerProcess(None, open_loop)
        self._open_loop = open_loop
        self._takes_batches = "batch_size" in loop_options
        self._service = queue._service
        self._idle_timeout = idle_timeout
        self._shutdown = Shutdown()
        # A worker settles every message.
        self._warning = None if is_worker else UnsettledWarning()
        # Set in the copy that a `for` loop runs on: the marks of the loop's current message.
        self._current: Marks | None = None

    def stop(self) -> None:
        """Ends the loop before its next message. Other threads and signal handlers may call it.

        From then on, the end of a message's `with` block waits at most 2 s for the server. Without an answer
        it logs a warning, and the message may be delivered again when its lease ends.
        """
        self._shutdown.begin()

    def __iter__(self) -> Consumer:
        # Each loop gets a copy that shares the state, because only its destruction reveals a `break`.
        if self._current is not None:
            return self
        loop = object.__new__(Consumer)
        vars(loop).update(vars(self))
        loop._native = PerProcess(None, self._open_loop)
        loop._current = []
        return loop

    def __next__(self) -> Message:
        self._move_on()
        while not self._shutdown.has_begun:
            try:
                native = self._native.get()
                if native.is_window_open:
                    native.is_window_open = False
                    message = receive_quick(0, _next_at_once, native)
                else:
                    message = self._receive(native, quick_wait_ms())
                if isinstance(message, Call):
                    with self._shutdown.limiting(message, at_once=True) as call:
                        message = call.wait()
                if message is not None and self._shutdown.has_begun:
                    with self._returning(message) as release:
                        release.wait()
                    break
                if message is not None:
                    return self._adopt(message, native)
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
                    native = self._native.get()
                    message = self._receive(native, 0)
                    if isinstance(message, Call):
                        with self._shutdown.limiting(message, at_once=True) as call:
                            message = await call.wait_async()
                if message is not None and self._shutdown.has_begun:
                    with self._returning(message) as release:
                        await release.wait_async()
                    break
                if message is not None:
                    return self._adopt(message, native)
                if self._idle_timeout is not None:
                    break
            except Error as error:
                if self._survive(error):
                    await asyncio.sleep(_RETRY_PAUSE_SECONDS)
        raise StopAsyncIteration

    def _receive(self, native: LoopHandle, wait_ms: int) -> Message | Call[Message | None] | None:
        if self._takes_batches:
            return receive_batch_of_jobs(wait_ms, native)
        return receive_quick(wait_ms, library.peerq_consumer_next, native)

    def _flush(self, wait_ms: int) -> Call[None]:
        """For a worker that stops: commits its last deletes and sends, and returns what it has prefetched."""
        running = invoke_quick(library.peerq_consumer_flush, self._open_loop(), wait_ms)
        if running is None:
            return Call.finished(None)
        call = Call(lambda _: None, running)
        call.stop()
        return call

    @contextlib.contextmanager
    def _returning(self, message: Message) -> Iterator[Call[None]]:
        """Returns a message that arrived together with `stop`. The loop must not end before it is back."""
        leased = Batch([message, *message._companions]) if message._companions else message
        call = leased._settle("fail", **UNSTARTED)
        try:
            with self._shutdown.limiting(call):
                yield call
        except Error as error:
            if not isinstance(error, Closed):
                warn("a message that arrived during a stop may stay leased until its lease ends: %s", error)

    def _move_on(self) -> None:
        if self._current and self._warning is not None:
            self._warning.moved_on(self._current)

    def _adopt(self, message: Message, native: LoopHandle) -> Message:
        try:
            # The library has warned that such a job may kill its process, so the line cannot wait.
            is_retry = library.peerq_message_receive_count(message._handle) > 1  # It is cheaper than a field.
            if is_retry and message._lookup(b"is_crash_suspect") == "1":
                forward_unread_lines()
        except BaseException:  # Ctrl-C came while a logging handler was busy.
            give_back(message._handle)
            raise
        message._loop = weakref.ref(native)
        self._service._consumed.add(weakref.ref(message, self._service._consumed.discard))
        message._origin = self._open_loop
        message._consumer_shutdown = self._shutdown
        for other in message._companions:
            other._origin, other._consumer_shutdown = self._open_loop, self._shutdown
        if self._warning is not None:
            self._warning.watch(message, message._unattended, None if self._current is None else self)
            if self._current is not None:
                self._current = message._unattended
        return message

    def _survive(self, error: Error) -> bool:
        """Returns True to try again, or False if the loop was asked to end. Raises any other error."""
        if isinstance(error, Closed) and self._service._closed.is_set():
            self._shutdown.begin()
        if self._shutdown.has_begun and isinstance(error, (Cancelled, Closed)):
            return False
        if not is_temporary(error) or self._idle_timeout is not None:
            raise error
        warn("a receive failed and will be repeated: %s", error)
        return True
