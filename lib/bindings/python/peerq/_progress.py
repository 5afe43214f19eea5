"""Finds out which messages of a batch the program has dealt with, from its loops and from what it has read.

A loop shows that by how far it got. A copy such as `sorted(batch)` takes all messages at once, and a later
loop over it is invisible, so there the messages that were read less deeply than others count as left out.
"""

from __future__ import annotations

import functools
import itertools
import operator
from collections.abc import Callable, Iterator

from ._typing import Generic, T

# How deeply a message was read.
UNREAD, FIELD, BODY = range(3)
# Orders reads and the steps of loops.
next_moment = itertools.count(1).__next__


class _Pass:
    """A loop or a copy, or the access to one message by its index."""

    def __init__(self, positions: range, is_index: bool = False) -> None:
        self.positions = positions
        self.left = iter(() if is_index else positions)
        self.is_index = is_index
        self.is_exhausted = is_index
        self.stepped_at = 0

    def count(self) -> int:
        return len(self.positions) - operator.length_hint(self.left)


class _Loop(Generic[T]):
    """An iterator that calls `end` when it is exhausted, and when it is destroyed, as by a `break`."""

    def __init__(self, items: list[T], state: _Pass, end: Callable[[], None]) -> None:
        self._items: Iterator[T] = map(operator.itemgetter(1), zip(state.left, items))
        self._state = state
        self._end = end

    # As that of `Handle`, this finalizer runs no Python code, and so cannot swallow a Ctrl-C.
    __del__ = property(operator.attrgetter("_end"))

    def __iter__(self) -> _Loop[T]:
        return self

    def __next__(self) -> T:
        self._state.stepped_at = next_moment()
        try:
            return next(self._items)
        except StopIteration:
            self._state.is_exhausted = True
            self._end()
            raise


class Progress:
    """A batch shares it with its slices. It holds positions, because a reference can keep a lease alive."""

    def __init__(self) -> None:
        self._has_loop = False
        # An index from the end is no loop: `batch[-1]` takes the newest message in place of all.
        self._has_index_from_start = False
        # A pass at its start and at its end, and between those the depths of the reads.
        self._events: list[_Pass | int] = [UNREAD]

    def loop(self, items: list[T], positions: range) -> Iterator[T]:
        state = _Pass(positions)
        record = functools.partial(self._events.append, state)
        self._has_loop = True
        record()
        return _Loop(items, state, record)

    def index(self, position: int, is_from_end: bool) -> None:
        self._has_index_from_start |= not is_from_end
        self._events += [_Pass(range(position, position + 1), is_index=True)] * 2

    def read(self, depth: int) -> None:
        last = self._events[-1]
        if not isinstance(last, int) or last < depth:
            self._events.append(depth)

    def _passes(self) -> Iterator[tuple[_Pass, int]]:
        """Each with the deepest read while it ran, in the order of their ends, or else of their starts."""
        events = self._events.copy()
        marks: dict[_Pass, list[int]] = {}
        for at, event in enumerate(events):
            if isinstance(event, _Pass):
                marks.setdefault(event, []).append(at)
        for state in sorted(marks, key=lambda each: marks[each][:2][-1]):
            start, end, *_ = *marks[state], len(events)
            yield state, max((each for each in events[start:end] if isinstance(each, int)), default=UNREAD)

    def judge(self, depths: dict[int, int], read_at: dict[int, int], has_failed: bool) -> set[int]:
        """Returns the positions that were dealt with.

        For each position, `depths` has the depth and `read_at` the latest moment of such a read. If several
        passes cover a position, the last one decides.
        """
        if not (self._has_loop or self._has_index_from_start):
            return set(depths)
        deepest = max(depths.values(), default=UNREAD)
        fully_read = {position for position, depth in depths.items() if depth == deepest}
        done = set() if self._has_loop else set(fully_read)
        for state, depth in self._passes():
            count = state.count()
            taken = set(state.positions[:count])
            if depth == UNREAD:
                taken &= fully_read
            if count and not state.is_exhausted:
                last = state.positions[count - 1]
                if has_failed:
                    taken.add(last)
                elif last not in fully_read or read_at[last] < state.stepped_at:
                    taken.discard(last)  # The `break` came before the work.
            left = set() if state.is_index else set(state.positions) - taken
            if depth != BODY:  # After the bodies were read, such a pass is a search.
                left = {each for each in left if depths.get(each) != BODY}
            done |= taken
            done -= left
        return done
