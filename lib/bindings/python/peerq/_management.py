"""The calls that inspect and manage a queue, and its messages, dead letters, schedules and groups."""

from __future__ import annotations

import builtins
from collections.abc import Callable, Iterable, Iterator
from ctypes import byref, c_char_p, c_int, c_uint64
from datetime import timedelta, timezone, tzinfo
from types import SimpleNamespace

from . import _lazy as views
from ._call import interruptibly
from ._member import Member
from ._native import c_text, create, decode, invoke, library, record_items
from ._options import (BATCH_MAX, Body, Duration, Option, check_count, duration_text, id_bytes, is_uuid,
                       make_options, to_bytes)
from ._record import Record, fetch_record
from ._typing import TYPE_CHECKING, Any, Self, T

# A page is as long as those before it together, within these bounds. A short listing then reads little ahead.
_PAGE_SIZE_MIN = 100
_PAGE_SIZE_MAX = 1_000

if TYPE_CHECKING:
    import uuid
    from typing import Protocol

    class _HasId(Protocol):
        @property
        def id(self) -> str:
            ...

    MessageId = str | uuid.UUID | _HasId
else:
    MessageId = object


def message_id(value: object, what: str = "id") -> bytes:
    """Accepts an id as text or as a UUID, and anything that has one, such as a Sent or a message."""
    found = getattr(value, "id", value)
    if is_uuid(found):
        found = str(found)
    if not isinstance(found, (str, bytes)):
        raise TypeError(f"{what} must be a str, a UUID, a Sent or a message, not {type(value).__name__}")
    return c_text(found, what)


def _message_ids(ids: object) -> tuple[object, int]:
    """Returns an array for the C library, and its length."""
    many: Iterable[object] = [ids]
    if isinstance(ids, Iterable) and not isinstance(ids, (str, bytes)) and not hasattr(ids, "id"):
        many = ids
    texts = [message_id(each, f"ids[{index}]") for index, each in enumerate(many)]
    return (c_char_p * len(texts))(*texts), len(texts)


def _zone_name(zone: object) -> object:
    if zone is None or isinstance(zone, str):
        return zone
    if zone == timezone.utc:
        return "UTC"
    if name := getattr(zone, "key", None) or getattr(zone, "zone", None):  # The second is for pytz.
        return name
    raise TypeError(f"zone must be a ZoneInfo or a name such as 'Europe/Berlin', not {zone!r}")


class QueueManagement(Member):
    """A base of Queue. An `id` is text, a UUID, the result of a send, or a listed or received message."""

    _kind = "queue"

    def _read(self, function: Callable[..., int], *arguments: object, **options: object) -> Record:
        return fetch_record(function, self._handle.get(), *arguments, make_options(options))

    def _run(self, function: Callable[..., int], /, *arguments: object, **options: object) -> None:
        interruptibly(invoke, function, self._handle.get(), *arguments, make_options(options))

    def _count(self, function: Callable[..., int], *arguments: object, **options: object) -> int:
        count = c_uint64()
        interruptibly(invoke, function, self._handle.get(), *arguments, make_options(options), byref(count))
        return count.value

    def _remove(self, function: Callable[..., int], *arguments: object, **options: object) -> bool:
        removed = c_int()
        interruptibly(invoke, function, self._handle.get(), *arguments, make_options(options), byref(removed))
        return bool(removed)

    def _pages(self, function: Callable[..., int], kind: str, limit: int | None,
               read_items: Callable[[Record, int], builtins.list[T]], **options: object) -> Iterator[T]:
        """Iterates over "messages" or "groups". The first page is read now, so that errors come at once.

        `read_items` takes a page, and the most items that it can have.
        """
        def read_page(after: bytes | None, seen: int) -> tuple[builtins.list[T], bytes | None]:
            size = min(max(seen, _PAGE_SIZE_MIN), _PAGE_SIZE_MAX)
            options[f"max_{kind}"] = size = size if limit is None else min(size, limit - seen)
            page = self._read(function, after=after, **options)
            return read_items(page, size), page.fields.get("next")

        def follow(items: builtins.list[T], after: bytes | None) -> Iterator[T]:
            seen = 0
            while True:
                seen += len(items)
                yield from items
                if seen == limit or after is None:
                    return
                items, after = read_page(after, seen)

        if limit is not None:
            check_count(limit, f"max_{kind}")
        return follow(*read_page(None, 0))

    def list(self, status: str | None = None, *, max_messages: int | None = None, with_body: bool = True,
             stale_ok: bool = False, timeout: Duration | None = None) -> views.Listing[views.MessageSummary]:
        """Iterates over all messages, or those that are "ready", "delayed", "in_flight" or "parked".

        It leases none, and reads a page at a time, each within `timeout`. With `stale_ok`, a peer answers
        even if its cluster has no leader.

        The iterator can see changes that are made meanwhile. `if`, `len` and an index work on its remaining
        items. `len` reads them all, so count a large queue with `statistics`.
        """
        return views.Listing(self._pages(library.peerq_queue_list, "messages", max_messages,
                                         views.read_summaries, packed=True, status=status,
                                         with_body=with_body, stale_ok=stale_ok, timeout=timeout))

    def peek(self, max_messages: int = 1, *, with_body: bool = True, stale_ok: bool = False,
             timeout: Duration | None = None) -> builtins.list[views.MessageSummary]:
        """Returns ready messages without leasing them: grouped ones first, then the others by priority."""
        return list(self._pages(library.peerq_queue_peek, "messages", max_messages, views.read_summaries,
                                packed=True, with_body=with_body, stale_ok=stale_ok, timeout=timeout))

    def get(self, id: MessageId, *, stale_ok: bool = False,
            timeout: Duration | None = None) -> views.MessageSummary:
        """Returns a message without leasing it, or raises MessageNotFound."""
        record = self._read(library.peerq_queue_get, message_id(id), stale_ok=stale_ok, timeout=timeout)
        return views.read_summary(record)

    def explain(self, id: MessageId, *, timeout: Duration | None = None) -> views.Explanation:
        """Says why a message cannot be delivered now. The result prints as a sentence."""
        record = self._read(library.peerq_queue_explain, message_id(id), timeout=timeout)
        return views.read_explanation(record)

    def cancel(self, id: MessageId, *, timeout: Duration | None = None) -> bool:
        """Removes a message, or returns False if it was already gone. Raises LeaseHeld if it is in flight."""
        return self._remove(library.peerq_queue_cancel, message_id(id), timeout=timeout)

    def cancel_running(self, id: MessageId, *, timeout: Duration | None = None) -> bool:
        """Like `cancel`, but also removes a message that is in flight.

        Its worker finds out when it next extends the lease: `Message.stop_requested` then becomes true.
        """
        return self._remove(library.peerq_queue_cancel_running, message_id(id), timeout=timeout)

    def cancel_by_key(self, unique_key: Body | uuid.UUID, *, group_id: Body | uuid.UUID | None = None,
                      timeout: Duration | None = None) -> bool:
        """Removes the waiting message that holds this key, or returns False if there is none.

        If the queue's deduplication_scope is "group", give the message's `group_id` too.
        """
        key = id_bytes(unique_key, "unique_key")
        return self._remove(library.peerq_queue_cancel_by_key, key, len(key), group_id=group_id,
                            timeout=timeout)

    def unique_key_of(self, id: MessageId, *, stale_ok: bool = False,
                      timeout: Duration | None = None) -> str | None:
        """Returns the key that a waiting message holds, or None. Raises MessageNotFound."""
        return self.get(id, stale_ok=stale_ok, timeout=timeout).unique_key

    def duplicates(self, *, timeout: Duration | None = None) -> int:
        """Counts the sends that were not stored because they repeated a deduplication id or a unique key."""
        return self._count(library.peerq_queue_duplicates, timeout=timeout)

    def kick(self, ids: MessageId | Iterable[MessageId], *, timeout: Duration | None = None) -> int:
        """Makes parked messages ready with new attempts, and returns their number. Other ids are skipped."""
        return self._count(library.peerq_queue_kick, *_message_ids(ids), timeout=timeout)

    def kick_all(self, max_messages: int | None = None, *, timeout: Duration | None = None) -> int:
        """Kicks all parked messages, or up to `max_messages`, and returns their number."""
        if max_messages is not None:
            check_count(max_messages, "max_messages")
        kicked = 0
        while kicked != max_messages:
            wanted = BATCH_MAX if max_messages is None else min(BATCH_MAX, max_messages - kicked)
            count = self._count(library.peerq_queue_kick_all, max_messages=wanted, timeout=timeout)
            kicked += count
            if count < wanted:
                break
            if max_messages is None:  # The call must end even if workers park the messages again.
                counters = fetch_record(library.peerq_queue_statistics, self._handle.get())
                max_messages = kicked + int(counters.fields["parked"])
        return kicked

    def retry_now(self, ids: MessageId | Iterable[MessageId], *, timeout: Duration | None = None) -> int:
        """Ends the retry delays of messages, and returns how many had one. They keep their attempts.

        Other messages are skipped, also those that their sender has delayed.
        """
        return self._count(library.peerq_queue_retry_now, *_message_ids(ids), timeout=timeout)

    def retry_all_now(self, *, timeout: Duration | None = None) -> int:
        """Ends all retry delays of the queue, and returns their number."""
        return self._count(library.peerq_queue_retry_all_now, timeout=timeout)

    def retry_dead_letter(self, id: MessageId, target: Self | str | None = None, *,
                          timeout: Duration | None = None) -> views.Retried:
        """Moves a dead letter of this queue to `target`, or else back to its source. It gets a new id."""
        function = library.peerq_queue_retry_dead_letter
        return self._read(function, message_id(id), target=target, timeout=timeout).build(views.Retried)

    def redrive(self, target: Self | str | None = None, *, source: Self | str | None = None,
                causes: str | Iterable[str] | None = None, rate: int | None = None,
                max_messages: int | None = None, all_messages: bool = False,
                timeout: Duration | None = None) -> None:
        """Starts moving this queue's dead letters to `target`, or else back to their sources.

        The job is durable, and runs in the background; see `redrive_status`. `source` and `causes` select
        the messages, and `rate` limits them per second. Raises InUse if a redrive is already running.
        With a target, `all_messages` also moves the messages that were sent directly to this queue.
        """
        self._run(library.peerq_queue_redrive, target=target, source=source, causes=causes, rate=rate,
                  max_messages=max_messages, all_messages=all_messages, timeout=timeout)

    def redrive_dry_run(self, target: Self | str | None = None, *,
                        source: Self | str | None = None, causes: str | Iterable[str] | None = None,
                        rate: int | None = None, max_messages: int | None = None,
                        all_messages: bool = False, timeout: Duration | None = None) -> int:
        """Counts what `redrive` would move now."""
        return self._count(library.peerq_queue_redrive_dry_run, target=target, source=source, causes=causes,
                           rate=rate, max_messages=max_messages, all_messages=all_messages, timeout=timeout)

    def redrive_status(self, *, timeout: Duration | None = None) -> views.RedriveStatus | None:
        """Describes the running or last redrive, or returns None if there never was one."""
        record = self._read(library.peerq_queue_redrive_status, timeout=timeout)
        return views.read_redrive_status(record) if record.fields else None

    def stop_redrive(self, *, timeout: Duration | None = None) -> None:
        """Stops the running redrive at once."""
        self._run(library.peerq_queue_stop_redrive, timeout=timeout)

    def put_schedule(self, name: str, specification: Duration, body: Body = b"", *,
                     zone: tzinfo | str | None = None, missed: str | None = None, **options: Option) -> None:
        """Creates a schedule that sends `body` repeatedly, or replaces a different one of this name.

        `specification` is an interval of whole seconds (a timedelta, a number, "5m" or "every 5m"), or a cron
        expression ("0 3 * * mon-fri" or "@daily") in `zone`, which is UTC by default. `missed` says how many
        runs are sent after an outage: "one" (the default), "none" or "all". `options` are those of `send`,
        except delay and deliver_at. With a unique_key and the deduplication_mode keep_first or keep_last,
        a run is skipped while the last one waits.
        """
        text = c_text(duration_text(specification, "specification"), "specification")
        data = to_bytes(body, "the body")
        self._run(library.peerq_queue_put_schedule, c_text(name, "the schedule name"), text, data, len(data),
                  zone=_zone_name(zone), missed=missed, **options)

    def schedules(self, *, timeout: Duration | None = None) -> builtins.list[views.ScheduleSummary]:
        """Returns the queue's schedules, sorted by name."""
        record = self._read(library.peerq_queue_schedules, timeout=timeout)
        return [item.build(views.ScheduleSummary) for item in record.items("schedules")]

    def remove_schedule(self, name: str, *, timeout: Duration | None = None) -> bool:
        """Removes the schedule, and returns whether it existed."""
        encoded = c_text(name, "the schedule name")
        return self._remove(library.peerq_queue_remove_schedule, encoded, timeout=timeout)

    def list_groups(self, state: str | None = None, *, max_groups: int | None = None,
                    timeout: Duration | None = None) -> views.Listing[views.GroupSummary]:
        """Iterates over the groups by name: all of them, or those that are "parked" or "paused"."""
        def read_groups(page: Record, _: int) -> builtins.list[views.GroupSummary]:
            return [record.build(views.GroupSummary) for record in page.items("groups")]

        return views.Listing(self._pages(library.peerq_queue_list_groups, "groups", max_groups, read_groups,
                                         state=state, timeout=timeout))

    def _change_group(self, function: Callable[..., int], group_id: object, timeout: object) -> None:
        data = id_bytes(group_id, "group_id")
        self._run(function, data, len(data), timeout=timeout)

    def pause_group(self, group_id: Body | uuid.UUID, *, timeout: Duration | None = None) -> None:
        """Stops the deliveries of one group."""
        self._change_group(library.peerq_queue_pause_group, group_id, timeout)

    def resume_group(self, group_id: Body | uuid.UUID, *, timeout: Duration | None = None) -> None:
        """Undoes `pause_group`."""
        self._change_group(library.peerq_queue_resume_group, group_id, timeout)

    def park_group(self, group_id: Body | uuid.UUID, *, timeout: Duration | None = None) -> None:
        """Parks a group of a FIFO queue until it is resumed, even if its messages expire."""
        self._change_group(library.peerq_queue_park_group, group_id, timeout)

    def resume_parked_group(self, group_id: Body | uuid.UUID, *, timeout: Duration | None = None) -> None:
        """Unparks a group, and gives its first message new attempts."""
        self._change_group(library.peerq_queue_resume_parked_group, group_id, timeout)

    def resume_parked_groups(self, *, all_groups: bool = False, timeout: Duration | None = None) -> int:
        """Resumes the groups that failures have parked, or all parked groups, and returns their number."""
        return self._count(library.peerq_queue_resume_parked_groups, all_groups=all_groups, timeout=timeout)

    def _record(self, function: Callable[..., int]) -> builtins.list[tuple[str, str]]:
        record = interruptibly(create, function, library.peerq_record_free, self._handle.get())
        return [(name, decode(value)) for name, value in record_items(record)]

    def statistics(self) -> views.Statistics:
        record = self._record(library.peerq_queue_statistics)
        counters: dict[str, Any] = {name: int(value) for name, value in record}
        age = counters.pop("oldest_age_ms", None)
        counters["oldest_age"] = None if age is None else timedelta(milliseconds=age)
        counters["paused"] = counters["paused"] == 1
        try:
            from ._statistics import make_statistics

            return make_statistics(counters)
        except ImportError:  # The first call has come from a finalizer, while the interpreter exits.
            return SimpleNamespace(**counters)  # type: ignore[return-value]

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
