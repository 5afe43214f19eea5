"""A kombu transport, with which Celery uses a directory, a server or a cluster.

    import peerq.celery

    app = Celery(broker="peerq://jobs.peerq", task_acks_late=True)

The import registers the scheme `peerq`. See docs/manual/interfaces/celery.md.

Settings:
- A relative directory is resolved at its first use. A list of URLs means the same as addresses that are
  separated by commas. The keys of `broker_use_ssl` may have the prefix `ssl_`.
- A `visibility_timeout` of more than 12 hours is reduced to that, with a warning.
- The children of the prefork pool leave hosting a directory to other processes, because a time limit may kill
  them.

Tasks:
- An `eta` more than 10 years ahead raises an error. Tasks with the same `eta` become due together, and go to
  one worker, up to its prefetch count.
- From the second time that a task is rejected with requeue, its worker first keeps it for 0.1 s, doubling up
  to 10 s, and runs other tasks. A message that kombu cannot read is dead-lettered or parked.
- After a whole worker has died, a worker that gets one of its tasks takes no further task for a time. With
  `max_receives`, that time is up to 2 s after one death. After several deaths, or at the task's last attempt,
  it lasts until the task has ended. Without `max_receives`, it is up to 2 s after several deaths, and there
  is no restriction after one. A worker reads `max_receives` when it starts.
- With `task_acks_late`, a task whose child dies after it has stored its result is dead-lettered or parked by
  Celery 5.7, even with `task_reject_on_worker_lost`, because a chord's callback may still be unsent. So is a
  lost task whose retry could not be sent.
- A starting worker learns from the others which tasks are revoked. A worker with a package that has no remote
  control shares the task queues with the others.
- A worker sends events and replies in the background. With the threads pool, Celery 5.2 itself discards a
  task's event if it occurs while the worker publishes earlier ones.

Internal queues and topics:
- Each binding of a direct or topic exchange is an empty queue `kombu.binding.*`, whose tags describe it.
  Delete that queue to remove the binding.
- A fan-out exchange is the topics `NAME.fanout.1`, `NAME.fanout.2` and so on. A publish succeeds even if no
  queue is bound.
- A temporary queue, such as that of `rpc://`, expires when it was unused for its `expires` (by default a day)
  and one more hour. It is deleted when another temporary queue is created after that. The queue
  `kombu.expiries` keeps track of these times.
- `celery.pidbox.worker.*` belongs to one run of a worker, `celery.pidbox.reply.*` to one call that waits for
  replies, and `celeryev.*` to a monitor. Each is deleted when its owner stops, and keeps only its newest
  10,000 messages or 64 MiB. Celery's default `event_queue_ttl` of 5 s is therefore ignored; any other value
  applies.
- `bcast.*` belongs to a worker with a `Broadcast` queue, and is unbound when that stops. It is deleted at
  once if it is empty and the user has the right `monitor`, and otherwise after a day.
- If such an owner is killed, another worker, monitor or probe cleans up within six minutes, or after the
  queue's `expires` if that is longer. If none is running, the next one does. The queue `kombu.owners` keeps
  track of these times. An owner that was only cut off creates its queue again.
- Other task queues never end in this way. Neither do a `Broadcast` queue with a fixed name, or control and
  event queues that were made durable. A name that ends with a dot and a UUID counts as generated; to keep
  such a `Broadcast` queue, give it `auto_delete=False`.

Outages:
- A sender's check that a server answers costs a round trip, except between sends in a loop. Celery's retries
  fail at once if the server refuses connections, and otherwise each waits for `broker_connection_timeout`
  again. The send itself has all of `call_timeout`, so it can wait for room in a "block" queue, for an
  election or for a slow link.
- Workers make no such check. What a task sends waits for the server for up to an hour and for room on a full
  disk for up to a minute, or for a `timeout` or `call_timeout` that the program has set. Events and the wait
  for room in a "block" queue keep their limits. A send that may have been stored is tried again only within a
  worker.
- A time limit counts as a failed attempt if a send of the task's process has meanwhile waited for a second,
  or for half of the task's time.
- The result and the errbacks of a task that was revoked, lost or timed out wait in the worker until the
  server is back, while its event loop keeps running. With `task_acks_late`, the task is settled after them.
- With `task_acks_late` and a backend that counts a chord's parts, such as Redis, the argument of the callback
  is kept as the result `TASK_ID.callback` of the last part until the callback is stored.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import math
import os
import socket
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .. import __version__
from .._call import quick_wait_ms
from .._errors import Closed, Error, NotSupported, PermissionDenied, Unreachable
from .._message import Message
from .._passwords import hide_password
from .._queue import Queue
from .._warnings import warn
from ._attempts import DeliveryTag, attempt_of
from ._bindings import Binding
from ._broker import broker_of
from ._control import enable_mingle
from ._hooks import watch_tasks
from ._inboxes import Inboxes
from ._keeper import Purpose
from ._loop import Loop
from ._patience import patiently, sending
from ._queues import MISSING, OUTAGES, RENEWAL_SECONDS, Declaration
from ._receiver import Receiver, Subscription
from ._secrets import hide_passwords_in_reports
from ._settings import Settings, settings_of

__all__ = ["Channel", "Transport"]

# kombu has no type annotations. Imported in this way, it need not be installed for a type check.
_virtual = importlib.import_module("kombu.transport.virtual.base")
_base = importlib.import_module("kombu.transport.base")
_exceptions = importlib.import_module("kombu.exceptions")
_json = importlib.import_module("kombu.utils.json")
_VirtualChannel: Any = _virtual.Channel
_VirtualTransport: Any = _virtual.Transport
importlib.import_module("kombu.transport").TRANSPORT_ALIASES.setdefault("peerq", "peerq.celery:Transport")

_EXCHANGE_TYPES = frozenset(["direct", "fanout", "topic"])
_AUTO_DELETE_SECONDS = 24 * 3_600
# The functions of kombu with which a program checks its connection, and the one that retries after a failure.
_CHECKING_FUNCTIONS = ("connect", "ensure_connection")
_RETRYING_FUNCTION = "_ensured"
_GREEN_ACK_DELAY_SECONDS = 0.02
_REJECTED = "the worker rejected it; its log has the reason"


def _connecting_function() -> str:
    """Returns the name of the function that has called `Connection._ensure_connection`, or "".

    kombu makes the same calls whenever it needs a channel, even in the hub. Those must not ask the server.
    """
    frame = sys._getframe(2)
    while frame.f_back is not None and frame.f_globals.get("__name__", "").startswith("kombu."):
        if frame.f_code.co_name == "_ensure_connection":
            return frame.f_back.f_code.co_name
        frame = frame.f_back
    return ""


@contextlib.contextmanager
def _logging_in() -> Iterator[None]:
    try:
        yield
    except Error as error:
        if error.code == "auth_busy":  # Many workers are logging in at once. kombu will try again.
            raise Unreachable(str(error)) from error
        raise


def _read_declaration(given: Mapping[str, Any], is_shared: bool) -> Declaration:
    arguments = given.get("arguments") or {}
    options = {}
    if "x-message-ttl" in arguments:
        options["time_to_live"] = f"{max(int(arguments['x-message-ttl']), 1)}ms"
    if "x-max-length" in arguments:
        options["max_messages"] = arguments["x-max-length"]
    is_auto_delete = bool(given.get("auto_delete") or given.get("exclusive"))
    lifetime = expires = int(arguments.get("x-expires") or 0) / 1_000 or None
    if expires is None and (given.get("exclusive") or (is_auto_delete and not given.get("durable"))):
        lifetime = _AUTO_DELETE_SECONDS
    return Declaration(options, lifetime, expires, is_auto_delete, is_shared=is_shared,
                       has_dead_letter_exchange="x-dead-letter-exchange" in arguments)


class Channel(_VirtualChannel):  # type: ignore[misc]
    """The methods of AMQP that kombu calls."""

    # kombu would publish copies of unacknowledged messages at shutdown. They are released instead.
    do_restore = False
    supports_fanout = True
    # kombu declares a queue right after its exchange, and binds it only then.
    _has_just_declared_fanout = False

    @property
    def _link(self) -> _Link:
        if self.connection is None:
            raise Closed("the channel is closed")
        link: _Link = self.connection.link()
        return link

    @property
    def _receiver(self) -> Receiver:
        return self._link.receiver_of(self)

    def exchange_declare(self, exchange: str | None = None, type: str = "direct", *arguments: object,
                         **options: object) -> None:
        if type and type not in _EXCHANGE_TYPES:
            raise NotSupported(f"the exchange {exchange!r} has the type {type!r}, but peerq supports only "
                               "direct, topic and fanout exchanges")
        super().exchange_declare(exchange, type, *arguments, **options)
        self._has_just_declared_fanout = type == "fanout"

    def exchange_delete(self, exchange: str, if_unused: bool = False, nowait: bool = False) -> None:
        broker = self._link.broker
        found = broker.bindings.find(exchange)
        if if_unused and (found or broker.fanout.subscribers(exchange)):
            return
        self._link.inboxes.unbind_exchange(exchange)
        for binding in found:
            broker.bindings.remove(binding)
        broker.fanout.delete(exchange)
        self.state.exchanges.pop(exchange, None)

    def prepare_queue_arguments(self, arguments: Mapping[str, Any], **options: object) -> Any:
        return _base.to_rabbitmq_queue_arguments(arguments, **options)

    def queue_declare(self, queue: str | None = None, passive: bool = False, **options: Any) -> Any:
        queue = queue or f"amq.gen-{uuid.uuid4()}"
        inboxes = self._link.inboxes
        name = inboxes.name_of(queue)
        declaration = None
        broker = self._link.broker
        broker.require_server()
        if not passive:
            declaration = _read_declaration(options, self._has_just_declared_fanout)
            self._has_just_declared_fanout = False
            if inboxes.declare_control_queue(queue, declaration, self.state.exchanges):
                return _virtual.queue_declare_ok_t(queue, 0, 0)
            if (inbox := inboxes.find(queue)) and inbox.lifetime is not None:
                declaration = inbox.declaration
            elif broker.in_background(functools.partial(broker.queues.declare, name, declaration)):
                return _virtual.queue_declare_ok_t(queue, 0, 0)
            else:
                broker.keeper.wait_for_removal(name)
                broker.patiently(broker.queues.declare, name, declaration)
        self._link.finish_settlements(self)
        try:
            if passive:
                count = broker.queues.count_ready(name, None)
            else:
                count = broker.patiently(broker.queues.count_ready, name, declaration)
        except MISSING as error:
            raise _exceptions.ChannelError(f"NOT_FOUND - no queue {queue!r}", (50, 10),
                                           "Channel.queue_declare", "404") from error
        except PermissionDenied:  # Senders and workers do not need the right `monitor`.
            if passive:
                raise
            count = 0
        return _virtual.queue_declare_ok_t(queue, count, 0)

    def queue_delete(self, queue: str, if_unused: bool = False, if_empty: bool = False, **_: object) -> None:
        name = self._link.inboxes.name_of(queue)
        broker = self._link.broker
        self._link.finish_settlements(self)
        with contextlib.suppress(*MISSING):
            if if_empty and broker.queues.use(name, Queue.statistics).bytes:
                return
        for receiver in self._link.receivers():
            receiver.cancel_queue(name)
        self._link.inboxes.release(queue)
        broker.bindings.remove_queue(name)
        broker.queues.delete(name)

    def after_reply_message_received(self, queue: str) -> None:
        self._link.inboxes.release(queue)

    def queue_purge(self, queue: str, **_: object) -> int:
        self._link.finish_settlements(self)
        try:
            return self._link.broker.queues.use(self._link.inboxes.name_of(queue), Queue.purge)
        except MISSING:
            return 0

    def queue_bind(self, queue: str, exchange: str | None = None, routing_key: str = "",
                   arguments: object = None, **_: object) -> None:
        if not exchange:
            return
        broker = self._link.broker
        binding = broker.patiently(self._binding, queue, exchange, routing_key)
        declaration = broker.queues.declaration_of(binding.queue)
        if not broker.patiently(self._link.inboxes.bind, queue, binding, declaration):
            if not broker.in_background(functools.partial(broker.bindings.add, binding)):
                broker.patiently(broker.bindings.add, binding)

    def queue_unbind(self, queue: str, exchange: str | None = None, routing_key: str = "",
                     arguments: object = None, **_: object) -> None:
        if not exchange:
            return
        binding = self._binding(queue, exchange, routing_key)
        self._link.inboxes.unbind(queue, binding)
        if binding.type == "fanout":
            self._link.broker.fanout.unbind(exchange, binding.queue)
        else:
            self._link.broker.bindings.remove(binding)

    def list_bindings(self) -> Iterator[tuple[str, str, str]]:
        """Of the fan-out exchanges, it lists those that this connection has declared."""
        broker = self._link.broker
        yield from ((each.queue, each.exchange, each.routing_key) for each in broker.bindings.find())
        for exchange in list(self.state.exchanges):
            if self._declared_type(exchange) == "fanout":
                yield from ((queue, exchange, "") for queue in broker.fanout.subscribers(exchange))

    def basic_publish(self, message: dict[str, Any], exchange: str, routing_key: str, mandatory: bool = False,
                      timeout: float | None = None, **_: object) -> None:
        # Text stays readable in the tool and the dashboard.
        encoding = None if isinstance(message["body"], str) else "base64"
        body = self.encode_body(message["body"], encoding)[0]
        properties = {**message["properties"], "body_encoding": encoding,
                      "delivery_info": {"exchange": exchange, "routing_key": routing_key}}
        encoded = _json.dumps({**message, "body": body, "properties": properties})
        try:
            with sending():
                self._link.broker.publish(encoded, message, exchange, self._declared_type(exchange),
                                          routing_key or "", mandatory, timeout)
        except OUTAGES as error:
            if error.may_have_happened:  # kombu would repeat the send, and the task could run twice.
                raise _exceptions.OperationalError(f"the message may have been sent: {error}") from error
            raise

    def basic_consume(self, queue: str, no_ack: bool, callback: Callable[[Any], object], consumer_tag: str,
                      **_: object) -> str:
        def deliver(received: Message) -> None:
            if (message := self._accept(received, no_ack)) is not None:
                self._link.deliveries += 1
                if gets_commands:  # A monitor that has just bound its queue asks for a heartbeat.
                    self._link.broker.bindings.expect_changes()
                callback(message)

        name = self._link.inboxes.name_of(queue)
        declaration = self._link.broker.queues.declaration_of(name)
        inbox = self._link.inboxes.find(queue)
        gets_commands: bool = inbox is not None and inbox.purpose is Purpose.COMMANDS
        max_receives = None if no_ack else self._link.broker.queues.max_receives(name)
        self._link.inboxes.add_reader(self, consumer_tag, queue)
        subscription = Subscription(name, declaration, bool(no_ack), deliver, inbox, max_receives)
        self._receiver.subscribe(consumer_tag, subscription)
        return consumer_tag

    def basic_cancel(self, consumer_tag: str) -> None:
        if not self.closed:
            self._receiver.cancel(consumer_tag)
            self._link.inboxes.remove_readers(self, consumer_tag)

    def basic_get(self, queue: str, no_ack: bool = False, **_: object) -> Any:
        def receive(source: Queue) -> Message | None:
            return source.receive(visibility_timeout=self._link.settings.visibility_timeout, keep_alive=True)

        self._link.finish_settlements(self)
        self._link.inboxes.add_reader(self, None, queue)
        with contextlib.suppress(*MISSING):
            while received := self._link.broker.queues.use(self._link.inboxes.name_of(queue), receive):
                if (message := self._accept(received, no_ack)) is not None:
                    return message
        return None

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        receiver = self._receiver
        if multiple and delivery_tag in receiver.held:
            tags = list(receiver.held)
            for earlier in tags[:tags.index(delivery_tag)]:
                self._settle(earlier, "ack")
        self._settle(delivery_tag, "ack")

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        self._settle(delivery_tag, "requeue" if requeue else "reject")

    def basic_recover(self, requeue: bool = False) -> None:
        self._receiver.release_held()

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        self._receiver.prefetch_count = prefetch_count
        self._link.loop.wake()

    def drain_events(self, timeout: float | None = None) -> None:
        self._link.drain(timeout)

    def _settle(self, delivery_tag: str, asked: str) -> None:
        def apply(action: str, reason: str | None) -> None:
            if action == "requeue":
                receiver.requeue(delivery_tag)
            elif action == "reject":
                receiver.settle(delivery_tag, action, reason or _REJECTED)
            else:
                receiver.settle(delivery_tag, action, reason)

        receiver = self._receiver
        if (attempt := attempt_of(delivery_tag)) is not None:
            attempt.settle(asked, apply)
        else:
            apply(asked, None)

    def _binding(self, queue: str, exchange: str, routing_key: str | None) -> Binding:
        name = self._link.inboxes.name_of(queue)
        declared = self._declared_type(exchange)
        if declared == "fanout" or (declared is None and self._link.broker.fanout.exists(exchange)):
            return Binding(exchange, "fanout", "", name)
        return Binding(exchange, declared or "direct", routing_key or "", name)

    def _declared_type(self, exchange: str) -> str | None:
        declared = self.state.exchanges.get(exchange)
        return None if declared is None else str(declared["type"])

    def _accept(self, received: Message, no_ack: bool) -> Any:
        """Returns kombu's form of the message, or None if the program must not get it."""
        receiver = self._receiver
        tag = received.id if no_ack else DeliveryTag.of(received.id)
        is_redelivered = received.attempt > 1
        if is_redelivered and receiver.absorb_repeat(received):
            return None
        try:
            payload = _json.loads(received.body)
            payload["properties"]["delivery_tag"] = tag
            payload["properties"].setdefault("delivery_info", {})["redelivered"] = is_redelivered
            message = self.Message(payload, channel=self)
        except Exception as error:
            reason = f"it is not a kombu message ({type(error).__name__})"
            warn("the message %s in the queue %s was rejected, because %s", tag, received.queue_name, reason)
            receiver.settlements.start([received], "reject", reason)
            return None
        if no_ack:
            receiver.settlements.start([received], "ack")
        else:
            receiver.held[tag] = received
        return message


class _Link:
    """An open connection in one process. It drives the receivers of the connection's channels."""

    def __init__(self, settings: Settings) -> None:
        self.process = os.getpid()
        self.settings = settings
        self.broker = broker_of(settings)
        self.deliveries = 0
        self.loop = Loop()
        self.inboxes = Inboxes(self.broker.keeper, self.loop.wake)
        self._receivers: dict[Channel, Receiver] = {}

    def receiver_of(self, channel: Channel) -> Receiver:
        if channel not in self._receivers:
            lease = self.settings.visibility_timeout
            self._receivers[channel] = Receiver(self.broker.queues, self.broker.keeper, self.loop, lease)
        return self._receivers[channel]

    def receivers(self) -> list[Receiver]:
        return list(self._receivers.values())

    def finish_settlements(self, channel: Channel) -> None:
        """Lets the channel's next call see the effect of its earlier acks and rejects."""
        if channel in self._receivers:
            self._receivers[channel].settlements.finish()

    def close_channel(self, channel: Channel) -> None:
        if channel in self._receivers:
            if self.process == os.getpid() and self.broker.notices.has_results():
                self.broker.notices.flush()  # Closing would release the tasks whose acks wait for a result.
            self._receivers.pop(channel).close()
        self.inboxes.remove_readers(channel)

    def drain(self, timeout: float | None) -> None:
        """Waits for messages, and delivers all that have arrived."""
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        is_green_worker = quick_wait_ms() == 0 and "celery.worker" in sys.modules
        self.broker.is_worker |= is_green_worker
        earlier_deliveries = self.deliveries
        while True:
            seconds = min(max(deadline - time.monotonic(), 0), RENEWAL_SECONDS)
            receivers = self.receivers()
            # Under gevent and eventlet, Celery acknowledges finished tasks only between calls of this method.
            expects_acks = is_green_worker and any(each.prefetch_count and each.held for each in receivers)
            if not any(receiver.arrived for receiver in receivers):
                for receiver in receivers:
                    receiver.start_receives(seconds)
                self.loop.wait(min(seconds, _GREEN_ACK_DELAY_SECONDS) if expects_acks else seconds)
            for receiver in receivers:
                receiver.finish_receives()
                while receiver.arrived:
                    receiver.deliver_next()
            if self.deliveries > earlier_deliveries or expects_acks:
                return
            if time.monotonic() >= deadline:
                raise socket.timeout()

    def on_call_end(self) -> None:
        for receiver in self.receivers():
            receiver.finish_receives()
        self.loop.wake()

    def on_wake(self) -> None:
        """Delivers one message at a time, because the solo pool runs its task before the delivery returns.

        The hub can then acknowledge that task, or begin a shutdown, before the next one starts.
        """
        for receiver in self.receivers():
            if len(receiver.arrived) <= 1:
                receiver.start_receives()
            if receiver.arrived:
                self.loop.wake()
                receiver.deliver_next()


class Transport(_VirtualTransport):  # type: ignore[misc]
    """The value for Celery's `broker_transport`, or for `transport` in a `kombu.Connection`."""

    Channel = Channel
    can_parse_url = True
    driver_type = "peerq"
    driver_name = "peerq"
    implements = _VirtualTransport.implements.extend(asynchronous=True, exchange_type=_EXCHANGE_TYPES)
    connection_errors = (*_VirtualTransport.connection_errors, *OUTAGES, Closed)
    recoverable_connection_errors = connection_errors

    def __init__(self, client: Any, **options: object) -> None:
        super().__init__(client, **options)
        hide_passwords_in_reports()
        watch_tasks()
        self._settings = settings_of(client)
        self._link: _Link | None = None
        client.cycle = None  # The library gets all addresses, so kombu must not switch between them.
        enable_mingle(self.driver_type)

    def link(self) -> _Link:
        """Connects at the first use in each process."""
        if self._link is None or self._link.process != os.getpid():
            self._link = patiently(self._settings, self._connect)
        return self._link

    def _connect(self) -> _Link:
        with _logging_in():
            return _Link(self._settings)

    def establish_connection(self) -> Transport:
        """The connections of a process share one service, which stays open while its server is down."""
        broker = self.link().broker
        function = _connecting_function()
        if function in (*_CHECKING_FUNCTIONS, _RETRYING_FUNCTION):
            with _logging_in():
                broker.check(after_failure=function == _RETRYING_FUNCTION)
        return self

    def verify_connection(self, connection: Transport) -> bool:
        if _connecting_function() in _CHECKING_FUNCTIONS:
            try:
                self.link().broker.check(after_failure=False)
            except Error:  # kombu now calls `establish_connection`, which reports the reason.
                return False
        return True

    def close_channel(self, channel: Any) -> None:
        if self._link is not None and self._link.process == os.getpid():
            self._link.close_channel(channel)
        super().close_channel(channel)

    def close_connection(self, connection: Transport) -> None:
        super().close_connection(connection)
        link, self._link = self._link, None
        if link is not None and link.process == os.getpid():  # A forked child shares its parent's hub.
            link.loop.detach()
            link.broker.notices.flush()

    def drain_events(self, connection: Transport, timeout: float | None = None) -> None:
        self.link().drain(timeout)

    def register_with_event_loop(self, connection: Transport, loop: Any) -> None:
        link = self.link()
        link.broker.is_worker = True
        link.loop.attach(loop, link.on_wake, link.on_call_end)

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        if self.client.uri_prefix:
            uri = f"{self.client.uri_prefix}+{uri}"
        return uri if include_password else hide_password(uri, mask)

    def driver_version(self) -> str:
        return __version__
