"""Limits how many asynchronous calls run at once.

Each running call has a descriptor, and a process often may have only 1,024. Further tasks wait for their
turn, separately for each method and queue, so that sends to a full queue hold up nothing else.
"""

from __future__ import annotations

import collections
import itertools
import time
import weakref
from collections.abc import Awaitable

from ._errors import QueueFull, Timeout
from ._options import duration_seconds
from ._typing import TYPE_CHECKING, Any, T

if TYPE_CHECKING:
    import asyncio

RUNNING_MAX = 128
# The library's default for `call_timeout`.
DEFAULT_TIMEOUT_SECONDS = 30


def _wake(waiter: asyncio.Future[bool], has_turn: bool) -> None:
    if not waiter.done():
        waiter.set_result(has_turn)


class CallTime:
    """The time of a call that begins to wait for its turn. `limit` is in seconds, or None for no limit.

    The default timeout sets no limit, because a program may gather more sends than fit into it. It counts
    only the time since an earlier call was last answered. Settlements and commits have no `service`.
    """

    def __init__(self, options: dict[str, Any], service: Any, turns: Turns) -> None:
        self._options = options
        self._turns = turns
        self._knows_default = service is not None
        default_timeout = None if service is None else service._call_timeout
        self._wait = 0 if options.get("wait") is None else duration_seconds(options["wait"], "wait")
        timeout = default_timeout if options.get("timeout") is None else options["timeout"]
        self.limit = None if timeout is None else self._wait + duration_seconds(timeout, "timeout")
        self._began = time.monotonic()

    def remaining_options(self) -> dict[str, Any]:
        """Deducts the time so far from `wait`, and then from `timeout`. Raises Timeout if none is left."""
        waited = time.monotonic() - self._began
        options = dict(self._options)
        if self._wait:
            options["wait"] = max(self._wait - waited, 0)
        if self.limit is not None:
            if waited >= self.limit:
                raise self.timeout_error()
            options["timeout"] = max(self.limit - max(self._wait, waited), 0.001)
        elif self._knows_default:
            stalled = min(waited - self._wait, time.monotonic() - self._turns.progressed_at)
            if stalled >= DEFAULT_TIMEOUT_SECONDS:
                raise self.timeout_error()
            options["timeout"] = max(DEFAULT_TIMEOUT_SECONDS - max(stalled, 0), 0.001)
        return options

    def timeout_error(self) -> Timeout:
        waited = time.monotonic() - self._began
        return Timeout(f"the call was not made, because it waited {waited:.3f}s for earlier ones to end")


class Turns:
    """A semaphore of one event loop. Tasks get their turns in order, with or without a time limit."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._running = 0
        self.progressed_at = time.monotonic()
        # A task stays here until it runs again, so that no later one overtakes it.
        self._waiters: collections.OrderedDict[asyncio.Future[bool], None] = collections.OrderedDict()

    def note_progress(self) -> None:
        """Restarts the default timeout of the waiting calls."""
        self.progressed_at = time.monotonic()

    async def await_answer(self, answer: Awaitable[T]) -> T:
        """Waits for a call that has its turn. A full queue is progress too, since the server has answered."""
        try:
            result = await answer
        except QueueFull:
            self.note_progress()
            raise
        self.note_progress()
        return result

    def is_free(self) -> bool:
        return self._running < RUNNING_MAX and not self._waiters

    def new_waiter(self) -> asyncio.Future[bool]:
        """Returns a future for `acquire`, which shows at once that the waiting task was cancelled."""
        return self._loop.create_future()

    async def acquire(self, seconds: float | None = None, waiter: asyncio.Future[bool] | None = None) -> bool:
        """Returns False if there was no turn within this time."""
        if self.is_free():
            self._running += 1
            return True
        waiter = waiter or self.new_waiter()
        self._waiters[waiter] = None
        timer = None if seconds is None else self._loop.call_later(seconds, _wake, waiter, False)
        try:
            self._wake_next()
            if has_turn := await waiter:
                self._running += 1
            return has_turn
        finally:
            del self._waiters[waiter]
            if timer is not None:
                timer.cancel()
            self._wake_next()

    async def acquire_for_call(self, options: dict[str, Any], service: Any) -> None:
        """Waits for a turn, and deducts that time from the call's options."""
        if self.is_free():
            self._running += 1
            return
        call_time = CallTime(options, service, self)
        if not await self.acquire(call_time.limit):
            raise call_time.timeout_error()
        try:
            options.update(call_time.remaining_options())
        except Timeout:
            self.release()
            raise

    def release(self) -> None:
        assert self._running > 0
        self._running -= 1
        self._wake_next()

    async def __aenter__(self) -> None:
        await self.acquire()

    async def __aexit__(self, *exception: object) -> None:
        self.release()

    def _wake_next(self) -> None:
        for waiter in itertools.islice(self._waiters, RUNNING_MAX - self._running):
            _wake(waiter, True)


_turns: weakref.WeakValueDictionary[tuple[object, ...], Turns] = weakref.WeakValueDictionary()


def turns_of(*kind: object) -> Turns:
    """Returns the turns of this kind of call in the running event loop."""
    import asyncio

    loop = asyncio.get_running_loop()
    return _turns.get((loop, *kind)) or _turns.setdefault((loop, *kind), Turns(loop))
