"""The service that a process's kombu connections share, and the routing of their messages."""

from __future__ import annotations

import contextlib
import functools
import math
import os
import sys
import time
import weakref
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta, timezone
from typing import Any, TypeVar

from .._errors import AuthFailed, Error, InvalidArgument, QueueNotFound, Timeout, Unreachable
from .._queue import Queue
from .._service import Service
from ._bindings import Bindings, implicit_binding
from ._checker import Checker
from ._control import is_automatic_command, is_control_exchange, is_event_exchange, is_reply_exchange
from ._fanout import Fanout
from ._keeper import Keeper
from ._notices import Notice, Notices, send_reply
from ._patience import OUTAGE_SECONDS_MAX, is_send_of_task, patiently, sender
from ._queues import MISSING, Queues, queue_name
from ._settings import Settings

T = TypeVar("T")
_UNUSED_PREFIX = "kombu.check."
_PRIORITY_MAX = 9
_TRANSIENT = 1  # a delivery mode of AMQP
# Sends in a loop follow each other within this time, and need no check in between.
_RECENT_ANSWER_SECONDS = 0.002
# In Celery, any past time means now, but the library would take one near 1970 for a mistake. The bound is
# relative, because a clock that was never set is near 1970 too.
_LONG_AGO = timedelta(days=365)


def _due_time(eta: object) -> datetime | None:
    """If this cannot read the header, the message is delivered at once and the worker judges it."""
    if isinstance(eta, str):
        with contextlib.suppress(ValueError):
            eta = datetime.fromisoformat(eta.replace("Z", "+00:00"))
    if not isinstance(eta, datetime):
        return None
    due = eta if eta.tzinfo else eta.replace(tzinfo=timezone.utc)  # as the worker reads it
    return max(due, datetime.now(timezone.utc) - _LONG_AGO)


def _number(properties: Mapping[str, Any], name: str) -> int:
    try:
        return int(properties.get(name) or 0)
    except (TypeError, ValueError):
        raise InvalidArgument(f"{name} must be a number, not {properties[name]!r}") from None


def _send_options(headers: Mapping[str, Any], properties: Mapping[str, Any]) -> dict[str, Any]:
    # With peerq's default of 4, a task without a priority would overtake those with 1 to 3.
    priority = min(max(_number(properties, "priority"), 0), _PRIORITY_MAX)
    options: dict[str, Any] = {"priority": priority, "deliver_at": _due_time(headers.get("eta"))}
    # An expired task must reach a worker, which logs it and marks its result as revoked.
    worker_expires_it = "task" in headers and headers.get("expires")
    if properties.get("expiration") is not None and not worker_expires_it:
        options["time_to_live"] = f"{max(_number(properties, 'expiration'), 1)}ms"
    return options


class Broker:
    """Any thread may use it. A directory closes with the last reference."""

    def __init__(self, settings: Settings) -> None:
        service = settings.open_service()
        self.queues = Queues(service, settings.queue_options)
        self.bindings = Bindings(service)
        self.fanout = Fanout(service)
        self.keeper = Keeper(self.queues, self.bindings, self.fanout)
        self.notices = Notices(self.queues, self.bindings, self.fanout, self.keeper)
        # The main process of a worker sends its notices in the background.
        self.is_worker = False
        self._settings = settings
        self._has_failed_check = False
        self._answer_timeout = settings.answer_timeout()
        self._has_call_timeout = settings.call_timeout() is not None
        self._answered_at = -math.inf
        self._server_checker = Checker(Service.readiness)
        self._leader_checker = Checker(lambda asked: asked.list_queues(_UNUSED_PREFIX))  # It needs no right.

    def patiently(self, action: Callable[..., T], *arguments: object) -> T:
        """Calls `action`. If it is part of a task's send, it waits for the server and for room."""
        try:
            return patiently(self._settings, functools.partial(action, *arguments))
        except AuthFailed:  # The next connection reads the password's file again.
            _logged_in.discard(self)
            raise

    def in_background(self, action: Callable[[], object]) -> bool:
        """Leaves `action` to a thread and returns True, if the worker itself is sending for a task."""
        current = sender.get()
        if current is None or not current.is_worker or not self.is_worker:
            return False
        self.notices.store_result(current.attempt, action)
        return True

    def require_server(self) -> None:
        """Raises unless a server answers within Celery's connection timeout.

        A call cannot have that timeout itself: it may have to wait for room, an election or a slow link, and
        giving it up would leave its outcome unknown. A worker waits, because a failed send breaks a chain.
        """
        if self._answer_timeout is None or self.is_worker or sys.is_finalizing() or is_send_of_task():
            return
        if time.monotonic() > self._answered_at + _RECENT_ANSWER_SECONDS:
            try:
                self._ask(self._server_checker)
            except (Timeout, Unreachable):
                raise
            except Error:  # The server is old, or the call will go to another peer or report the reason.
                pass

    def _ask(self, checker: Checker) -> None:
        checker.ask(self.queues.service, self._answer_timeout)
        self._answered_at = time.monotonic()

    def check(self, after_failure: bool) -> None:
        """Raises unless the service answers and has a leader."""
        if self._settings.has_server and (after_failure or self._has_failed_check):
            # A new connection is refused at once, whereas a call waits for the server to return.
            self._has_failed_check = True
            self._settings.open_service().close()
        try:
            self._ask(self._leader_checker)
        except Error:
            self._has_failed_check = True
            raise
        self._has_failed_check = False

    def publish(self, body: str, message: Mapping[str, Any], exchange: str, exchange_type: str | None,
                routing_key: str, mandatory: bool, timeout: float | None) -> None:
        """Stores `body`, which is the encoded `message`, in every queue that the routing key leads to.

        `exchange_type` is None if the connection has not declared the exchange, as for a broadcast task.
        """
        options = _send_options(message["headers"], message["properties"])
        self._check_priority(message["properties"])
        notice = Notice(exchange, routing_key, body, options)
        options = {**options, "timeout": timeout}
        is_automatic = is_control_exchange(exchange) and is_automatic_command()
        is_event = message["properties"].get("delivery_mode") == _TRANSIENT and is_event_exchange(exchange)
        if not is_automatic and timeout is None:
            self.require_server()
        if not is_event and not is_control_exchange(exchange):
            store = functools.partial(self._store, body, message, exchange, exchange_type, routing_key,
                                      mandatory, options)
            if not self.in_background(store):
                store()
        elif self.is_worker and (is_event or is_automatic or is_reply_exchange(exchange)):
            self.notices.send(notice)
        elif is_reply_exchange(exchange):
            send_reply(self.queues, notice)
        elif is_automatic:
            try:
                self.fanout.publish(exchange, body, options)
            except Error as error:
                self.keeper.warn_of_no_control(error)
        else:
            self._store(body, message, exchange, exchange_type, routing_key, mandatory, options)

    def _check_priority(self, properties: Mapping[str, Any]) -> None:
        """`celery migrate` needs those options to find the tasks in Redis. Its messages have a tag."""
        names = self._settings.redis_priority_options
        if names and _number(properties, "priority") and "delivery_tag" not in properties:
            raise InvalidArgument(f"the priority {properties['priority']} would have the opposite effect: "
                                  "on peerq 9 runs first, and on Redis 0; reverse your priorities, and "
                                  f"remove {' and '.join(names)} from the broker options")

    def _store(self, body: str, message: Mapping[str, Any], exchange: str, exchange_type: str | None,
               routing_key: str, mandatory: bool, options: Mapping[str, Any]) -> None:
        if exchange and self._is_fanout(exchange, exchange_type):
            if self._needs_long_timeout():  # A subscriber never makes a publish wait for room.
                options = {**options, "timeout": OUTAGE_SECONDS_MAX}
            if self.patiently(self.fanout.publish, exchange, body, options) == 0 and mandatory:
                raise QueueNotFound(f"no queue is bound to the exchange {exchange!r}, so the message was "
                                    "not sent")
        else:
            self._send(body, message, exchange, routing_key, mandatory, options)

    def _is_fanout(self, exchange: str, declared_type: str | None) -> bool:
        if declared_type is None:
            return self.patiently(self.fanout.exists, exchange)
        return declared_type == "fanout"

    def _send(self, body: str, message: Mapping[str, Any], exchange: str, routing_key: str, mandatory: bool,
              options: Mapping[str, Any]) -> None:
        headers, properties = message["headers"], message["properties"]
        needs_queue = mandatory or "task" in headers
        # A result or an event for a program that has gone must not bring its queue back.
        may_create = needs_queue or properties.get("delivery_mode") != _TRANSIENT
        is_stored = False
        names = self.patiently(self._route, exchange, routing_key)
        for name in names:
            self.queues.check_expiry(name, "time_to_live" in options)
        for name in names:
            try:
                self.patiently(self.queues.use, name, lambda queue: self._send_to(queue, body, options),
                               self.queues.declaration_of(name) if may_create else None)
                is_stored = True
                self._answered_at = time.monotonic()
            except InvalidArgument as error:
                if options["deliver_at"] is None:
                    raise
                raise InvalidArgument(f"a send with the eta {headers['eta']} failed: {error}") from None
            except Error as error:
                if may_create or not isinstance(error, MISSING):
                    error.may_have_happened |= is_stored
                    raise
                if exchange:
                    self.bindings.remove_queue(name)
        if needs_queue and not is_stored:
            raise QueueNotFound(f"no queue is bound to the exchange {exchange!r} with the routing key "
                                f"{routing_key!r}, so the message was not sent")

    def _send_to(self, queue: Queue, body: str, options: Mapping[str, Any]) -> None:
        if self._needs_long_timeout() and not self.queues.may_block(queue):
            options = {**options, "timeout": OUTAGE_SECONDS_MAX}
        queue.send(body, **options)

    def _needs_long_timeout(self) -> bool:
        """The library can repeat a send within one call. A second call might store the message twice."""
        return not self._has_call_timeout and is_send_of_task()

    def _route(self, exchange: str, routing_key: str) -> list[str]:
        if not exchange:
            return [queue_name(routing_key)] if routing_key else []
        bindings = self.bindings.find(exchange)
        names = {binding.queue for binding in bindings if binding.matches(routing_key)}
        implicit = implicit_binding(exchange)
        if implicit.matches(routing_key):
            with contextlib.suppress(*MISSING):
                names.add(self.queues.open(implicit.queue).name)
        return sorted(names)


_in_use: weakref.WeakValueDictionary[tuple[Settings, int], Broker] = weakref.WeakValueDictionary()
# Without a pool, kombu makes a connection for each send, and a login is expensive for the server.
_logged_in: set[Broker] = set()


def broker_of(settings: Settings) -> Broker:
    key = (settings, os.getpid())
    broker = _in_use.get(key)
    if broker is None:
        broker = _in_use.setdefault(key, Broker(settings))
        if settings.has_server:
            _logged_in.add(broker)
    return broker
