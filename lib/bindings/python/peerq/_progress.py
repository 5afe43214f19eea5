"""Finds out which messages of a batch its loops have reached."""

from __future__ import annotations

import functools
import operator
from collections.abc import Callable, Iterator

from ._typing import Generic, T


class _Loop(Generic[T]):
    """An iterator that calls `end` when it is exhausted, and when it is destroyed, as by a `break`."""

    def __init__(self, items: Iterator[T], end: Callable[[], None]) -> None:
        self._items = items
        self._end = end

    # As that of `Handle`, this finalizer runs no Python code, and so cannot swallow a Ctrl-C.
    __del__ = property(operator.attrgetter("_end"))

    def __iter__(self) -> _Loop[T]:
        return self

    def __next__(self) -> T:
        try:
            return next(self._items)
        except StopIteration:
            self._end()
            raise


class Progress:
    """A batch shares it with its slices. It holds positions, because a reference can keep a lease alive."""

    def __init__(self) -> None:
        self.has_begun = False
        # For each start and end of a loop: the positions that it covers, and the iterator of those left.
        self._events: list[tuple[range, Iterator[int]]] = []

    def loop(self, items: list[T], positions: range) -> Iterator[T]:
        left = iter(positions)
        record = functools.partial(self._events.append, (positions, left))
        self.has_begun = True
        record()
        return _Loop(map(operator.itemgetter(1), zip(left, items)), record)

    def reach(self, position: int) -> None:
        self._events.append((range(position, position + 1), iter(())))

    def reached(self) -> set[int]:
        """If several loops cover a position, the one that has ended last decides."""
        found: set[int] = set()
        for positions, left in self._events.copy():
            count = len(positions) - operator.length_hint(left)
            found.update(positions[:count])
            found.difference_update(positions[count:])
        return found

    def doubtful(self) -> set[int]:
        """What the last loop did not reach, if all of its messages had been reached before it began.

        That loop may be a search after the work, or the work after a look at the batch.
        """
        seen: set[int] = set()
        is_repeat: dict[Iterator[int], bool] = {}
        found: set[int] = set()
        for positions, left in self._events.copy():
            count = len(positions) - operator.length_hint(left)
            found.difference_update(positions)
            if is_repeat.setdefault(left, seen.issuperset(positions)):
                found.update(positions[count:])
            seen.update(positions[:count])
        return found
