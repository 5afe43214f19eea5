"""What a handler has returned: the failures in it, and the work in it that is still a part of the job."""

from __future__ import annotations

import collections
import inspect
import itertools
import sys
from collections.abc import Awaitable, Callable, Iterable
from concurrent.futures import Future
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any

from .._steps import PlannedSteps, TransactionState

_PLAIN = frozenset((type(None), bool, int, float, str, bytes))
# Looking into any other iterable could run a query or read a file.
_COLLECTIONS: tuple[type[Iterable[object]], ...] = (
    list, tuple, set, frozenset, collections.deque, type({}.keys()), type({}.values()), type({}.items()))


def _is_a(value: object, module: str, name: str) -> bool:
    """Imports nothing: a program that has such a value has imported its module."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


def _is_lazy(value: object) -> bool:
    """Whether its work or its failures wait for a loop. Other iterators, such as cursors, are only values."""
    return (isinstance(value, (GeneratorType, AsyncGeneratorType, map, filter, itertools.starmap))
            or _is_a(value, "multiprocessing.pool", "IMapIterator")
            or _is_a(value, "gevent.pool", "IMapUnordered"))


def _has_blocking_get(value: object) -> bool:
    """Whether it is the work of a pool or a greenlet, for which `get` waits."""
    return (_is_a(value, "multiprocessing.pool", "AsyncResult") or _is_a(value, "gevent.event", "AsyncResult")
            or (_is_a(value, "gevent", "Greenlet") and not _is_lazy(value)))


def _outcome_of(get: Callable[[], object]) -> object:
    try:
        return get()
    except BaseException as exception:
        return exception


async def _finish_all(work: list[Any]) -> list[Any]:
    """Runs coroutines and futures side by side, and returns a finished future for each.

    A cancellation is passed on to them. A future that is running cannot be cancelled, and its message must
    not return until it has ended.
    """
    import asyncio

    loop = asyncio.get_running_loop()
    futures = [loop.create_task(each) if isinstance(each, CoroutineType) else each for each in work]
    ended: asyncio.Queue[object] = asyncio.Queue()
    for future in futures:
        future.add_done_callback(lambda done: loop.call_soon_threadsafe(ended.put_nowait, done))
    running = len(futures)
    is_cancelled = False
    while running:
        try:
            await ended.get()
            running -= 1
        except asyncio.CancelledError:
            if is_cancelled:
                raise
            is_cancelled = True
            for future in reversed(futures):  # A pool starts them from the front.
                future.cancel()
    if is_cancelled and any(future.cancelled() for future in futures):
        raise asyncio.CancelledError
    return futures


async def _result_of(future: Future[object]) -> object:
    await _finish_all([future])
    return future.result()


class Returned:
    """Judges the result of one job, and the results of the work in it as they arrive."""

    # The first that was found.
    exception: BaseException | None = None
    # The last one that was judged. Inside a collection, False is only a value.
    result: object = None

    def __init__(self) -> None:
        # A result can contain itself. The references keep the ids from being used again.
        self._seen: dict[int, object] = {}

    def rest_after(self, result: Any, may_block: bool) -> Awaitable[object] | None:
        """Returns what the job must still wait for, whose result comes here too.

        With `may_block`, it waits here for pools and greenlets, because a greenlet belongs to its thread.
        """
        self.result = result
        if type(result) in _PLAIN or isinstance(result, PlannedSteps):
            return None
        if inspect.isawaitable(result):
            return result
        if isinstance(result, Future):
            return _result_of(result)
        if _has_blocking_get(result):
            if may_block:
                return self.rest_after(result.get(), may_block)
            import asyncio

            return asyncio.to_thread(result.get)
        if isinstance(result, type) and issubclass(result, BaseException):
            raise TypeError(f"the handler returned the class {result.__name__}; raise it instead")
        work = self._search(result, may_block)
        return _finish_all(work) if work else None

    def _search(self, result: object, may_block: bool) -> list[object]:
        """Notes the failures in a result, and returns its unfinished work."""
        work: list[object] = []
        parts: list[Any] = [result]
        for part in parts:  # The loop appends what it finds inside a part.
            if type(part) in _PLAIN or id(part) in self._seen:
                continue
            self._seen[id(part)] = part
            if isinstance(part, BaseException):
                self._fail(part)
            elif isinstance(part, dict):
                parts += [*dict.keys(part), *dict.values(part)]
            elif isinstance(part, _COLLECTIONS):
                parts += part
            elif isinstance(part, PlannedSteps):
                self._fail(TypeError("the handler returned peerq.done_and() inside a collection, so nothing "
                                     "was sent; add all sends to one, and return it by itself"))
            elif isinstance(part, TransactionState) and not part._is_over:
                self._fail(TypeError("the handler returned a transaction that nothing commits; return "
                                     "peerq.done_and().send(...) instead, or commit it in the handler"))
            elif _is_lazy(part):
                self._fail(TypeError(f"the handler returned a lazy iterator ({type(part).__name__}), which "
                                     "nothing reads; loop over it in the handler"))
            elif isinstance(part, Future) or _is_a(part, "asyncio", "Future"):
                if part.done():
                    parts.append(_outcome_of(part.result))
                else:
                    del self._seen[id(part)]  # It comes again when it has ended.
                    work.append(part)
            elif isinstance(part, CoroutineType):
                work.append(part)
            elif _has_blocking_get(part):
                if may_block:
                    parts.append(_outcome_of(part.get))
                else:
                    import asyncio

                    work.append(asyncio.to_thread(_outcome_of, part.get))
        return work

    def _fail(self, exception: BaseException) -> None:
        if self.exception is None:
            self.exception = exception
