"""The bindings of direct and topic exchanges, which all processes share.

Each binding is stored in the tags of an empty queue, whose name is made from the binding. Adding or removing
one is therefore atomic and idempotent, and one listing finds all bindings of an exchange.
"""

from __future__ import annotations

import contextlib
import re
import time
from typing import NamedTuple

from .._errors import PermissionDenied
from .._service import Service
from .._warnings import warn
from ._queues import MISSING, digest, queue_name

_PREFIX = "kombu.binding."
_STALE_SECONDS_MAX = 30
_WILDCARDS = {"*": r"\.[^.]*", "#": r"(\..*)?"}


def _prefix_of(exchange: str) -> str:
    return f"{_PREFIX}{digest(exchange)}."


class Binding(NamedTuple):
    exchange: str
    type: str
    routing_key: str
    queue: str

    @property
    def stored_name(self) -> str:
        return _prefix_of(self.exchange) + digest(f"{self.queue} {self.routing_key}")

    def matches(self, routing_key: str) -> bool:
        if self.type != "topic":
            return routing_key == self.routing_key
        words = [_WILDCARDS.get(word) or re.escape(f".{word}") for word in self.routing_key.split(".")]
        return re.fullmatch("".join(words), f".{routing_key}") is not None


def implicit_binding(exchange: str) -> Binding:
    """Celery binds each automatic queue in this way. Most programs therefore store no binding."""
    return Binding(exchange, "direct", exchange, queue_name(exchange))


class Bindings:
    """The bindings of one service. Any thread may use it."""

    def __init__(self, service: Service) -> None:
        self._service = service
        # The result of the last listing of each prefix, by stored name.
        self._listed: dict[str, dict[str, Binding]] = {}
        self._stale_until: dict[str, float] = {}
        # The bindings that this process's user had no right to store.
        self._local: set[Binding] = set()

    def add(self, binding: Binding) -> None:
        if binding == implicit_binding(binding.exchange) or binding in self._local:
            return
        try:
            self._service.queue(binding.stored_name, max_messages=0, tags=binding._asdict())
        except PermissionDenied as error:
            self._local.add(binding)
            warn("other processes may not see that the queue %r is bound to the exchange %r: %s",
                 binding.queue, binding.exchange, error)

    def remove(self, binding: Binding) -> None:
        if binding in self._local or binding == implicit_binding(binding.exchange):
            self._local.discard(binding)
            return
        with contextlib.suppress(*MISSING):
            self._service.delete_queue(binding.stored_name)

    def remove_queue(self, name: str) -> None:
        for binding in self.find():
            if binding.queue == name:
                self.remove(binding)
        self.expect_changes()

    def expect_changes(self) -> None:
        """The next `find` asks the server, even if a stale result would do."""
        self._stale_until = {}

    def find(self, exchange: str | None = None, *, stale_ok: bool = False) -> list[Binding]:
        """Returns the bindings of one exchange or of all, without the implicit ones."""
        prefix = _PREFIX if exchange is None else _prefix_of(exchange)
        stale_until = self._stale_until  # If it is replaced during the listing, the result is not reused.
        if not stale_ok or time.monotonic() >= stale_until.get(prefix, 0):
            stored = self._listed[prefix] = self._read(prefix)
            stale_until[prefix] = time.monotonic() + _STALE_SECONDS_MAX
        else:
            stored = self._listed[prefix]
        return [*stored.values(), *(each for each in self._local.copy() if exchange in (None, each.exchange))]

    def _read(self, prefix: str) -> dict[str, Binding]:
        known = self._listed.get(prefix, {})
        found = {}
        for name in self._service.list_queues(prefix):
            if name in known:
                found[name] = known[name]
                continue
            with contextlib.suppress(*MISSING):
                tags = self._service.open_queue(name).options()["tags"]
                found[name] = Binding(*(tags.get(field, "") for field in Binding._fields))
        return found
