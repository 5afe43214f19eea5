"""The peerq queues behind kombu's: their names, their creation and their expiry."""

from __future__ import annotations

import contextlib
import hashlib
import re
import time
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeVar

from .._errors import (Error, NodeFailed, NoQuorum, NotSupported, OutcomeUnknown, PermissionDenied,
                       QueueDeleted, QueueNotFound, Timeout, Unreachable)
from .._message import Message
from .._queue import Queue
from .._service import Service
from .._warnings import warn

T = TypeVar("T")
MISSING = (QueueNotFound, QueueDeleted)
OUTAGES = (NodeFailed, NoQuorum, OutcomeUnknown, Timeout, Unreachable)
RENEWAL_SECONDS = 600
"""How often a process that uses a temporary queue postpones its expiry."""
NAME_SIZE_MAX = 80

_PREFIX_SIZE_MAX = 48
_VALID_NAME = re.compile(r"(?!\.|_sys\.)[A-Za-z0-9_.-]{1,80}")
# A worker sends to the reply queue of every client that it has ever had.
_REMEMBERED_MAX = 4_096
# This queue has a delayed message with the name of each temporary queue, so nobody has to search for them.
_REMINDERS = "kombu.expiries"
_REMINDERS_AT_ONCE = 10
EXPIRY_TAG = "kombu.expires_at"
# It covers the time between renewals, and differences between clocks.
_EXPIRY_MARGIN_SECONDS = 3_600
_RECOUNT_SECONDS = 1
_REREAD_SECONDS = 60


def digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()[:16]


def readable_part(name: str) -> str:
    return re.sub(r"[^A-Za-z0-9_-]", "_", name)


def name_prefix(exchange: str) -> str:
    """Like `queue_name`, but it leaves room for the suffixes of an exchange's topics and queues."""
    if len(exchange) <= _PREFIX_SIZE_MAX and _VALID_NAME.fullmatch(f"{exchange}."):
        return exchange
    return f"{readable_part(exchange)[:31]}-{digest(exchange)}"


def queue_name(name: str) -> str:
    """Maps a name that S5 forbids to one that resembles it. Stored queues depend on this mapping."""
    if _VALID_NAME.fullmatch(name):
        return name
    return f"{readable_part(name)[:63]}-{digest(name)}"


def _remember(cache: dict[str, T], name: str, value: T) -> None:
    if len(cache) >= _REMEMBERED_MAX:
        cache.clear()
    cache[name] = value


class Declaration(NamedTuple):
    """What a kombu program has asked of a queue."""

    options: Mapping[str, Any] = {}
    lifetime: float | None = None
    """For a temporary queue: the seconds without use after which it may be deleted."""
    expires: float | None = None
    """The lifetime that the program has named, if any."""
    is_auto_delete: bool = False
    holds_tasks: bool = True
    """Whether the transport's `queue_options` apply."""
    is_shared: bool = False
    """A subscriber must be on its topic's shard, even if the server spreads new queues."""
    has_dead_letter_exchange: bool = False


class Queues:
    """The open queues of one service. Any thread may use it. Names are those that `queue_name` returns."""

    def __init__(self, service: Service, options: Mapping[str, Any]) -> None:
        self.service = service
        self._options = options
        self._opened: dict[str, Queue] = {}
        self._declarations: dict[str, Declaration] = {}
        self._renewed_at: dict[str, float] = {}
        # For each temporary queue: its number of ready messages, and until when that may be reported.
        self._counts: dict[str, tuple[int, float]] = {}
        # For each queue: whether a send can wait for room, and until when that may be reported.
        self._blocking: dict[str, tuple[bool, float]] = {}

    def open(self, name: str, declaration: Declaration | None = None) -> Queue:
        """Creates a missing queue if there is a declaration, and raises QueueNotFound otherwise."""
        if declaration is not None and declaration.lifetime is not None:
            self._renew(name, declaration, declaration.lifetime)
        queue = self._opened.get(name)
        if queue is None:
            try:
                queue = self.service.open_queue(name)
            except QueueNotFound:
                if declaration is None:
                    raise
                queue = self._create(name, declaration, self._options_of(name, declaration))
            _remember(self._opened, name, queue)
        return queue

    def is_open(self, name: str, declaration: Declaration) -> bool:
        """Whether `open` would return without a call to the service."""
        return name in self._opened and (declaration.lifetime is None or self._is_renewed(name))

    def use(self, name: str, action: Callable[[Queue], T], declaration: Declaration | None = None) -> T:
        """Calls `action`, and repeats it if the queue has been deleted since this process opened it."""
        queue = self.open(name, declaration)
        try:
            return action(queue)
        except MISSING:
            self.forget(name)
        return action(self.open(name, declaration))

    def declare(self, name: str, declaration: Declaration) -> None:
        """In an existing queue, only the options that the program names are changed."""
        _remember(self._declarations, name, declaration)
        try:
            self.check_expiry(name)
        except NotSupported:
            if name not in self.service.list_queues(name):  # Workers can still empty an existing queue.
                raise
        options = self._options_of(name, declaration)
        if options and declaration.lifetime is None:
            self.forget(name)
            self.open(name, declaration)
            self.service.queue(name, **options)
        else:
            self.open(name, declaration)

    def check_expiry(self, name: str, message_expires: bool = False) -> None:
        """Raises if an expired message would be deleted, although the program wants it dead-lettered."""
        declaration = self.declaration_of(name)
        if not declaration.has_dead_letter_exchange:
            return
        is_kept = declaration.lifetime is None and "dead_letter_queue" in self._options_of(name, declaration)
        if (message_expires or "time_to_live" in declaration.options) and not is_kept:
            raise NotSupported(f"peerq has no x-dead-letter-exchange, so the queue {name!r} would delete "
                               "expired messages; to delay a task, use countdown, and to keep expired ones, "
                               "name a dead_letter_queue in the broker option queue_options")

    def count_ready(self, name: str, declaration: Declaration | None) -> int:
        """The rpc backend declares its temporary queue before every send, so a recent count is reused."""
        if declaration is None or declaration.lifetime is None:
            return self.use(name, Queue.statistics, declaration).ready
        count, valid_until = self._counts.get(name, (0, 0))
        if time.monotonic() >= valid_until:
            count = self.use(name, Queue.statistics, declaration).ready
            _remember(self._counts, name, (count, time.monotonic() + _RECOUNT_SECONDS))
        return count

    def max_receives(self, name: str) -> int | None:
        """Returns None if the queue has no limit. If its options cannot be read, the transport's count."""
        try:
            limit = self.use(name, Queue.options)["max_receives"]
        except (PermissionDenied, QueueNotFound, QueueDeleted):
            limit = self._options.get("max_receives")
        if not str(limit).isdecimal():
            return None
        return int(limit) or None

    def may_block(self, queue: Queue) -> bool:
        """Whether a send may have to wait for room. A recent answer is reused."""
        blocks, valid_until = self._blocking.get(queue.name, (True, 0))
        if time.monotonic() >= valid_until:
            with contextlib.suppress(PermissionDenied):
                blocks = queue.options()["overflow"] == "block"
            _remember(self._blocking, queue.name, (blocks, time.monotonic() + _REREAD_SECONDS))
        return blocks

    def declaration_of(self, name: str) -> Declaration:
        return self._declarations.get(name) or Declaration()

    def forget(self, name: str) -> None:
        self._opened.pop(name, None)
        self._renewed_at.pop(name, None)
        self._counts.pop(name, None)
        self._blocking.pop(name, None)

    def delete(self, name: str) -> None:
        self.forget(name)
        if not self.declaration_of(name).holds_tasks:  # Each call of `inspect` has a queue of its own.
            self._declarations.pop(name, None)
        with contextlib.suppress(*MISSING):
            self.service.delete_queue(name)

    def _options_of(self, name: str, declaration: Declaration) -> Mapping[str, Any]:
        if not declaration.holds_tasks or name == self._options.get("dead_letter_queue"):
            return declaration.options
        return {**self._options, **declaration.options}

    def _create(self, name: str, declaration: Declaration, options: Mapping[str, Any]) -> Queue:
        if declaration.is_shared:
            options = {**options, "placement": "shared"}
        largest = {"max_lease_time": "7d"}
        if "max_bytes" not in options:  # It must not be less than the size of a message.
            largest["max_message_size"] = "16MiB"
        return self.service.queue(name, **{**largest, **options})

    def _is_renewed(self, name: str) -> bool:
        return time.time() < self._renewed_at.get(name, 0) + RENEWAL_SECONDS

    def _renew(self, name: str, declaration: Declaration, lifetime: float) -> None:
        if self._is_renewed(name):
            return
        now = time.time()
        renewed_at = self._renewed_at.get(name)
        expires_at = now + lifetime + _EXPIRY_MARGIN_SECONDS
        options = {**declaration.options, "tags": {EXPIRY_TAG: str(expires_at)}}
        queue = self._create(name, declaration, options)
        _remember(self._opened, name, queue)
        _remember(self._renewed_at, name, now)
        if renewed_at is not None and now < renewed_at + lifetime + _EXPIRY_MARGIN_SECONDS:
            return  # The queue has not expired, so it still has its reminder.
        try:
            reminders = self.service.queue(_REMINDERS)
            reminders.send(name, deliver_at=expires_at)
            for reminder in reminders.receive_batch(_REMINDERS_AT_ONCE):
                self._delete_if_expired(reminder)
        except Error as error:
            warn("unused temporary queues cannot be deleted: %s", error)

    def _delete_if_expired(self, reminder: Message) -> None:
        try:
            expires_at = float(self.use(reminder.text, Queue.options)["tags"][EXPIRY_TAG])
        except (QueueNotFound, QueueDeleted, KeyError, ValueError):  # It is gone, or no longer temporary.
            reminder.ack()
            return
        if (seconds_left := expires_at - time.time()) > 0:
            reminder.nack(delay=seconds_left)
        else:
            self.delete(reminder.text)
            reminder.ack()
