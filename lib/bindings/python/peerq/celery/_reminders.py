"""Removes the auto-delete queues of processes that have died.

The queue `kombu.owners` has a delayed message, a reminder, for each such queue. The owner keeps replacing it
with a later one. Once it is due, any process that receives it removes the queue. Only the server's clock
is used, and the work of a process does not depend on the number of other processes.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import NamedTuple

from .._errors import InUse, PermissionDenied
from .._message import Message
from .._queue import Queue
from ._bindings import Bindings
from ._fanout import Fanout
from ._queues import MISSING, Declaration, Queues

# Only a queue with this tag is removed, whatever a reminder says.
AUTO_DELETE_TAG = "kombu.auto_delete"

_QUEUE = "kombu.owners"
_DECLARATION = Declaration({"deduplication_mode": "keep_last", "deduplication_window": "7d"},
                           holds_tasks=False, is_shared=True)
_BATCH_SIZE = 10
_UNREAD_BROADCASTS_SECONDS = 24 * 3_600
_RETRY_SECONDS = 60


class Reminder(NamedTuple):
    """Its fields are the stored JSON object."""

    queue: str
    broadcasts: Sequence[str] = ()
    """The fan-out exchanges of a queue that gets tasks. Such a queue is kept for a day if it is not empty."""


class Reminders:
    """The reminders of one service. Any thread may use it."""

    def __init__(self, queues: Queues, bindings: Bindings, fanout: Fanout) -> None:
        self._queues = queues
        self._bindings = bindings
        self._fanout = fanout

    def postpone(self, reminder: Reminder, seconds: float, *, restart: bool = False) -> None:
        """Replacements can postpone a message only by a week (S97). `restart` begins a new week."""
        def send(owners: Queue) -> None:
            body = json.dumps(reminder._asdict())
            spare = None
            if restart:
                # If the process dies right after the cancellation, the spare reminder removes its queue.
                spare = owners.send(body, delay=seconds, deduplication_id=f"{reminder.queue}:spare")
                owners.cancel_running(owners.send(body, delay=seconds, deduplication_id=reminder.queue))
            owners.send(body, delay=seconds, deduplication_id=reminder.queue)
            if spare is not None:
                owners.cancel_running(spare)

        self._queues.use(_QUEUE, send, _DECLARATION)

    def remove_queue(self, reminder: Reminder) -> None:
        name = reminder.queue
        for exchange in reminder.broadcasts:
            self._fanout.unbind(exchange, name)
        if reminder.broadcasts and self._may_have_messages(name):
            self.postpone(Reminder(name), _UNREAD_BROADCASTS_SECONDS)
            return
        self._bindings.remove_queue(name)  # After the deletion, this could undo a live owner's repair.
        self._queues.delete(name)

    def handle_some(self, on_due: Callable[[Reminder], None]) -> bool:
        """Passes a batch of due reminders to `on_due`, and returns whether there may be more."""
        batch = self._queues.use(_QUEUE, lambda owners: owners.receive_batch(_BATCH_SIZE))
        for message in batch:
            try:
                self._handle(message, on_due)
                message.ack()
            except (InUse, PermissionDenied):  # The queue may belong to another user's application.
                message.nack(delay=_RETRY_SECONDS)
        return len(batch) == _BATCH_SIZE

    def _handle(self, message: Message, on_due: Callable[[Reminder], None]) -> None:
        try:
            fields = json.loads(message.body)
            reminder = Reminder(fields["queue"], [str(each) for each in fields["broadcasts"]])
            tags = self._queues.service.open_queue(reminder.queue).options().get("tags", {})
        except (*MISSING, KeyError, TypeError, ValueError):  # The queue is gone, or it is no reminder.
            return
        if tags.get(AUTO_DELETE_TAG):
            on_due(reminder)

    def _may_have_messages(self, name: str) -> bool:
        try:
            return self._queues.use(name, Queue.statistics).bytes > 0
        except MISSING:
            return False
        except PermissionDenied:  # Workers do not need the right `monitor`.
            return True
