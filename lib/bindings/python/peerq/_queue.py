"""A queue: sending, receiving and managing."""

from __future__ import annotations

import collections
import functools
import threading
from collections.abc import Callable, Iterable, Mapping
from ctypes import byref, c_char, c_char_p, c_int, c_size_t, c_void_p
from datetime import datetime

from . import _lazy as views
from ._call import Call, awaitable, blocking, interruptibly, item_error, quick_wait_ms
from ._consumer import Consumer
from ._errors import BatchTooLarge, InvalidArgument
from ._fork import PerProcess, this_process
from ._json import encode_json
from ._management import MessageId, QueueManagement, message_id
from ._message import ACTIONS, Batch, Message, receive_quick, take_message, take_messages
from ._native import ID_SIZE, Handle, c_text, invoke, invoke_quick, library
from ._options import Body, Duration, Option, iterate, iterate_limited, make_options, to_bytes
from ._record import only_record
from ._results import Outcomes
from ._sends import awaitable_send
from ._typing import TYPE_CHECKING, Any, T

if TYPE_CHECKING:
    import asyncio
    import typing
    import uuid

_SEND_OPTIONS = ("delay", "deliver_at", "time_to_live", "priority", "group_id", "deduplication_id",
                 "attributes", "reply_to", "correlation_id", "subject", "timeout", "unique_key")
_PRIORITY = _SEND_OPTIONS.index("priority")
DEFAULT_GRACE_SECONDS: float = library.peerq_default_grace_ms() / 1000
_IdBuffer = c_char * ID_SIZE

if TYPE_CHECKING:
    class Sent(typing.NamedTuple):
        id: str
        deduplicated: bool
else:
    Sent = collections.namedtuple("Sent", ["id", "deduplicated"])
    Sent.__annotations__ = Sent.__new__.__annotations__ = {"id": str, "deduplicated": bool}
    Sent.__doc__ = "An acknowledged send. If it was `deduplicated`, `id` is that of the first message."


class Outgoing:
    """A message of a batch or of `Queue.send_many` with options of its own, which are those of `send`."""

    def __init__(self, body: Body, **options: Option) -> None:
        self.body = body
        self.options = options

    @classmethod
    def from_json(cls, value: object, **options: Option) -> Outgoing:
        """Makes a message whose body is encoded as by `Queue.send_json`."""
        return cls(encode_json(value), **options)


@functools.lru_cache
def _priority_options(priority: int, process: object) -> Handle | None:
    """`process` is part of the cache's key, because a forked child cannot use its parent's handles."""
    return make_options({"priority": priority})


def _send_options(*values: object) -> Handle | None:
    given = len(_SEND_OPTIONS) - values.count(None)
    if given == 0:
        return None
    if given == 1 and type(values[_PRIORITY]) is int:
        return _priority_options(values[_PRIORITY], this_process())
    return make_options(dict(zip(_SEND_OPTIONS, values, strict=True)))


def _read_one_sent(results: Handle) -> Sent:
    if error := item_error(results, 0):
        raise error._copy()
    return Sent(library.peerq_results_id(results, 0).decode(),
                bool(library.peerq_results_deduplicated(results, 0)))


def read_all_sent(results: Handle) -> list[Sent]:
    outcomes = Outcomes(results)
    return outcomes.checked([Sent((id or b"").decode(), bool(deduplicated))
                             for id, deduplicated in zip(outcomes.ids, outcomes.deduplicated)])


def _read_outcome(results: Handle) -> views.RequestOutcome:
    return views.read_outcome(only_record(results))


def _read_drained(results: Handle) -> views.Drained:
    return only_record(results).build(views.Drained)


def encode_messages(method: str, messages: Iterable[Body | Outgoing], *,
                    is_batch: bool = True) -> tuple[list[bytes], list[Handle | None]]:
    """Returns the body and the options of each message."""
    if isinstance(messages, (str, bytes, bytearray, memoryview)):
        raise TypeError(f"{method} takes a list of bodies; use {method.partition('_')[0]} for a single one")
    if isinstance(messages, Mapping):
        raise TypeError(f"{method} takes a list of bodies, not a mapping, whose values it would lose")
    bodies = []
    options = []
    each = iterate_limited(messages, "messages", BatchTooLarge) if is_batch else iterate(messages, "messages")
    # A generator may reuse its buffer, so each message is encoded before the next is taken.
    for index, message in enumerate(each):
        try:
            if isinstance(message, Outgoing):
                bodies.append(to_bytes(message.body, "the body"))
                options.append(make_options(message.options))
            else:
                bodies.append(to_bytes(message, "the body"))
                options.append(None)
        except (TypeError, InvalidArgument) as error:
            error.args = (f"message {index}: {error}",)
            raise
    return bodies, options


def start_batch(read: Callable[[Handle], T], function: Callable[..., int], target: PerProcess[Handle],
                bodies: list[bytes], each: list[Handle | None], options: Mapping[str, object]) -> Call[T]:
    """Starts to send or publish what `encode_messages` has returned."""
    count = len(bodies)
    return Call.start(read, function, target.get(),
                      (c_char_p * count)(*bodies), (c_size_t * count)(*map(len, bodies)),
                      (c_void_p * count)(*(handle.address if handle else None for handle in each)),
                      count, make_options(options))


class Queue(QueueManagement):
    """A queue of a Service, which it keeps open. Any thread may use it, and so may a child process."""

    def send(self, body: Body, *, delay: Duration | None = None,
             deliver_at: datetime | float | str | None = None, time_to_live: Duration | None = None,
             priority: int | None = None, group_id: str | bytes | uuid.UUID | None = None,
             deduplication_id: str | bytes | uuid.UUID | None = None,
             attributes: Mapping[str, Body] | None = None, reply_to: Queue | str | None = None,
             correlation_id: str | uuid.UUID | None = None, subject: str | bytes | None = None,
             timeout: Duration | None = None, unique_key: str | bytes | uuid.UUID | None = None) -> Sent:
        """Sends a message, and returns when it is durable.

        `deliver_at` is a datetime, a Unix time or ISO 8601 text, and replaces `delay`. `priority` is 0 to 9,
        and 9 is delivered first. A FIFO queue needs a `group_id`. A queue with the deduplication_mode
        keep_first or keep_last keeps one waiting message for each `unique_key`; other queues refuse it.
        """
        data = to_bytes(body, "the body")
        options = _send_options(delay, deliver_at, time_to_live, priority, group_id, deduplication_id,
                                attributes, reply_to, correlation_id, subject, timeout, unique_key)
        id_buffer = _IdBuffer()
        deduplicated = c_int()
        running = invoke_quick(library.peerq_send_quick, self._handle.get(), data, len(data), options,
                               id_buffer, byref(deduplicated), quick_wait_ms())
        if running is not None:
            return Call(_read_one_sent, running).wait()
        return Sent(id_buffer.value.decode(), bool(deduplicated))

    def _send(self, body: Body, *, delay: Duration | None = None,
              deliver_at: datetime | float | str | None = None, time_to_live: Duration | None = None,
              priority: int | None = None, group_id: str | bytes | uuid.UUID | None = None,
              deduplication_id: str | bytes | uuid.UUID | None = None,
              attributes: Mapping[str, Body] | None = None, reply_to: Queue | str | None = None,
              correlation_id: str | uuid.UUID | None = None, subject: str | bytes | None = None,
              timeout: Duration | None = None,
              unique_key: str | bytes | uuid.UUID | None = None) -> Call[Sent]:
        """The asynchronous form of `send`."""
        data = to_bytes(body, "the body")
        options = _send_options(delay, deliver_at, time_to_live, priority, group_id, deduplication_id,
                                attributes, reply_to, correlation_id, subject, timeout, unique_key)
        return Call.start(_read_one_sent, library.peerq_send_start, self._handle.get(), byref(c_char_p(data)),
                          byref(c_size_t(len(data))), None, 1, options)

    def _send_batch(self, messages: Iterable[Body | Outgoing], *, atomic: bool = False,
                    **options: Option) -> Call[list[Sent]]:
        """Sends up to 1,000 messages. `options` are those of `send`, and apply to all of them.

        If some fail, it raises BatchError and the others are stored. An `atomic` batch stores all or none.
        Messages cannot share a `deduplication_id` or `unique_key` in `options`: give each its own `Outgoing`.

        The limit of a batch is 16 MiB. A message that the queue cannot take, such as one that is too large,
        fails alone. An argument of a wrong type or form raises an error that names it, and nothing is sent.
        """
        bodies, each = encode_messages("send_batch", messages)
        if not bodies:
            return Call.finished([])
        return start_batch(read_all_sent, library.peerq_send_start, self._handle, bodies, each,
                           {**options, "atomic": atomic})

    def _send_many(self, messages: Iterable[Body | Outgoing], **options: Option) -> Call[list[Sent]]:
        """Sends any number of messages in order, in as many batches as needed. `options` apply to all.

        It reads all of `messages` before it sends the first. If some fail, it raises BatchError, which has a
        result for each message. In a FIFO queue, none overtakes a failed message of its group.
        """
        bodies, each = encode_messages("send_many", messages, is_batch=False)
        return start_batch(read_all_sent, library.peerq_send_many_start, self._handle, bodies, each, options)

    def send_json(self, value: object, **options: Any) -> Sent:
        """Sends a value as JSON, which `Message.json` reads. `options` are those of `send`.

        A UUID becomes its usual text, and a date or time ISO 8601 text. NaN and infinity are refused.
        """
        return self.send(encode_json(value), **options)

    async def send_json_async(self, value: object, **options: Any) -> Sent:
        """The asynchronous form of `send_json`."""
        return await self.send_async(encode_json(value), **options)

    def _start_request(self, read: Callable[[Handle], T], function: Callable[..., int], body: Body,
                       options: Mapping[str, object]) -> Call[T]:
        data = to_bytes(body, "the body")
        return Call.start(read, function, self._handle.get(), data, len(data), make_options(options))

    def _request(self, body: Body, *, timeout: Duration | None = None,
                 **options: Option) -> Call[views.RequestOutcome]:
        """Sends a message, and waits until it is done or has failed for good. `options` are those of `send`.

        The message expires after `timeout`. If the wait ends first, it raises OutcomeUnknown.
        """
        options["timeout"] = timeout
        return self._start_request(_read_outcome, library.peerq_request_start, body, options)

    def _send_request(self, body: Body, *, timeout: Duration | None = None, **options: Option) -> Call[Sent]:
        """Like `request`, but does not wait, and needs a `timeout`.

        Until then the message can run, and any process can ask for its `outcome`.
        """
        options["timeout"] = timeout
        return self._start_request(_read_one_sent, library.peerq_send_request_start, body, options)

    def _outcome(self, id: MessageId, *, timeout: Duration | None = None) -> Call[views.RequestOutcome]:
        """Waits for the outcome of an earlier request.

        Raises Timeout if it has none yet, and MessageNotFound if it is no longer kept.
        """
        return Call.start(_read_outcome, library.peerq_outcome_start, self._handle.get(), message_id(id),
                          make_options({"timeout": timeout}))

    def _wait_until_empty(self, *, timeout: Duration | None = None) -> Call[views.Drained]:
        """Waits until the queue has no ready, delayed, leased or moving message, and reports parked ones.

        A message that the caller holds counts too, so do not call it while handling one. Without a `timeout`
        there is no limit. Timeout says what is left.
        """
        return Call.start(_read_drained, library.peerq_queue_wait_until_empty_start, self._handle.get(),
                          make_options({"timeout": timeout}))

    def _start_receive(self, read: Callable[[Handle, object], T], **options: object) -> Call[T]:
        return Call.start(lambda results: read(results, self), library.peerq_receive_start,
                          self._handle.get(), make_options(options))

    def receive(self, *, wait: Duration | None = None, visibility_timeout: Duration | None = None,
                keep_alive: bool = False, timeout: Duration | None = None) -> Message | None:
        """Leases a message, or returns None if none arrives within `wait`. By default it does not wait.

        With `keep_alive`, the lease is extended until the message is settled or garbage-collected.
        `timeout` limits the call, in addition to `wait`.
        """
        options = make_options({"wait": wait, "visibility_timeout": visibility_timeout, "timeout": timeout,
                                "keep_alive": None if keep_alive is False else keep_alive})
        received = receive_quick(quick_wait_ms(), library.peerq_receive_quick, self._handle.get(), options)
        message = received.wait() if isinstance(received, Call) else received
        if message is not None:
            message._origin = self
        return message

    def _receive(self, *, wait: Duration | None = None, visibility_timeout: Duration | None = None,
                 keep_alive: bool = False, timeout: Duration | None = None) -> Call[Message | None]:
        """The asynchronous form of `receive`."""
        return self._start_receive(take_message, wait=wait, visibility_timeout=visibility_timeout,
                                   keep_alive=keep_alive, timeout=timeout)

    def _receive_batch(self, max_messages: int, *, max_bytes: int | str | None = None,
                       wait: Duration | None = None, visibility_timeout: Duration | None = None,
                       keep_alive: bool = False, timeout: Duration | None = None) -> Call[Batch]:
        """Like `receive`, for up to 1,000 messages. It waits only for the first, and may return none."""
        read = functools.partial(take_messages, keep_alive=keep_alive)
        return self._start_receive(read, max_messages=max_messages, max_bytes=max_bytes, wait=wait,
                                   visibility_timeout=visibility_timeout, keep_alive=keep_alive,
                                   timeout=timeout)

    send_async = awaitable_send(_send)
    send_batch = blocking(_send_batch)
    send_batch_async = awaitable_send(_send_batch)
    send_many = blocking(_send_many)
    send_many_async = awaitable_send(_send_many)
    request = blocking(_request)
    request_async = awaitable(_request)
    send_request = blocking(_send_request)
    send_request_async = awaitable_send(_send_request)
    outcome = blocking(_outcome)
    outcome_async = awaitable(_outcome)
    wait_until_empty = blocking(_wait_until_empty)
    wait_until_empty_async = awaitable(_wait_until_empty)
    receive_async = awaitable(_receive)
    receive_batch = blocking(_receive_batch)
    receive_batch_async = awaitable(_receive_batch)

    def consume(self, *, visibility_timeout: Duration | None = None,
                idle_timeout: Duration | None = None, isolate_last_attempts: bool = True) -> Consumer:
        """Returns an iterator of messages, whose leases are kept alive until they are settled or dropped.

        It ends after `Consumer.stop` or `Service.close`, and waits out outages. With `idle_timeout`, it also
        ends when no message has arrived for that long, and an outage raises its error.

        The loop settles no message by itself. To help find a forgotten one, it logs one warning if an
        unsettled message is garbage-collected or remains at exit. It also warns if the loop has left messages
        unsettled, and none of them is settled for 5 to 10 s.

        `isolate_last_attempts` is as in `work`, for the loops that run on several threads or tasks.
        """
        return Consumer(self, idle_timeout, is_worker=False, visibility_timeout=visibility_timeout,
                        isolate_last_attempts=isolate_last_attempts)

    def work(self, handler: Callable[[Message], object], *, concurrency: int = 1,
             timeout: Duration | None = None, grace: Duration = DEFAULT_GRACE_SECONDS,
             idle_timeout: Duration | None = None, stop: threading.Event | None = None,
             prefetch: int | None = None, isolate_last_attempts: bool = True) -> None:
        """Calls `handler` for each message, on up to `concurrency` threads.

        The message is deleted when the handler returns. It is retried if the handler raises, returns False or
        an exception, or takes longer than `timeout`. A returned awaitable or future is a part of the job, and
        so is the result of `Pool.apply_async` or `gevent.spawn`. Futures, coroutines and exceptions also
        count inside a returned list, tuple, set or dict. A thread cannot be ended, so a long job should check
        `Message.stop_requested`.

        To pass work on, return `peerq.done_and().send(queue, body)`. Those sends commit with the delete.

        While jobs are quick, the worker receives messages ahead and deletes them in batches. `prefetch`, 0 to
        1,000, fixes the number of those messages instead; with 0, each delete is durable before its thread's
        next job.

        A last attempt that may follow a crash runs alone, and so does a job whose leases keep expiring. Set
        `isolate_last_attempts` to False if handlers wait for each other.

        The worker stops when `stop` is set, the service is closed, or there was no job for `idle_timeout`;
        in the main thread also at SIGTERM and Ctrl-C. Running jobs then have `grace` to finish.

        After that, it asks the remaining jobs to stop, waits 1 s, and logs the stack of each one that goes
        on. Such a job keeps its lease. A stuck plain function does not prevent the process from exiting.
        After a signal, the worker restores the program's signal handlers and passes the signal to them. With
        `idle_timeout`, an outage raises its error.

        A job that has timed out or was cancelled keeps its place among the `concurrency` jobs until it ends.
        A cancelled job is logged only at the level INFO, but an exception that it raises before the worker
        has found out is still logged as an error.

        The logger "peerq.worker" gets each failure, and each job that is then parked or dead-lettered. On a
        server, the latter needs the right `look`. The setting `disable_existing_loggers` of `dictConfig` does
        not silence peerq's loggers; raise their level instead. Once it has logged an exception, the worker
        removes its traceback. That frees the handler's variables, with their files and locks, before the job
        is retried.

        See docs/manual/interfaces/workers.md.
        """
        from ._worker.worker import LocalWorker, Settings

        settings = Settings(concurrency, timeout, grace, idle_timeout, prefetch, isolate_last_attempts)
        LocalWorker(self, handler, settings, stop).run()

    async def work_async(self, handler: Callable[[Message], object], *, concurrency: int = 1,
                         timeout: Duration | None = None, grace: Duration = DEFAULT_GRACE_SECONDS,
                         idle_timeout: Duration | None = None, stop: asyncio.Event | None = None,
                         prefetch: int | None = None, isolate_last_attempts: bool = True) -> None:
        """Like `work`, with a task for each job, which is cancelled after `timeout` or `grace`.

        Cancelling this call stops the worker without a grace period. `asyncio.run` waits for a job that
        ignores its cancellation.
        """
        from ._worker.task_worker import TaskWorker
        from ._worker.worker import Settings

        settings = Settings(concurrency, timeout, grace, idle_timeout, prefetch, isolate_last_attempts)
        await TaskWorker(self, handler, settings, stop).run()

    def work_batches(self, handler: Callable[[list[Message]], object], *, batch_size: int = 100,
                     batch_wait: Duration = 0, concurrency: int = 1, timeout: Duration | None = None,
                     grace: Duration = DEFAULT_GRACE_SECONDS, idle_timeout: Duration | None = None,
                     stop: threading.Event | None = None, prefetch: int | None = None,
                     isolate_last_attempts: bool = True) -> None:
        """Like `work`, but calls `handler` with a list of 1 to `batch_size` messages, at most 1,000.

        A free handler that has fewer waits at most `batch_wait` for more. A batch from a FIFO queue has one
        job of each group. `timeout` limits the time of a whole batch.

        The handler must say how the batch ended. It returns True or `peerq.done_and()` after success. After a
        failure, it raises, or returns False or an exception. That applies to the messages that it has not
        settled itself. Any other result, such as None, returns the messages without using an attempt, and
        ends the worker with a TypeError.

        If a batch of several jobs fails, they use no attempt, and run again in batches of one. So does every
        redelivery, and there a failure counts.
        """
        from ._worker.worker import LocalWorker, Settings

        settings = Settings(concurrency, timeout, grace, idle_timeout, prefetch, isolate_last_attempts)
        LocalWorker(self, handler, settings.with_batches(batch_size, batch_wait), stop).run()

    async def work_batches_async(self, handler: Callable[[list[Message]], object], *, batch_size: int = 100,
                                 batch_wait: Duration = 0, concurrency: int = 1,
                                 timeout: Duration | None = None, grace: Duration = DEFAULT_GRACE_SECONDS,
                                 idle_timeout: Duration | None = None, stop: asyncio.Event | None = None,
                                 prefetch: int | None = None, isolate_last_attempts: bool = True) -> None:
        """Like `work_batches`, with a task for each batch, as in `work_async`."""
        from ._worker.task_worker import TaskWorker
        from ._worker.worker import Settings

        settings = Settings(concurrency, timeout, grace, idle_timeout, prefetch, isolate_last_attempts)
        await TaskWorker(self, handler, settings.with_batches(batch_size, batch_wait), stop).run()

    def settle(self, receipt: str,
               action: typing.Literal["ack", "nack", "release", "reject", "extend", "fail", "done"],
               **options: Option) -> None:
        """Settles a message by its receipt. `options` are delay and reason, or visibility_timeout.

        "fail" does what a `with` block does after an Exception, and takes a reason. "done" takes a result
        and attributes.
        """
        if action not in ACTIONS:
            raise InvalidArgument(f"the action must be one of {', '.join(ACTIONS)}, not {action!r}")
        interruptibly(invoke, library.peerq_settle_receipt, self._handle.get(),
                      c_text(receipt, "the receipt"), ACTIONS[action], make_options(options))
