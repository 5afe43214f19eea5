"""Decides which queues of a kombu connection are inboxes, and follows their consumers."""

from __future__ import annotations

import re
import time
import uuid
from collections.abc import Callable, Iterable

from .._errors import Error, PermissionDenied
from . import _keeper
from ._bindings import Binding
from ._control import (control_exchange_of, control_queue_name, is_automatic_command, is_event_exchange,
                       is_reply_exchange)
from ._keeper import Inbox, Keeper, Purpose
from ._queues import EXPIRY_TAG, Declaration, queue_name
from ._reminders import AUTO_DELETE_TAG

# No later run of a program can find a queue with such a name, which `kombu.common.Broadcast` makes.
_GENERATED_NAME = re.compile(r"(.*\.|amq\.gen-)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
# A consumer that is stuck or dead must neither fill the disk nor make a publish fail for the others.
_LIMITS = {"overflow": "drop_oldest", "max_messages": 10_000, "max_bytes": "64MiB",
           "max_message_size": "16MiB", "max_lease_time": "7d"}
# Celery's default `event_queue_ttl`, with which a monitor that stalls briefly would miss events.
_DEFAULT_EVENT_TTL = "5000ms"


class Inboxes:
    """The inboxes of one connection. A `queue` is a name in kombu, and a `channel` is only compared."""

    def __init__(self, keeper: Keeper, on_restored: Callable[[], None]) -> None:
        self._keeper = keeper
        self._on_restored = on_restored
        self._inboxes: dict[str, Inbox] = {}
        # The channel, consumer tag and queue of each reader. One without a tag lasts as long as its channel.
        self._readers: set[tuple[object, str | None, str]] = set()

    def find(self, queue: str) -> Inbox | None:
        return self._inboxes.get(queue)

    def name_of(self, queue: str) -> str:
        inbox = self.find(queue)
        return queue_name(queue) if inbox is None else inbox.name

    def declare_control_queue(self, queue: str, declaration: Declaration, exchanges: Iterable[str]) -> bool:
        """Returns False if the queue is not for remote control. Otherwise, binding it will create it."""
        exchange = control_exchange_of(queue, exchanges)
        if exchange is not None and queue not in self._inboxes:
            purpose = Purpose.REPLIES if is_reply_exchange(exchange) else Purpose.COMMANDS
            is_auto_delete = declaration.is_auto_delete or purpose is Purpose.REPLIES
            name = control_queue_name(exchange, queue, str(uuid.uuid4()) if is_auto_delete else "")
            self._add(queue, name, purpose, declaration._replace(is_shared=True), is_auto_delete)
        return exchange is not None

    def bind(self, queue: str, binding: Binding, declaration: Declaration) -> bool:
        """Returns False if the queue is no inbox, so that the caller must store the binding."""
        inbox = self.find(queue) or self._adopt(queue, binding, declaration)
        if inbox is None:
            return False
        earlier = inbox.bindings
        if inbox.purpose is not Purpose.REPLIES:
            inbox.bindings |= {binding}
        is_fresh = inbox.lifetime is not None and time.monotonic() < inbox.renew_at
        if is_fresh and inbox.bindings == earlier:
            return True
        try:
            self._keeper.establish(inbox)
        except Error as error:
            if inbox.purpose is Purpose.COMMANDS or is_automatic_command():
                self._keeper.report_loss(inbox, error)
                return True
            inbox.bindings = earlier
            if not earlier:
                del self._inboxes[queue]
            if inbox.purpose is Purpose.EVENTS and isinstance(error, PermissionDenied):
                return False  # It expires like any other temporary queue.
            raise
        return True

    def unbind(self, queue: str, binding: Binding) -> None:
        if inbox := self.find(queue):
            with inbox.lock:
                inbox.bindings -= {binding}

    def unbind_exchange(self, exchange: str) -> None:
        for queue, inbox in list(self._inboxes.items()):
            for binding in inbox.bindings:
                if binding.exchange == exchange:
                    self.unbind(queue, binding)

    def add_reader(self, channel: object, tag: str | None, queue: str) -> None:
        inbox = self.find(queue)
        if inbox is None:
            return
        if inbox.purpose is Purpose.BROADCASTS:
            tag = None  # A stopping worker cancels its consumer before it acknowledges the running tasks.
        self._readers.add((channel, tag, queue))
        self._keeper.keep(inbox)

    def remove_readers(self, channel: object, tag: str | None = None) -> None:
        """Without a tag, it removes all readers of the channel."""
        removed = {each for each in self._readers if each[0] is channel and tag in (None, each[1])}
        self._readers -= removed
        for queue in {queue for _, _, queue in removed} - {queue for _, _, queue in self._readers}:
            self.release(queue)

    def release(self, queue: str) -> None:
        if inbox := self._inboxes.pop(queue, None):
            self._keeper.release(inbox)

    def _adopt(self, queue: str, binding: Binding, declaration: Declaration) -> Inbox | None:
        if declaration.is_auto_delete and is_event_exchange(binding.exchange):
            return self._add(queue, binding.queue, Purpose.EVENTS, declaration, True)
        if binding.type == "fanout":
            is_auto_delete = declaration.is_auto_delete and _GENERATED_NAME.fullmatch(queue) is not None
            return self._add(queue, binding.queue, Purpose.BROADCASTS, declaration, is_auto_delete)
        return None

    def _add(self, queue: str, name: str, purpose: Purpose, declaration: Declaration,
             is_auto_delete: bool) -> Inbox:
        holds_tasks = purpose is Purpose.BROADCASTS
        declaration = declaration._replace(holds_tasks=holds_tasks)
        lifetime = None
        if is_auto_delete:
            lifetime = max(_keeper.LIFETIME_SECONDS, declaration.expires or 0)
            options = {} if holds_tasks else dict(_LIMITS)
            # The reminder replaces the slow expiry of other temporary queues.
            options.update(declaration.options, tags={AUTO_DELETE_TAG: "true", EXPIRY_TAG: ""})
            if purpose is Purpose.EVENTS and options.get("time_to_live") == _DEFAULT_EVENT_TTL:
                options["time_to_live"] = "none"  # The limits above already bound the queue.
            declaration = declaration._replace(options=options, lifetime=None)
        inbox = self._inboxes[queue] = Inbox(name, purpose, declaration, lifetime, self._on_restored)
        return inbox
