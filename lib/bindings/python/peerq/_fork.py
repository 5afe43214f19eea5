"""Gives each process handles of its own, because those inherited through fork do not work."""

from __future__ import annotations

import os
import sys
import threading
import weakref
from collections.abc import Callable

from ._log import LogThread
from ._native import Handle, NotCopyable, library
from ._typing import TYPE_CHECKING, Generic
from ._unsettled import GraceTimer

if TYPE_CHECKING:
    from typing import TypeVar

    H = TypeVar("H", bound=Handle)
else:
    H = object

_generation = 0


def _count_fork() -> None:
    global _generation
    _generation += 1


def _finish_imports() -> None:
    """If another thread were importing one of these, a child would wait forever for that thread's lock."""
    for name in ("peerq._monitoring", "peerq._views", "tempfile"):
        __import__(name)


os.register_at_fork(before=_finish_imports, after_in_child=_count_fork)


def this_process() -> tuple[int, int]:
    # Neither is enough alone. A child can get the id of an ancestor that has exited, and servers written in
    # C, such as uWSGI, fork without running Python's hooks.
    return os.getpid(), _generation


class PerProcess(NotCopyable, Generic[H]):
    """A handle that `reopen` replaces at its first use in a forked child, or makes then if it is None.

    It has no lock, which another thread could hold at the fork. If two threads reopen at once, both use the
    handle that was stored first.
    """

    def __init__(self, handle: H | None, reopen: Callable[[], H]) -> None:
        self._handles = {} if handle is None else {this_process(): handle}
        self._reopen = reopen

    def existing(self) -> H | None:
        return self._handles.get(this_process())

    def get(self) -> H:
        handle = self._handles.get(this_process())
        return self._handles.setdefault(this_process(), self._reopen()) if handle is None else handle


def is_pickled_by_multiprocessing() -> bool:
    """For `__reduce_ex__`. Registering a reducer instead would make `import peerq` a third slower."""
    caller = sys._getframe(1).f_back
    return caller is not None and caller.f_globals.get("__name__") == "multiprocessing.reduction"


def at_worker_exit(owner: object, close: Callable[[], object]) -> None:
    """A forked child of multiprocessing leaves through os._exit, which skips the exit handlers.

    In such a child, `close` is also called when `owner` is garbage-collected.
    """
    if "multiprocessing.util" not in sys.modules or sys.modules["multiprocessing"].parent_process() is None:
        return

    def close_if_alone() -> None:
        # Other threads are joined only after this, and may still use the service.
        if sum(not isinstance(thread, (GraceTimer, LogThread)) for thread in threading.enumerate()) == 1:
            close()

    sys.modules["multiprocessing.util"].Finalize(owner, close_if_alone, exitpriority=-100)


def close_when_worker_exits(service: Handle) -> None:
    reference = weakref.ref(service)
    at_worker_exit(service, lambda: library.peerq_close(reference(), None))
