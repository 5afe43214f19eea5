"""The results of queues and topics. This module is loaded at its first use: dataclasses is slow to import.

Times are in UTC.
"""

from __future__ import annotations

import collections
import itertools
import json
import operator
import typing
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from ._native import decode
from ._packed import packed_part, unpack
from ._record import PackedRecord, Record, packed_reader
from ._results import read_packed_page
from ._text import text_of

T = typing.TypeVar("T")

_SHOWN_BYTES = 60
_SHOWN_ITEMS = 10


def _shortened(body: bytes) -> str:
    return repr(body[:_SHOWN_BYTES]) + ("..." if len(body) > _SHOWN_BYTES else "")


class Listing(typing.Generic[T]):
    """An iterator that reads a page at a time. `if`, `len` and an index apply to the remaining items.

    They read ahead as far as they need, so `len` holds all of the items in memory.
    """

    def __init__(self, items: Iterator[T]) -> None:
        self._unread = items
        self._ahead: collections.deque[T] = collections.deque()

    def _read_ahead(self, count: int | None) -> collections.deque[T]:
        missing = None if count is None else max(count - len(self._ahead), 0)
        self._ahead.extend(itertools.islice(self._unread, missing))
        return self._ahead

    def __iter__(self) -> Listing[T]:
        return self

    def __next__(self) -> T:
        return self._ahead.popleft() if self._ahead else next(self._unread)

    def __bool__(self) -> bool:
        return bool(self._read_ahead(1))

    def __len__(self) -> int:
        return len(self._read_ahead(None))

    def __getitem__(self, index: int) -> T:
        if not isinstance(index, int):
            raise TypeError(f"the index must be an int, not {type(index).__name__}; use list(listing)")
        return self._read_ahead(None if index < 0 else index + 1)[index]

    def __repr__(self) -> str:
        ahead = self._read_ahead(_SHOWN_ITEMS + 1)
        more = " and more" if len(ahead) > _SHOWN_ITEMS else ""
        return f"<peerq.Listing {list(itertools.islice(ahead, _SHOWN_ITEMS))}{more}>"


@dataclass(frozen=True)
class PastFailure:
    """One occasion on which a message was dead-lettered or parked."""

    queue: str
    cause: str
    error: str | None
    attempts: int
    at: datetime


@dataclass(frozen=True)
class Failure:
    """The failures of a message so far.

    `cause` says why it was dead-lettered or parked: attempts, rejected, time_to_live, retention or overflow.
    `source` is the last queue that dead-lettered it, and `origin` the first. `history` has the last 8
    occasions, oldest first.
    """

    cause: str | None
    last_error: str | None
    source: str | None
    origin: str | None
    attempts: int
    history: tuple[PastFailure, ...]


class _PackedFields:
    """The base of a dataclass whose instances may get each field from `_packed`, at its first use."""

    __slots__ = ("_packed", "__dict__", "__weakref__")
    if typing.TYPE_CHECKING:  # `typing.get_type_hints` would take it for a field.
        _packed: bytes


class _ReadOnUse:
    """A field of such a class. Once the instance has a value, Python no longer asks this descriptor."""

    def __init__(self, name: str, read: Callable[[bytes], object]) -> None:
        self._name = name
        self._read = read

    def __get__(self, instance: _PackedFields | None, kind: type | None = None) -> object:
        if instance is None:
            return self
        value = self._read(instance._packed)
        object.__setattr__(instance, self._name, value)
        return value


@dataclass(frozen=True, repr=False)
class MessageSummary(_PackedFields):
    """A message that was read without a lease. Its `status` is ready, delayed, in_flight or parked."""

    id: str
    status: str
    body: bytes
    attribute_bytes: dict[str, bytes] = field(hash=False)
    size: int
    attempt: int
    receive_count: int
    priority: int
    group_id: str | None
    reply_to: str | None
    correlation_id: str | None
    subject: str | None
    sent_at: datetime
    due_at: datetime | None
    expires_at: datetime | None
    lease_left: timedelta
    failure: Failure
    is_dead_letter: bool
    applied: int = field(compare=False)
    unique_key: str | None

    if not typing.TYPE_CHECKING:
        @property
        def __dict__(self):
            """`vars`, copies and pickles have all the fields, and not the packed form."""
            if hasattr(self, "_packed"):
                for name in MessageSummary.__dataclass_fields__:
                    getattr(self, name)
            return super().__dict__

        def __getstate__(self):
            return vars(self)

    def __repr__(self) -> str:
        error = f", last_error={self.last_error!r}" if self.last_error else ""
        return f"<peerq.MessageSummary {self.id} {self.status}, body={_shortened(self.body)}{error}>"

    def json(self) -> typing.Any:
        """Parses the body. Raises ValueError if it is not JSON."""
        return json.loads(self.body)

    @property
    def text(self) -> str:
        """The body, decoded as UTF-8. `body.decode()` is the strict form.

        Other bytes are escaped as by `surrogateescape`, as in `send`, and a warning is logged.
        """
        return text_of(self.body, "body", lambda: "a listed message")

    @property
    def attributes(self) -> dict[str, str]:
        return {name: decode(value) for name, value in self.attribute_bytes.items()}

    @property
    def last_error(self) -> str | None:
        return self.failure.last_error

    @property
    def failure_cause(self) -> str | None:
        return self.failure.cause

    @property
    def source_queue(self) -> str | None:
        return self.failure.source


@dataclass(frozen=True)
class Hold:
    """One reason why a message cannot be delivered. `kind` is such as delayed, parked or queue_paused."""

    kind: str
    until: datetime | None
    # Anyone who has it can settle the message, so it is kept out of logs.
    receipt: str | None = field(repr=False)


@dataclass(frozen=True)
class Explanation:
    """A message's state and holds. Without holds, it waits only for the messages ahead of it."""

    status: str
    group_id: str | None
    holds: tuple[Hold, ...]
    text: str

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class GroupSummary:
    """A message group. It is `open` if it has a message that its own state does not hold back.

    `blocked_by` is the id of the message at which a FIFO group has stopped, and `last_error` is its error.
    A group that is `parked_by_failure` continues when the failed message expires.
    """

    group_id: str
    messages: int
    ready: int
    in_flight: int
    open: bool
    paused: bool
    parked: bool
    held_until: datetime | None
    blocked_by: str | None
    parked_by_failure: bool = False
    last_error: str | None = None


@dataclass(frozen=True)
class Retried:
    """The queue to which a dead letter was sent, and its new id."""

    queue: str
    id: str


@dataclass(frozen=True)
class RedriveStatus:
    """A running or finished redrive. `last_error` is the error code of the last message that `failed`."""

    moved: int
    skipped: int
    failed: int
    total: int
    last_error: str | None
    finished: bool
    stopped: bool
    started: datetime
    target: str | None
    rate: int


@dataclass(frozen=True)
class ScheduleSummary:
    """A schedule. `lost` counts the runs that the queue refused, and `missed_runs` those of an outage."""

    name: str
    specification: str
    zone: str
    missed: str
    next: datetime | None
    sent: int
    lost: int
    missed_runs: int


@dataclass(frozen=True, repr=False)
class RequestOutcome:
    """How a request ended. Its `kind` is done, failed, expired or cancelled. It is true only if done."""

    id: str
    kind: str
    result: bytes
    attribute_bytes: dict[str, bytes] = field(hash=False)
    cause: str | None
    error: str | None

    def __repr__(self) -> str:
        detail = f"result={_shortened(self.result)}" if self.ok else f"error={self.error!r}"
        return f"<peerq.RequestOutcome {self.id} {self.kind}, {detail}>"

    def __bool__(self) -> bool:
        return self.ok

    def json(self) -> typing.Any:
        """Parses the result. Raises ValueError if there is none, or if it is not JSON."""
        return json.loads(self._checked_result())

    def _checked_result(self) -> bytes:
        if not self.ok:
            raise ValueError(f"the request has no result: {self!r}")
        return self.result

    @property
    def ok(self) -> bool:
        return self.kind == "done"

    @property
    def text(self) -> str:
        """The result as UTF-8. Raises ValueError if there is none. `result.decode()` is the strict form.

        Other bytes are escaped as by `surrogateescape`, as in `send`, and a warning is logged.
        """
        return text_of(self._checked_result(), "result", lambda: "a request")

    @property
    def attributes(self) -> dict[str, str]:
        return {name: decode(value) for name, value in self.attribute_bytes.items()}


@dataclass(frozen=True)
class Subscription:
    """A subscribed queue, and the prefixes of the subjects that it gets. Without any, it gets all."""

    queue: str
    subjects: tuple[str, ...]


@dataclass(frozen=True)
class TopicDescription:
    """A topic. Its `type` is standard or fifo, and its `placement` is spread or None."""

    name: str
    type: str
    partitions: int
    placement: str | None
    created_at: datetime
    subscriptions: tuple[Subscription, ...]


@dataclass(frozen=True)
class Drained:
    """What remains in a queue without work: its parked messages, including those of parked FIFO groups."""

    parked: int


@dataclass(frozen=True)
class TopicStatistics:
    """How many messages a topic has accepted, and how many of those matched no subscriber."""

    published: int
    unmatched: int


def _read_subscription(record: Record) -> Subscription:
    subjects = tuple(item.read("prefix", "str") for item in record.items("subjects"))
    return record.build(Subscription, subjects=subjects)


def read_topic(record: Record) -> TopicDescription:
    subscriptions = tuple(map(_read_subscription, record.items("subscriptions")))
    return record.build(TopicDescription, subscriptions=subscriptions)


_NO_FAILURE = Failure(None, None, None, None, 0, ())
_failure_fields = operator.itemgetter("failure_cause", "last_error", "source_queue", "origin_queue",
                                      "failure_attempts")


def read_failure(record: Record) -> Failure:
    history = record.items("failures")
    if not history and _failure_fields(record.fields) == (b"", b"", b"", b"", b"0"):
        return _NO_FAILURE
    return record.build(Failure,
                        cause=record.read("failure_cause", "str | None"),
                        source=record.read("source_queue", "str | None"),
                        origin=record.read("origin_queue", "str | None"),
                        attempts=record.read("failure_attempts", "int"),
                        history=tuple(item.build(PastFailure) for item in history))


def read_summary(record: Record) -> MessageSummary:
    return record.build(MessageSummary, attribute_bytes=record.attributes(), failure=read_failure(record))


def _read_summary_fields_on_use() -> None:
    readers: dict[str, Callable[[bytes], object]] = {
        "attribute_bytes": lambda packed: unpack(packed_part(packed, b"attribute")),
        "failure": lambda packed: read_failure(PackedRecord(packed)),
    }
    for name, annotation in MessageSummary.__annotations__.items():
        setattr(MessageSummary, name, _ReadOnUse(name, readers.get(name) or packed_reader(name, annotation)))


_read_summary_fields_on_use()


def read_summaries(page: Record, count: int) -> list[MessageSummary]:
    """`page` has at most `count` messages. They share no memory with it, or with each other."""
    summaries = []
    make, assign = object.__new__, object.__setattr__
    for packed, body in zip(*read_packed_page(page.pointer, count)):
        summary = make(MessageSummary)
        assign(summary, "_packed", packed)
        assign(summary, "body", body)
        summaries.append(summary)
    return summaries


def read_explanation(record: Record) -> Explanation:
    return record.build(Explanation, holds=tuple(item.build(Hold) for item in record.items("holds")))


def read_redrive_status(record: Record) -> RedriveStatus:
    return record.build(RedriveStatus, started=record.read("started_at", "datetime"))


def read_outcome(record: Record) -> RequestOutcome:
    return record.build(RequestOutcome, attribute_bytes=record.attributes())
