"""Limits how many asynchronous calls run at once.

Each running call has a descriptor, and a process often may have only 1,024. Further tasks wait for their
turn, separately for each method and queue, so that sends to a full queue hold up nothing else.
"""

from __future__ import annotations

import collections
import itertools
import time
import weakref
from typing import TYPE_CHECKING, Any

from ._errors import Timeout
from ._options import duration_seconds

if TYPE_CHECKING:
    import asyncio

_RUNNING_MAX = 128
_DRAIN_PATIENCE_SECONDS = 2


def _wake(waiter: asyncio.Future[bool], has_turn: bool) -> None:
    if not waiter.done():
        waiter.set_result(has_turn)


class Turns:
    """A semaphore of one event loop. Tasks get their turns in order, with or without a time limit."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._running = 0
        # A task stays here until it runs again, so that no later one overtakes it.
        self._waiters: collections.OrderedDict[asyncio.Future[bool], None] = collections.OrderedDict()

    def _is_free(self) -> bool:
        return self._running < _RUNNING_MAX and not self._waiters

    async def acquire(self, seconds: float | None = None) -> bool:
        """Returns False if there was no turn within this time."""
        if self._is_free():
            self._running += 1
            return True
        waiter: asyncio.Future[bool] = self._loop.create_future()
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

    async def acquire_for_call(self, options: dict[str, Any], default_timeout: object) -> None:
        """Waits for a turn, and deducts that time from the call's `wait`, and then from its `timeout`."""
        if self._is_free():
            self._running += 1
            return
        wait = 0 if options.get("wait") is None else duration_seconds(options["wait"], "wait")
        timeout = default_timeout if options.get("timeout") is None else options["timeout"]
        limit = None if timeout is None else wait + duration_seconds(timeout, "timeout")
        began = time.monotonic()
        has_turn = await self.acquire(limit)
        waited = time.monotonic() - began
        if not has_turn or (limit is not None and waited >= limit):
            if has_turn:
                self.release()
            raise Timeout(f"the call was not made, because it waited {waited:.3f}s for earlier ones to end")
        if wait:
            options["wait"] = max(wait - waited, 0)
        if limit is not None:
            options["timeout"] = max(limit - max(wait, waited), 0.001)

    def release(self) -> None:
        assert self._running > 0
        self._running -= 1
        self._wake_next()

    async def __aenter__(self) -> None:
        await self.acquire()

    async def __aexit__(self, *exception: object) -> None:
        self.release()

    async def drain(self) -> None:
        """Waits until the tasks that are waiting have had their turns, as long as their number falls."""
        while waiting := len(self._waiters):
            if await self.acquire(_DRAIN_PATIENCE_SECONDS):
                return self.release()
            if len(self._waiters) >= waiting:
                return

    def _wake_next(self) -> None:
        for waiter in itertools.islice(self._waiters, _RUNNING_MAX - self._running):
            _wake(waiter, True)


_turns: weakref.WeakValueDictionary[tuple[object, ...], Turns] = weakref.WeakValueDictionary()


def turns_of(*kind: object) -> Turns:
    """Returns the turns of this kind of call in the running event loop."""
    import asyncio

    loop = asyncio.get_running_loop()
    return _turns.get((loop, *kind)) or _turns.setdefault((loop, *kind), Turns(loop))


async def drain_turns(service: object, *methods: object) -> None:
    """Lets the tasks that are waiting in these methods of a service's queues start their calls."""
    import asyncio

    kinds = [(asyncio.get_running_loop(), service, method) for method in methods]
    # Unlike `values`, this is safe while the event loop of another thread adds an entry.
    found = [reference() for reference in _turns.valuerefs() if reference.key[:3] in kinds]
    await asyncio.gather(*(turns.drain() for turns in found if turns is not None))
