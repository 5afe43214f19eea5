"""Transactions, and the sends that a handler returns."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping

from ._call import Call, awaitable, blocking
from ._errors import Error, InvalidArgument
from ._json import encode_json
from ._message import Message, entered_message, handled_message
from ._native import Handle, invoke, library
from ._options import Body, Duration, Option, entries_of, make_options, to_bytes
from ._queue import Queue, Sent, read_all_sent
from ._steps import PlannedSteps, TransactionState
from ._topics import Topic
from ._typing import Self


def _check_type(method: str, value: object, kind: type) -> None:
    if not isinstance(value, kind):
        raise TypeError(f"{method} takes a {kind.__name__}, not {type(value).__name__}")


def _give_back(messages: list[Message], exception: BaseException) -> None:
    for message in messages:
        message._transaction_failed(exception)


def _jobs_of(acked: list[Message]) -> list[Message]:
    """The messages whose jobs a transaction belongs to, if it is committed here."""
    return [each for each in (handled_message.get()(), entered_message.get()(), *acked) if each is not None]


def _note_refusal(handle: Handle, acked: list[Message], jobs: list[Message], error: Error) -> None:
    """The library's own record would miss a job that is not acked, or whose lease a supervisor holds."""
    if library.peerq_transaction_held_back(handle):
        error._is_back_pressure = True
        for message in jobs:
            message._refusal = {"cause": "held_back"}
    elif library.peerq_transaction_too_large(handle):
        for message in jobs:
            # Of several messages, any might be the one whose output is too large.
            if len(acked) <= 1 or message is handled_message.get()():
                message._refusal = {"cause": "too_large", "reason": f"{error.code}: {error}"}


class Transaction(TransactionState):
    """Acks, sends and publishes that are applied together or not at all. Use it from one thread at a time.

    A `with` or `async with` block commits it at its end. After an exception, nothing is applied.
    """

    def __init__(self, handle: Handle, open_queue: Callable[[str], Queue], waits_for_room: bool) -> None:
        self._handle = handle
        self._open_queue = open_queue
        self._waits_for_room = waits_for_room
        # The queues that it sends to.
        self._queue_names: frozenset[str] = frozenset()
        self._acked: list[Message] = []
        self._is_empty = True

    def _check_open(self) -> None:
        if self._is_over:
            raise InvalidArgument("the transaction is over; begin a new one with Service.transaction")

    def _check(self, method: str, value: object, kind: type) -> None:
        self._check_open()
        _check_type(method, value, kind)

    def ack(self, message: Message) -> None:
        """Adds the deletion of a message. Its lease must still be live at the commit.

        The message's own `with` block then leaves it to this transaction, whichever of the two ends first.
        If the commit fails, the message is retried.
        """
        self._delete("ack", message, None)

    def done(self, message: Message, result: Body = b"", *,
             attributes: Mapping[str, Body] | None = None) -> None:
        """Like `ack`, and passes a result to the message's requester."""
        options = make_options({"result": to_bytes(result, "the result"), "attributes": attributes})
        self._delete("done", message, options)

    def _delete(self, name: str, message: Message, result: Handle | None) -> None:
        self._check(name, message, Message)
        if message._is_forwarded:
            queue = self._open_queue(message.queue_name)
            invoke(library.peerq_transaction_ack_receipt, self._handle, queue._handle.get(),
                   message.receipt.encode(), result)
        elif result is None:
            invoke(library.peerq_transaction_ack, self._handle, message._handle)
        else:
            invoke(library.peerq_transaction_done, self._handle, message._handle, result)
        self._acked.append(message)
        message._join(self)
        self._is_empty = False

    def send(self, queue: Queue, body: Body, **options: Option) -> None:
        """Adds a send. `options` are those of `Queue.send`, except `timeout`."""
        self._check("send", queue, Queue)
        self._add(library.peerq_transaction_send, queue._handle.get(), body, options)
        self._queue_names |= {queue.name}

    def send_json(self, queue: Queue, value: object, **options: Option) -> None:
        """Adds a send of a value, encoded as by `Queue.send_json`."""
        self.send(queue, encode_json(value), **options)

    def publish(self, topic: Topic, body: Body, **options: Option) -> None:
        """Adds a publish. Its Sent has the id of the first copy, or an empty id if no subscriber matched."""
        self._check("publish", topic, Topic)
        self._add(library.peerq_transaction_publish, topic._handle.get(), body, options)

    def publish_json(self, topic: Topic, value: object, **options: Option) -> None:
        """Adds a publish of a value, encoded as by `Queue.send_json`."""
        self.publish(topic, encode_json(value), **options)

    def _add(self, function: Callable[..., int], target: Handle, body: Body,
             options: Mapping[str, object]) -> None:
        data = to_bytes(body, "the body")
        # It is too early to tell which messages it will ack, so only a handler's own job can be the cause.
        job = handled_message.get()()
        try:
            invoke(function, self._handle, target, data, len(data), make_options(options))
        except Error as error:
            _note_refusal(self._handle, [], [job] if job else [], error)
            raise
        if job and job._refusal.get("cause") == "too_large":
            job._refusal = {}
        self._is_empty = False

    def _commit(self, *, timeout: Duration | None = None,
                wait_for_room: bool | None = None) -> Call[list[Sent]]:
        """Applies the transaction durably, and returns a result for each send. It can be called once.

        `wait_for_room` overrides that of `Service.transaction`. The wait ends with QueueFull at the timeout,
        and with Cancelled when the loop or worker of an acked message is stopped.
        """
        def read(results: Handle) -> list[Sent]:
            watches.close()
            sent = read_all_sent(results)
            for message in acked:
                message._settled = True
            return sent

        def fail(exception: BaseException) -> None:
            watches.close()
            if isinstance(exception, Error):
                _note_refusal(handle, acked, jobs, exception)
            _give_back(acked, exception)

        self._check_open()
        waits = self._waits_for_room if wait_for_room is None else wait_for_room
        shutdowns = {message._consumer_shutdown for message in self._acked}
        if any(shutdown.has_begun for shutdown in shutdowns):
            waits = False
        options = make_options({"timeout": timeout, "wait_for_room": waits or None})
        handle, acked = self._end()
        if self._is_empty:
            return Call.finished([])
        jobs = _jobs_of(acked)
        for message in jobs:
            message._refusal = {}
        try:
            call = Call.start(read, library.peerq_transaction_start, handle, options)
        except Error as error:
            _give_back(acked, error)
            raise
        watches = contextlib.ExitStack()
        if waits:
            for shutdown in shutdowns:
                watches.enter_context(shutdown.limiting(call))
        call.on_failure = fail
        return call

    commit = blocking(_commit)
    commit_async = awaitable(_commit)

    def _end(self) -> tuple[Handle, list[Message]]:
        """Lets go of the messages, whose leases would otherwise be kept alive as long as this object."""
        held = self._handle, self._acked
        self._is_over = True
        self._handle = Handle(library.peerq_transaction_free)
        self._acked = []
        del self._open_queue  # It keeps the service open.
        return held

    def _leave(self, exception: BaseException | None) -> Call[list[Sent]]:
        if exception is not None and not self._is_over:
            _give_back(self._end()[1], exception)
        return Call.finished([]) if self._is_over else self._commit()

    _leave_async = awaitable(_leave)

    def __enter__(self) -> Transaction:
        return self

    def __exit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        self._leave(exception).wait()

    async def __aenter__(self) -> Transaction:
        return self

    async def __aexit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        await self._leave_async(exception)


class Sends(PlannedSteps):
    """What `done_and` returns. Each method adds a message, and returns this object."""

    def send(self, queue: Queue, body: Body, **options: Option) -> Self:
        """`options` are those of `Queue.send`, except `timeout`."""
        _check_type("send", queue, Queue)
        self._steps.append((queue, to_bytes(body, "the body"), entries_of(options) if options else []))
        return self

    def send_json(self, queue: Queue, value: object, **options: Option) -> Self:
        """The value is encoded as by `Queue.send_json`."""
        return self.send(queue, encode_json(value), **options)

    def publish(self, topic: Topic, body: Body, **options: Option) -> Self:
        """`options` are those of `Topic.publish`, except `timeout`."""
        _check_type("publish", topic, Topic)
        self._steps.append((topic, to_bytes(body, "the body"), entries_of(options)))
        return self

    def publish_json(self, topic: Topic, value: object, **options: Option) -> Self:
        """The value is encoded as by `Queue.send_json`."""
        return self.publish(topic, encode_json(value), **options)


def done_and() -> Sends:
    """Begins the result of a worker's handler that has succeeded, and passes work on.

        return peerq.done_and().send(thumbnails, message.body).publish_json(events, {"id": message.id})

    Nothing is sent unless the handler returns it. The worker then commits the sends and the delete of the
    job together or not at all, and quick jobs share that commit. The queues and topics must come from the
    worker's service.

    While a queue whose overflow is "block" has no room, the worker keeps the job's lease and starts no other
    job. Sends that can never fit park or dead-letter the job, and any other refusal is a failed attempt.
    """
    return Sends()
