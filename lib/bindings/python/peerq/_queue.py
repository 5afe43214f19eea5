"""A queue: sending, receiving and managing."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Mapping
from ctypes import byref, c_char_p, c_size_t, c_uint64, c_void_p
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeVar

from ._call import Call, awaitable, blocking, interruptibly, item_error
from ._consumer import Consumer
from ._errors import Error, InvalidArgument, check_batch
from ._fork import PerProcess
from ._message import ACTIONS, Batch, Message, take_messages
from ._native import Handle, c_text, create, decode, invoke, library, record_items
from ._options import Body, Duration, Option, duration_text, make_options, to_bytes
from ._sends import awaitable_send

if TYPE_CHECKING:
    from ._service import Service

T = TypeVar("T")


class Sent(NamedTuple):
    """An acknowledged send. If it was `deduplicated`, `id` is that of the first message."""

    id: str
    deduplicated: bool


class Outgoing:
    """A message of `Queue.send_batch` with options of its own, which are those of `Queue.send`."""

    def __init__(self, body: Body, **options: Option) -> None:
        self.body = body
        self.options = options


@dataclasses.dataclass(frozen=True)
class Statistics:
    """A queue's counters: its messages by state, and from `sent` on, totals since its creation."""

    ready: int
    delayed: int
    in_flight: int
    parked: int
    held: int
    moving: int
    parked_groups: int
    paused_groups: int
    bytes: int
    paused: bool
    oldest_age: timedelta | None
    sent: int
    arrived: int
    received: int
    redelivered: int
    deleted: int
    expired: int
    dead_lettered: int
    purged: int
    cancelled: int
    dropped: int
    redriven: int


def read_sent(results: Handle, index: int) -> Sent:
    return Sent(library.peerq_results_id(results, index).decode(),
                bool(library.peerq_results_deduplicated(results, index)))


def _read_one_sent(results: Handle) -> Sent:
    if error := item_error(results, 0):
        raise error
    return read_sent(results, 0)


def read_all_sent(results: Handle) -> list[Sent]:
    items = [item_error(results, index) or read_sent(results, index)
             for index in range(library.peerq_results_count(results))]
    check_batch(items)
    return [item for item in items if not isinstance(item, Error)]


def _read_one_message(results: Handle) -> Message | None:
    return next(iter(take_messages(results)), None)


class Queue:
    """A queue of a Service, which it keeps open. Any thread may use it, and so may a child process."""

    _service: Service

    def __init__(self, name: str, handle: PerProcess, is_closed: Callable[[], bool]) -> None:
        self.name = name
        self._handle = handle
        self._is_closed = is_closed

    def __repr__(self) -> str:
        return f"<peerq.Queue {self.name!r}>"

    def _send(self, body: Body, *, delay: Duration | None = None,
              deliver_at: datetime | float | str | None = None, time_to_live: Duration | None = None,
              priority: int | None = None, group_id: str | bytes | None = None,
              deduplication_id: str | bytes | None = None, attributes: Mapping[str, Body] | None = None,
              reply_to: str | None = None, correlation_id: str | None = None,
              timeout: Duration | None = None) -> Call[Sent]:
        """Sends a message, and returns when it is durable.

        `deliver_at` is a datetime, a Unix time or ISO 8601 text, and replaces `delay`. `priority` is 0 to 9,
        and 9 is delivered first. A FIFO queue needs a `group_id`.
        """
        data = to_bytes(body, "the body")
        options = make_options({
            "delay": delay, "deliver_at": deliver_at, "time_to_live": time_to_live, "priority": priority,
            "group_id": group_id, "deduplication_id": deduplication_id, "attributes": attributes,
            "reply_to": reply_to, "correlation_id": correlation_id, "timeout": timeout})
        return Call.start(_read_one_sent, library.peerq_send_start, self._handle.get(), byref(c_char_p(data)),
                          byref(c_size_t(len(data))), None, 1, options)

    def _send_batch(self, messages: Iterable[Body | Outgoing], *, atomic: bool = False,
                    **options: Option) -> Call[list[Sent]]:
        """Sends up to 1,000 messages. `options` are those of `send`, and apply to all of them.

        If some fail, it raises BatchError and the others are stored. An `atomic` batch stores all or none.
        """
        if isinstance(messages, (str, bytes, bytearray, memoryview)):
            raise TypeError("send_batch takes a list of bodies; use send for a single one")
        if isinstance(messages, Mapping):
            raise TypeError("send_batch takes a list of bodies, not a mapping, whose values it would lose")
        items = [message if isinstance(message, Outgoing) else Outgoing(message) for message in messages]
        if not items:
            return Call.finished([])
        count = len(items)
        bodies = [to_bytes(item.body, "the body") for item in items]
        each = [make_options(item.options) for item in items]
        return Call.start(read_all_sent, library.peerq_send_start, self._handle.get(),
                          (c_char_p * count)(*bodies), (c_size_t * count)(*map(len, bodies)),
                          (c_void_p * count)(*(handle.address if handle else None for handle in each)),
                          count, make_options({**options, "atomic": atomic}))

    def _start_receive(self, read: Callable[[Handle], T], **options: object) -> Call[T]:
        return Call.start(read, library.peerq_receive_start, self._handle.get(), make_options(options))

    def _receive(self, *, wait: Duration | None = None, visibility_timeout: Duration | None = None,
                 keep_alive: bool = False, timeout: Duration | None = None) -> Call[Message | None]:
        """Leases a message, or returns None if none arrives within `wait`. By default it does not wait.

        With `keep_alive`, the lease is extended until the message is settled or garbage-collected.
        `timeout` limits the call, in addition to `wait`.
        """
        return self._start_receive(_read_one_message, wait=wait, visibility_timeout=visibility_timeout,
                                   keep_alive=keep_alive, timeout=timeout)

    def _receive_batch(self, max_messages: int, *, max_bytes: int | str | None = None,
                       wait: Duration | None = None, visibility_timeout: Duration | None = None,
                       keep_alive: bool = False, timeout: Duration | None = None) -> Call[Batch]:
        """Like `receive`, for up to 1,000 messages. It waits only for the first, and may return none."""
        return self._start_receive(take_messages, max_messages=max_messages, max_bytes=max_bytes, wait=wait,
                                   visibility_timeout=visibility_timeout, keep_alive=keep_alive,
                                   timeout=timeout)

    send = blocking(_send)
    send_async = awaitable_send(_send)
    send_batch = blocking(_send_batch)
    send_batch_async = awaitable_send(_send_batch)
    receive = blocking(_receive)
    receive_async = awaitable(_receive)
    receive_batch = blocking(_receive_batch)
    receive_batch_async = awaitable(_receive_batch)

    def consume(self, *, visibility_timeout: Duration | None = None,
                idle_timeout: Duration | None = None) -> Consumer:
        """Returns an iterator of messages, whose leases are kept alive until they are settled or dropped.

        It ends after `Consumer.stop` or `Service.close`, and waits out outages. With `idle_timeout`, it also
        ends when no message has arrived for that long, and an outage raises its error.
        """
        def receive(wait: Duration) -> Call[Message | None]:
            return self._receive(wait=wait, visibility_timeout=visibility_timeout, keep_alive=True)

        idle = None if idle_timeout is None else duration_text(idle_timeout, "idle_timeout")
        return Consumer(receive, self._is_closed, idle)

    def settle(self, receipt: str, action: Literal["ack", "nack", "release", "reject", "extend", "fail"],
               **options: Option) -> None:
        """Settles a message by its receipt. `options` are delay and reason, or visibility_timeout.

        "fail" does what a `with` block does after an Exception, and takes a reason.
        """
        if action not in ACTIONS:
            raise InvalidArgument(f"the action must be one of {', '.join(ACTIONS)}, not {action!r}")
        interruptibly(invoke, library.peerq_settle_receipt, self._handle.get(),
                      c_text(receipt, "the receipt"), ACTIONS[action], make_options(options))

    def _record(self, function: Callable[..., int]) -> list[tuple[str, str]]:
        record = interruptibly(create, function, library.peerq_record_free, self._handle.get())
        return [(name, decode(value)) for name, value in record_items(record)]

    def statistics(self) -> Statistics:
        record = dict(self._record(library.peerq_queue_statistics))
        age = record.get("oldest_age_ms")
        fields: dict[str, Any] = {"paused": record["paused"] == "1",
                                  "oldest_age": None if age is None else timedelta(milliseconds=int(age))}
        for field in dataclasses.fields(Statistics):
            if field.name not in fields:
                fields[field.name] = int(record[field.name])
        return Statistics(**fields)

    def options(self) -> dict[str, Any]:
        """Returns the options as `Service.queue` takes them: text, a list `window` and a dict `tags`."""
        options: dict[str, Any] = {"window": [], "tags": {}}
        for name, value in self._record(library.peerq_queue_options):
            if name.startswith("tag."):
                options["tags"][name.removeprefix("tag.")] = value
            elif name == "window":
                options["window"].append(value)
            else:
                options[name] = value
        return options

    def purge(self) -> int:
        """Removes all messages and returns their number."""
        removed = c_uint64()
        interruptibly(invoke, library.peerq_queue_purge, self._handle.get(), byref(removed))
        return removed.value

    def pause(self) -> None:
        """Stops deliveries, but not sends, until `resume`."""
        interruptibly(invoke, library.peerq_queue_pause, self._handle.get())

    def resume(self) -> None:
        interruptibly(invoke, library.peerq_queue_resume, self._handle.get())
