"""What a service shares with its queues and topics, and what those two have in common."""

from __future__ import annotations

import functools
import os
import threading
import weakref
from collections.abc import Callable

from ._call import interruptibly
from ._errors import Closed
from ._fork import PerProcess, is_pickled_by_multiprocessing
from ._message import Message
from ._native import Handle, c_text, create, library
from ._options import Named
from ._sends import WaitingSends
from ._typing import Any, Self, SupportsIndex


class ServiceState:
    """A base of Service."""

    def __init__(self, name: str, handle: Handle | None, reopen: Callable[[], Handle]) -> None:
        # The closures do not refer to `self`, so that the last reference closes the service at once.
        closed = threading.Event()

        def reopen_unless_closed() -> Handle:
            if closed.is_set():
                raise Closed("the service is closed")
            return reopen()

        # It comes first, so that pickle raises the handle's error, and not that of a lock.
        self._handle = PerProcess(handle, reopen_unless_closed)
        self._name = name
        self._closed = closed
        self._sends_by_process: dict[int, WaitingSends] = {}
        # The messages of consumer loops, as long as the program refers to them.
        self._consumed: set[weakref.ref[Message]] = set()

    def _waiting_sends(self) -> WaitingSends:
        """A forked child gets its own, so that it does not repeat its parent's sends."""
        return self._sends_by_process.setdefault(os.getpid(), WaitingSends())


class Member(Named):
    """A queue or a topic. Its `_kind` is the word for it in the names of the C functions."""

    def __init__(self, service: ServiceState, name: str, handle: PerProcess[Handle]) -> None:
        self.name = name
        self._service = service
        self._handle = handle

    @classmethod
    def _open(cls, service: ServiceState, name: str, function: Callable[..., int] | None, *arguments: object,
              owner: PerProcess[Handle] | None = None) -> Self:
        """`function` takes `owner`, or else the service. Without one, the member opens at its first use."""
        def call(function: Callable[..., int], owner: PerProcess[Handle], *arguments: object) -> Handle:
            return interruptibly(create, function, free, owner.get(), encoded, *arguments)

        encoded = c_text(name, f"the {cls._kind} name")
        free = getattr(library, f"peerq_{cls._kind}_free")
        handle = None if function is None else call(function, owner or service._handle, *arguments)
        reopen = functools.partial(call, getattr(library, f"peerq_open_{cls._kind}"), service._handle)
        return cls(service, name, PerProcess(handle, reopen))

    def __repr__(self) -> str:
        return f"<peerq.{self._kind.title()} {self.name!r}>"

    def __reduce_ex__(self, protocol: SupportsIndex) -> str | tuple[Any, ...]:
        if not is_pickled_by_multiprocessing():
            return super().__reduce_ex__(protocol)
        return self._open, (self._service, self.name, None)
