"""Asynchronous sends that wait for a turn.

The library does not know of them yet, and `Service.close` may be blocking their event loop. So the closing
thread makes these calls itself, and leaves the outcomes to their tasks.
"""

from __future__ import annotations

import collections
import contextlib
import functools
import threading
import time
from collections.abc import Callable, Coroutine, Iterator

from ._call import Call, awaitable
from ._errors import Closed
from ._turns import RUNNING_MAX, CallTime, Turns, turns_of
from ._typing import Any, Generic, P, T

_CLOSE_PATIENCE_SECONDS = 2


class _WaitingSend(Generic[T]):
    def __init__(self, turns: Turns, start: Callable[..., Call[T]], call_time: CallTime) -> None:
        import concurrent.futures

        self.turns = turns
        self.waiter = turns.new_waiter()
        self.time = call_time
        self._start = start
        # Only the closing thread sets it. The task cannot cancel it, because it counts as running.
        self.outcome: concurrent.futures.Future[Call[T]] = concurrent.futures.Future()
        self.outcome.set_running_or_notify_cancel()

    def start(self) -> Call[T]:
        return self._start(**self.time.remaining_options())

    @contextlib.contextmanager
    def passing_errors_to_task(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            self.outcome.set_exception(error.with_traceback(None))  # A traceback would hold a descriptor.


def _finish_in_order(sends: list[_WaitingSend[Any]], deadline: float) -> None:
    """Gives up at the deadline, or when a send gets no answer, as from a full queue or a silent server."""
    waiting = collections.deque(sends)
    running: collections.deque[tuple[_WaitingSend[Any], Call[Any]]] = collections.deque()
    try:
        while (waiting or running) and (left := deadline - time.monotonic()) > 0:
            if waiting and len(running) < RUNNING_MAX:
                send = waiting.popleft()
                if not send.waiter.cancelled():
                    send.turns.note_progress()  # The blocked event loop cannot report any.
                    with send.passing_errors_to_task():
                        running.append((send, send.start()))
            elif running[0][1].ends_within(min(_CLOSE_PATIENCE_SECONDS, left)):
                send, call = running.popleft()
                with send.passing_errors_to_task():
                    send.outcome.set_result(Call.finished(call.wait()))
            else:
                return
    finally:
        for send, call in running:
            send.outcome.set_result(call)


class WaitingSends:
    """The waiting sends of one service in one process."""

    def __init__(self) -> None:
        # Whoever removes a send starts it. The lock is reentrant, because a signal handler may close.
        self._lock = threading.RLock()
        self._sends: dict[_WaitingSend[Any], bool] = {}

    async def run(self, send: _WaitingSend[T]) -> T:
        import asyncio

        has_turn = False
        try:
            with self._lock:
                self._sends[send] = True
            has_turn = await send.turns.acquire(send.time.limit, send.waiter)
            call = self._start_unless_taken(send, has_turn)
            if call is None:
                handed_over = await asyncio.wrap_future(send.outcome)
                return await handed_over.wait_async()
            return await send.turns.await_answer(call.wait_async())
        finally:
            with self._lock:
                self._sends.pop(send, False)
            if has_turn:
                send.turns.release()

    def _start_unless_taken(self, send: _WaitingSend[T], has_turn: bool) -> Call[T] | None:
        with self._lock:  # The closing thread must not start a later send first.
            if not self._sends.pop(send, False):
                return None
            if not has_turn:
                raise send.time.timeout_error()
            return send.start()

    def finish(self, deadline: float) -> None:
        """Makes the calls on this thread. Those that it cannot make fail with Closed."""
        with self._lock:
            taken, self._sends = self._sends, {}
        try:
            by_turns = collections.defaultdict(list)
            for send in taken:
                by_turns[send.turns].append(send)
            for sends in by_turns.values():
                _finish_in_order(sends, deadline)
        finally:
            for send in taken:
                if not send.outcome.done():
                    send.outcome.set_exception(Closed("the service was closed before the send had its turn"))


def awaitable_send(start: Callable[P, Call[T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Like `awaitable`, for a method of Queue or Topic whose waiting calls `Service.close` finishes."""
    at_once = awaitable(start)

    @functools.wraps(at_once)
    async def method(*arguments: P.args, **keywords: P.kwargs) -> T:
        queue: Any = arguments[0]
        service = queue._service
        if service._closed.is_set():  # It could overtake the sends that the close is finishing.
            raise Closed("the service is closed")
        turns = turns_of(service, start, queue.name)
        if turns.is_free():
            return await at_once(*arguments, **keywords)
        call_time = CallTime(keywords, service, turns)
        send = _WaitingSend(turns, functools.partial(start, *arguments), call_time)
        waiting: WaitingSends = service._waiting_sends()
        return await waiting.run(send)

    return method
