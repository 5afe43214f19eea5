"""Received messages, and how they are settled."""

from __future__ import annotations

import abc
import collections
import contextlib
import contextvars
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from ctypes import byref, c_size_t, c_void_p, create_string_buffer
from datetime import datetime, timedelta, timezone

from . import _lazy as views
from ._call import Call, Shutdown, awaitable, blocking, interruptibly, item_error, quick_wait_ms
from ._errors import (BatchTooLarge, Cancelled, Closed, Error, Forked, NotSupported, OutcomeUnknown,
                      check_batch, not_hiding)
from ._json import decode_json
from ._native import ID_SIZE, Handle, decode, invoke, invoke_quick, library, read_bytes
from ._options import Body, Duration, Option, iterate_limited, make_options, to_bytes
from ._packed import packed_field, unpack, unpack_as_text
from ._record import PackedRecord, Record
from ._results import BorrowedMessage, BytePointer, LoopHandle, Outcomes, ReceivedMessages, take_handle
from ._text import text_of
from ._turns import turns_of
from ._typing import TYPE_CHECKING, Any
from ._unsettled import Marks
from ._warnings import warn

if TYPE_CHECKING:
    import typing
    from typing import overload

    class _Job(typing.Protocol):
        """What a message needs of the worker's job that handles it."""

        @property
        def stop_cause(self) -> int | None: ...

        def is_stop_requested(self) -> bool: ...

        def overdue_reason(self) -> str | None: ...

        def take_block_exception(self, exception: BaseException) -> bool: ...

ACTIONS = {"ack": 1, "nack": 2, "release": 3, "reject": 4, "extend": 5, "fail": 6, "done": 7}

# The options of "fail" for a message that no handler has seen. It returns as if it had not been leased.
UNSTARTED: dict[str, object] = {"cause": "unstarted"}

# The messages of the handler, and of the innermost `with` block, that the current code runs in. A transaction
# that it commits belongs to their jobs, even if it does not ack them.
Scope = contextvars.ContextVar[Callable[[], "Message | None"]]
handled_message: Scope = contextvars.ContextVar("handled_message", default=lambda: None)
entered_message: Scope = contextvars.ContextVar("entered_message", default=lambda: None)

# For the messages that no consumer has received. It never begins.
_NO_SHUTDOWN = Shutdown()


def _describe(exception: BaseException) -> str:
    text = type(exception).__name__
    with contextlib.suppress(Exception):  # Its __str__ may be broken, and the nack matters more.
        text = f"{text}: {exception}".removesuffix(": ")
    return text.encode(errors="backslashreplace").decode()


def _underlying_error(exception: BaseException) -> Error | None:
    """Returns the Error that an exception is, or was raised from."""
    seen: set[int] = set()  # A chain can be a cycle.
    while not isinstance(exception, Error):
        seen.add(id(exception))
        cause = exception.__cause__
        if cause is None or id(cause) in seen:
            return None
        exception = cause
    return exception


def handler_failure(message: Message, reason: str, is_stopping: bool) -> dict[str, object]:
    """For a failure that a handler has returned or raised. It passes on what the last transaction has met."""
    failure: dict[str, object] = {"cause": "counted", "reason": reason, **message._refusal}
    if is_stopping and failure["cause"] == "held_back":
        failure["cause"] = "stopped"
    return failure


def _job_end(message: Message, exception: BaseException, is_stopping: bool) -> dict[str, object]:
    if isinstance(exception, Exception):
        error = _underlying_error(exception)
        if is_stopping and isinstance(error, (Cancelled, Closed, OutcomeUnknown)):
            return {"cause": "stopped"}
        if error is not None and error._is_back_pressure:  # The commit may have run on another thread.
            return {"cause": "stopped" if is_stopping else "held_back"}
        return handler_failure(message, _describe(exception), is_stopping)
    if is_stopping or isinstance(exception, KeyboardInterrupt):
        return {"cause": "stopped"}
    if isinstance(exception, SystemExit):
        code = 0 if exception.code is None else exception.code
        return {"exit_status": code % 256 if isinstance(code, int) else 1}
    return {"cause": "cancelled"}


def failure_of(message: Message, exception: BaseException, is_stopping: bool) -> dict[str, object]:
    """Returns the options that tell the library how a job ended. The library decides what follows."""
    return {"reason": _describe(exception), **_job_end(message, exception, is_stopping)}


def _no_referent() -> None:
    return None


class Leased(abc.ABC):
    """The calls that Message and Batch share. Each returns when its change is durable."""

    @abc.abstractmethod
    def _messages(self) -> list[Message]:
        """The messages that a call applies to."""

    @abc.abstractmethod
    def _report(self, errors: list[Error | None]) -> None:
        """Raises if the call failed for a message."""

    def _settle(self, action: str, **options: object) -> Call[None]:
        return self._settle_only(self._messages(), action, options)

    def _settle_only(self, messages: list[Message], action: str, options: dict[str, object]) -> Call[None]:
        if not messages:
            return Call.finished(None)
        for message in messages:
            message._unattended.clear()
            message._is_handed_over |= action != "extend"

        def read(results: Handle) -> None:
            errors = Outcomes(results).errors
            for index, (message, error) in enumerate(zip(messages, errors)):
                if error is None and action != "extend":
                    message._settled = True
                    message._settled_by = "reject" if options.get("cause") == "too_large" else action
                if error is None and action == "reject" and not message._has_parked_group:
                    record = Record(library.peerq_results_record(results, index), results)
                    if record.read("group_parked", "bool"):
                        message._note_parked_group()
            self._report(errors)

        handles = [message._handle for message in messages]
        pointers = (c_void_p * len(messages))()
        pointers[:] = [handle.address for handle in handles]
        return Call.start(read, library.peerq_settle_start, pointers, len(messages), ACTIONS[action],
                          make_options(options))

    def _ack_outside_transactions(self, messages: list[Message]) -> Call[None]:
        """A message that is deleted before its transaction commits would lose that transaction's sends."""
        for message in messages:
            message._left_to_transaction = message._transaction() is not None
        return self._settle_only([each for each in messages if not each._left_to_transaction], "ack", {})

    def _nack(self, *, delay: Duration | None = None, reason: str | None = None) -> Call[None]:
        """Returns the message and counts the attempt. `delay` defaults to the queue's retry policy."""
        return self._settle("nack", delay=delay, reason=reason)

    def _release(self) -> Call[None]:
        """Returns the message without counting the attempt."""
        return self._settle("release")

    def _release_in(self, delay: Duration) -> Call[None]:
        """Says "not now": the message and its FIFO group wait for `delay`, and the attempt does not count."""
        if delay is None:
            raise TypeError("release_in needs a delay, not None")
        return self._settle("release", delay=delay)

    def _reject(self, reason: str | None = None) -> Call[None]:
        """Moves the message to the dead-letter queue, or else parks it or its FIFO group (`group_parked`)."""
        return self._settle("reject", reason=reason)

    def _extend(self, duration: Duration) -> Call[None]:
        """Makes the lease end `duration` from now. Raises LeaseExpired if it has already ended."""
        return self._settle("extend", visibility_timeout=duration)

    nack = blocking(_nack)
    nack_async = awaitable(_nack)
    release = blocking(_release)
    release_async = awaitable(_release)
    release_in = blocking(_release_in)
    release_in_async = awaitable(_release_in)
    reject = blocking(_reject)
    reject_async = awaitable(_reject)
    extend = blocking(_extend)
    extend_async = awaitable(_extend)


class Message(Leased):
    """A received message and its lease. Any thread may use it, but only in the process that received it.

    A `with` or `async with` block settles it at its end, unless the block has done so. It acks after success.
    After an exception, the attempt counts and the message is retried with a backoff. Ctrl-C, a normal exit
    and the message's first cancellation return it at once, without counting the attempt.
    """

    # Set while a worker's handler runs.
    if TYPE_CHECKING:  # `typing.get_type_hints` could not resolve this annotation.
        _job: _Job | None
    _job = None
    # The action that has settled the message. An ack may leave it empty.
    _settled_by = ""
    # Another process holds the lease, so the message has no handle.
    _is_forwarded = False
    # Its `with` block or its settlement has begun, or its receipt was taken, so `close` must leave it alone.
    _is_handed_over = False
    # The messages of its receive, in order.
    _siblings: Sequence[weakref.ref[Message]] = ()
    # If it begins a worker's batch: the other messages, until the job takes them.
    _companions: Sequence[Message] = ()
    _has_parked_group = False
    # The options of "fail" that say why the library has refused the job's last transaction, if that matters.
    _refusal: Mapping[str, object] = {}

    def __init__(self, handle: Handle | BorrowedMessage, body: bytes) -> None:
        # Another thread can replace a borrowed one, so hold a reference while using a pointer from it.
        self._handle = handle
        self._settled = False
        self._consumer_shutdown = _NO_SHUTDOWN
        self._unattended: Marks = []
        # Returns the open transaction that will ack the message, or None.
        self._transaction: Callable[[], object] = _no_referent
        # Its `with` block or its batch has left the ack to that transaction, which returns it on failure.
        self._left_to_transaction = False
        # Returns the native consumer of the loop that received the message, or None after that loop.
        self._loop: Callable[[], LoopHandle | None] = _no_referent
        # Refers to the message's service, because a temporary one ends when it is garbage-collected.
        self._origin: object = None
        self._body = body

    def _ack_later(self) -> bool:
        """Returns whether the ack was left to the window.

        Only a worker's own ack after a job may be. The program's are durable on return.
        """
        loop = self._loop()
        if loop is None or self._consumer_shutdown.has_begun or not self._needs_plain_ack():
            return False
        self._is_handed_over = True
        is_left: bool = library.peerq_consumer_try_ack_later(loop, self._handle) == 1
        loop.is_window_open = is_left
        self._settled |= is_left
        return is_left

    def _ack_quick(self, wait_ms: int) -> Call[None] | None:
        """Returns the call if it is still running after `wait_ms`."""
        self._unattended.clear()
        self._is_handed_over = True
        loop = self._loop()
        # The ack of a loop also receives its next message, for which a running job leaves no free slot.
        if loop is None or self._job or self._consumer_shutdown.has_begun:
            running = invoke_quick(library.peerq_settle_quick, self._handle, ACTIONS["ack"], None, wait_ms)
        else:
            running = invoke_quick(library.peerq_consumer_ack, loop, self._handle, wait_ms)
        if running is not None:
            return Call(self._read_ack, running)
        self._settled = True
        return None

    def _read_ack(self, results: Handle) -> None:
        self._report([item_error(results, 0)])
        self._settled = True

    def _settle_only(self, messages: list[Message], action: str, options: dict[str, object]) -> Call[None]:
        if messages and action == "ack":
            return self._ack_quick(0) or Call.finished(None)
        if action == "release" and (job := self._job) and (reason := job.overdue_reason()):
            # Otherwise a job that always exceeds its worker's timeout would run for ever.
            action, options = "nack", {**options, "reason": reason}
        return super()._settle_only(messages, action, options)

    def ack(self) -> None:
        """Deletes the message. Raises StaleReceipt if it has been delivered again."""
        if call := self._ack_quick(quick_wait_ms()):
            call.wait()

    def _ack(self) -> Call[None]:
        """The asynchronous form of `ack`."""
        return self._settle("ack")

    ack_async = awaitable(_ack)

    def _done(self, result: Body = b"", *, attributes: Mapping[str, Body] | None = None) -> Call[None]:
        """Deletes the message, and passes the result to whoever waits in `Queue.request` or `outcome`."""
        return self._settle("done", result=to_bytes(result, "the result"), attributes=attributes)

    done = blocking(_done)
    done_async = awaitable(_done)

    def reply(self, body: Body, **options: Option) -> str | None:
        """Sends a message with this one's correlation id to the queue `reply_to`. It settles nothing.

        Returns the id of the reply, or None if that queue has ended with its requester's session.
        `options` are those of `Queue.send`.
        """
        data = to_bytes(body, "the body")
        sent = create_string_buffer(ID_SIZE)
        interruptibly(invoke, library.peerq_reply, self._handle, data, len(data), make_options(options), sent)
        return sent.value.decode() or None

    async def reply_async(self, body: Body, **options: Option) -> str | None:
        """The asynchronous form of `reply`. It uses a thread of the event loop's executor."""
        import asyncio

        return await asyncio.to_thread(self.reply, body, **options)

    def __enter__(self) -> Message:
        self._unattended.clear()
        self._is_handed_over = True
        if (outer := entered_message.get())() is not self:
            self._outer_block = outer
            entered_message.set(weakref.ref(self))
        return self

    def _close_scope(self) -> None:
        if entered_message.get()() is self:  # A block may end on another thread than it began.
            entered_message.set(self._outer_block)

    async def __aenter__(self) -> Message:
        return self.__enter__()

    def __exit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        self._close_scope()
        self._end_block(exception)

    async def __aexit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        self._close_scope()
        await self._end_block_async(exception)

    def _end_block(self, exception: BaseException | None, may_ack_later: bool = False) -> None:
        if may_ack_later and exception is None and self._ack_later():
            return
        try:
            if call := self._leave_quick(exception, quick_wait_ms()):
                with self._consumer_shutdown.limiting(call):
                    call.wait()
        except Error as error:
            self._leave_to_lease(error, exception)

    async def _end_block_async(self, exception: BaseException | None, may_ack_later: bool = False) -> None:
        if may_ack_later and exception is None and self._ack_later():
            return
        try:
            async with turns_of(Message._leave):
                if call := self._leave_quick(exception, 0):
                    with self._consumer_shutdown.limiting(call):
                        await call.wait_async()
        except Error as error:
            self._leave_to_lease(error, exception)

    def _leave_quick(self, exception: BaseException | None, wait_ms: int) -> Call[None] | None:
        """Returns None if the message was acked within `wait_ms`."""
        is_plain = exception is None and self._needs_plain_ack()
        return self._ack_quick(wait_ms) if is_plain else self._leave(exception)

    def _leave(self, exception: BaseException | None) -> Call[None]:
        if self._settled or self._is_left_to_worker():
            return Call.finished(None)
        if exception is None:
            return self._ack_outside_transactions([self])
        end = failure_of(self, exception, self._consumer_shutdown.has_begun)
        if job := self._job:
            if isinstance(exception, Exception) and (reason := job.overdue_reason()):
                end = {"cause": "counted", "reason": reason}
            end["quiet"] = job.take_block_exception(exception)
        return self._settle_only([self], "fail", end)

    def _leave_to_lease(self, error: Error, exception: BaseException | None) -> None:
        """Raises the error that ended a block, unless it would hide `exception` or disturb a shutdown."""
        is_stopping = self._consumer_shutdown.has_begun
        if exception is None and not (is_stopping and isinstance(error, OutcomeUnknown)):
            raise error._copy() from None
        if not isinstance(error, Forked) and not self._was_cancelled():
            warn("a message was not settled, and may be delivered again when its lease ends: %s", error)

    def _needs_plain_ack(self) -> bool:
        return not (self._settled or self._job) and self._transaction() is None

    def _is_left_to_worker(self) -> bool:
        """A `with` block must not settle a job that was asked to stop, because only the worker knows why."""
        return self._job is not None and self._job.stop_cause is not None and self.stop_requested

    def _has_lost_lease(self) -> bool:
        return not self._settled and not self.lease_left

    def _was_cancelled(self) -> bool:
        return bool(library.peerq_message_cancelled(self._handle))

    def _join(self, transaction: object) -> None:
        self._unattended.clear()
        self._transaction = weakref.ref(transaction)

    def _transaction_failed(self, exception: BaseException) -> None:
        self._transaction = _no_referent
        if self._left_to_transaction:
            with not_hiding(exception):
                self._leave(exception)  # Nobody waits for it. At worst, the lease ends.

    def _messages(self) -> list[Message]:
        return [self]

    def _report(self, errors: list[Error | None]) -> None:
        if errors[0] is not None:
            raise errors[0]._copy()

    def _note_parked_group(self) -> None:
        """The later messages of the group have returned, so no `with` block or batch may delete them."""
        def group_of(message: Message) -> tuple[str, str]:
            return message._lookup(b"queue"), message._lookup(b"group_id")

        self._has_parked_group = True
        is_later = False
        for reference in self._siblings:
            message = reference()
            if is_later and message is not None and group_of(message) == group_of(self):
                message._has_parked_group = message._settled = True
            is_later |= message is self

    def _lookup(self, name: bytes) -> str:
        handle = self._handle
        if isinstance(handle, BorrowedMessage):
            return decode(handle.field(name))
        if name == b"receipt":
            return decode(read_bytes(library.peerq_record_get, library.peerq_message_fields(handle), name))
        return decode(packed_field(library.peerq_message_packed_fields(handle) or b"", name))

    def _packed_attributes(self) -> bytes:
        handle = self._handle
        return library.peerq_message_packed_attributes(handle) or b""

    def __repr__(self) -> str:
        return f"<peerq.Message {self.id} of {self.queue_name!r}, {len(self._body)} bytes>"

    @property
    def body(self) -> bytes:
        return self._body

    def json(self) -> Any:
        """Parses the body. Raises ValueError if it is not JSON."""
        return decode_json(self.body)

    @property
    def text(self) -> str:
        """The body, decoded as UTF-8. `body.decode()` is the strict form.

        Other bytes are escaped as by `surrogateescape`, as in `send`, and a warning is logged.
        """
        return text_of(self.body, "body", lambda: f"a message in the queue {self.queue_name}")

    @property
    def attributes(self) -> dict[str, str]:
        """The attributes as text. `attribute_bytes` has binary values."""
        return unpack_as_text(self._packed_attributes())

    @property
    def attribute_bytes(self) -> dict[str, bytes]:
        return unpack(self._packed_attributes())

    @property
    def id(self) -> str:
        handle = self._handle
        text: bytes | None = library.peerq_message_id(handle) if isinstance(handle, Handle) else None
        return text.decode() if text else self._lookup(b"id")

    @property
    def receipt(self) -> str:
        """A token for `Queue.settle`, which works later or in another process."""
        self._unattended.clear()
        self._is_handed_over = True
        return self._lookup(b"receipt")

    @property
    def queue_name(self) -> str:
        return self._lookup(b"queue")

    @property
    def receive_count(self) -> int:
        """The attempts that count towards max_receives: 1 on the first delivery."""
        return int(self._lookup(b"receive_count"))

    @property
    def attempt(self) -> int:
        """The number of this lease. It rises with every lease of the message, so it is a fencing token."""
        return int(self._lookup(b"attempt"))

    @property
    def priority(self) -> int:
        return int(self._lookup(b"priority"))

    @property
    def sent_at(self) -> datetime:
        return datetime.fromtimestamp(int(self._lookup(b"sent_at_ms")) / 1_000, timezone.utc)

    @property
    def group_id(self) -> str | None:
        return self._lookup(b"group_id") or None

    @property
    def reply_to(self) -> str | None:
        return self._lookup(b"reply_to") or None

    @property
    def correlation_id(self) -> str | None:
        return self._lookup(b"correlation_id") or None

    @property
    def subject(self) -> str | None:
        """The subject with which the message was published."""
        return self._lookup(b"subject") or None

    @property
    def last_error(self) -> str | None:
        """The last reason given by a nack or a reject."""
        return self._lookup(b"last_error") or None

    @property
    def source_queue(self) -> str | None:
        """The queue that dead-lettered the message."""
        return self._lookup(b"source_queue") or None

    @property
    def failure_cause(self) -> str | None:
        """Why it was dead-lettered: attempts, rejected, time_to_live, retention or overflow."""
        return self._lookup(b"failure_cause") or None

    @property
    def group_parked(self) -> bool:
        """Whether its reject, or that of an earlier message of its batch, has parked its FIFO group.

        The later messages are then no longer leased, so do not process them. Neither a `with` block nor a
        call on the batch deletes them.
        """
        return self._has_parked_group

    @property
    def stop_requested(self) -> bool:
        """Whether the job should end: it was cancelled, has lost its lease, or has run out of time.

        Its time ends with a worker's timeout or grace period. Once a handler has seen True, its worker treats
        the job as unfinished and does not ack the message.
        """
        if job := self._job:
            return job.is_stop_requested()
        return self._was_cancelled() or self._has_lost_lease()

    @property
    def failure(self) -> views.Failure:
        """All that is known of the message's failures, including their history."""
        handle = self._handle
        return views.read_failure(PackedRecord(library.peerq_message_packed_fields(handle) or b""))

    @property
    def lease_left(self) -> timedelta:
        """The time left on the lease, or zero if it has ended. It never overestimates."""
        return timedelta(milliseconds=max(library.peerq_message_lease_left_ms(self._handle), 0))


_NO_BLOCK = ("a Batch cannot be used in a `with` statement, which would not know which messages were "
             "processed; use `with message:` for each one, or call batch.ack() after the work, and "
             "batch.nack() or batch.release() for the messages that are left")


class Batch(Leased, Sequence[Message]):
    """Up to 1,000 messages of one queue. Settle each of them, or make one call on the batch or a slice of it.

    A batch is no context manager: `with batch:` releases the messages and raises TypeError.

    Calls skip the messages that are already settled. If one fails for some of the others, it raises
    BatchError, whose `results` has an item for each message that was not skipped.

    The messages of one `receive_batch` share their memory. If the program keeps only a few of them, a later
    `receive_batch` separates those from the rest.
    """

    def __init__(self, messages: Iterable[Message] = ()) -> None:
        self._items = list(iterate_limited(messages, "messages", BatchTooLarge))
        if any(getattr(message, "_is_forwarded", False) for message in self._items):
            raise NotSupported("a message of `python -m peerq work` cannot join a Batch; settle it by itself")

    def _messages(self) -> list[Message]:
        return [message for message in self._items if not message._settled]

    def _report(self, errors: list[Error | None]) -> None:
        if any(errors):
            check_batch(errors)

    def _ack(self) -> Call[None]:
        """Deletes the unsettled messages, except those that an open transaction is going to delete."""
        return self._ack_outside_transactions(self._messages())

    ack = blocking(_ack)
    ack_async = awaitable(_ack)

    def __repr__(self) -> str:
        return f"peerq.Batch({self._items!r})"

    def __len__(self) -> int:
        return len(self._items)

    def __iter__(self) -> Iterator[Message]:
        return iter(self._items)

    if not TYPE_CHECKING:  # A type checker then reports the statement.
        def __enter__(self):
            with contextlib.suppress(Error):  # The messages then return when their leases end.
                self.release()
            raise TypeError(_NO_BLOCK)

        async def __aenter__(self):
            with contextlib.suppress(Error):
                await self.release_async()
            raise TypeError(_NO_BLOCK)

        def __exit__(self, *_):
            """Python looks for it before it calls `__enter__`."""

        async def __aexit__(self, *_):
            """Python looks for it before it calls `__aenter__`."""

    if TYPE_CHECKING:
        @overload
        def __getitem__(self, index: int) -> Message:
            ...

        @overload
        def __getitem__(self, index: slice) -> Batch:
            ...

    def __getitem__(self, index: int | slice) -> Message | Batch:
        return Batch(self._items[index]) if isinstance(index, slice) else self._items[index]


def _take_one(results: Handle, index: int) -> Message:
    handle = take_handle(results, index)
    return Message(handle, read_bytes(library.peerq_message_body, handle))


# The messages of each receive that may still share their memory.
_borrowed_batches: collections.deque[list[weakref.ref[Message]]] = collections.deque()
# Each receive adds one batch, so it must check more than one.
_BATCHES_CHECKED_PER_RECEIVE = 3


def _free_sparse_batches() -> None:
    """Once most messages of a batch are gone, gives the others handles of their own, which frees the rest."""
    for _ in range(min(len(_borrowed_batches), _BATCHES_CHECKED_PER_RECEIVE)):
        try:
            batch = _borrowed_batches.popleft()
        except IndexError:  # Another thread has taken the last one.
            return
        kept = [message for reference in batch if (message := reference()) is not None]
        if 2 * len(kept) > len(batch):
            _borrowed_batches.append(batch)
            continue
        for message in kept:
            assert isinstance(message._handle, BorrowedMessage)
            if own := message._handle.copy():
                message._handle = own


def _borrow_all(results: Handle, count: int) -> list[Message]:
    received = ReceivedMessages(results, count)
    try:
        bodies = received.borrow()
        messages = [Message(BorrowedMessage(received, index), body) for index, body in enumerate(bodies)]
        _free_sparse_batches()
        _borrowed_batches.append([weakref.ref(message) for message in messages])
        return messages
    except BaseException:
        for index in range(count):
            give_back(BorrowedMessage(received, index))
        raise


def take_messages(results: Handle, origin: object, keep_alive: bool = False) -> Batch:
    """A lease is kept alive until its native message is freed, so such messages cannot be freed together."""
    count = library.peerq_results_count(results)
    batch = Batch()
    if keep_alive or count < 2:
        batch._items = [_take_one(results, index) for index in range(count)]
    else:
        batch._items = _borrow_all(results, count)
    siblings = [weakref.ref(message) for message in batch._items]
    for message in batch._items:
        message._origin, message._siblings = origin, siblings
    return batch


def take_message(results: Handle, origin: object = None) -> Message | None:
    return next(iter(take_messages(results, origin)), None)


def give_back(message: Handle | BorrowedMessage, end: Mapping[str, object] = UNSTARTED) -> None:
    """Returns a message that the program cannot settle. Nobody waits for it. At worst, the lease ends."""
    with contextlib.suppress(Error):
        invoke_quick(library.peerq_settle_quick, message, ACTIONS["fail"], make_options(end), 0)


def return_unfinished(consumed: set[weakref.ref[Message]], exception: BaseException | None) -> None:
    """Starts to return the messages that the loops of a closing service have left unsettled.

    If an exception closes the service, they return as from a `with` block that it has ended.
    """
    for reference in consumed.copy():
        message = reference()
        # A worker's handler that is still running keeps the rest of its lease.
        if message is None or message._settled or message._is_handed_over or message._job:
            continue
        message._is_handed_over = True
        end = None if exception is None else failure_of(message, exception, is_stopping=True)
        give_back(message._handle, end or {"cause": "stopped"})


def receive_quick(wait_ms: int, function: Callable[..., int],
                  *arguments: object) -> Message | Call[Message | None] | None:
    """Returns what was received, or the call if it is still running after `wait_ms`."""
    handle = Handle(library.peerq_message_free)
    body = BytePointer()
    size = c_size_t()
    try:
        running = invoke_quick(function, *arguments, handle.output(), byref(body), byref(size), wait_ms)
        if running is not None:
            return Call(take_message, running)
        return Message(handle, body[:size.value]) if body else None
    except BaseException:
        if handle:  # Ctrl-C came during the wait.
            give_back(handle)
        raise


def _take_batch_of_jobs(results: Handle) -> Message | None:
    count = library.peerq_results_count(results)
    if count == 0:
        return None
    first, *first._companions = _borrow_all(results, count)
    return first


def receive_batch_of_jobs(wait_ms: int, loop: Handle) -> Message | Call[Message | None] | None:
    """Like `receive_quick`, for a loop that takes batches. The first message stands for its batch."""
    results = Handle(library.peerq_results_free)
    running = invoke_quick(library.peerq_consumer_next_batch, loop, results.output(), wait_ms)
    return _take_batch_of_jobs(results) if running is None else Call(_take_batch_of_jobs, running)
