"""Gives each process handles of its own, because those inherited through fork do not work."""

from __future__ import annotations

import os
from collections.abc import Callable

from ._native import Handle, NotCopyable

_generation = 0


def _count_fork() -> None:
    global _generation
    _generation += 1


os.register_at_fork(after_in_child=_count_fork)


def _this_process() -> tuple[int, int]:
    # Neither is enough alone. A child can get the id of an ancestor that has exited, and servers written in
    # C, such as uWSGI, fork without running Python's hooks.
    return os.getpid(), _generation


class PerProcess(NotCopyable):
    """A handle that `reopen` replaces at its first use in a forked child.

    It has no lock, which another thread could hold at the fork. If two threads reopen at once, both use the
    handle that was stored first.
    """

    def __init__(self, handle: Handle, reopen: Callable[[], Handle]) -> None:
        self._handles = {_this_process(): handle}
        self._reopen = reopen

    def existing(self) -> Handle | None:
        return self._handles.get(_this_process())

    def get(self) -> Handle:
        return self.existing() or self._handles.setdefault(_this_process(), self._reopen())
