"""A backend for the tasks of Django 6. Copy this folder into your project, and add to its settings:

    INSTALLED_APPS += ["peerq_tasks"]
    TASKS = {"default": {
        "BACKEND": "peerq_tasks.PeerqBackend",
        "QUEUES": ["default", "mail"],
        "OPTIONS": {"DIRECTORY": BASE_DIR / "tasks.peerq"},
    }}

Then run `python manage.py peerq_worker --queue NAME` for each queue. The OPTIONS are:

    DIRECTORY        the data directory, which the processes of one machine share
    ADDRESSES        a server or a cluster, in place of DIRECTORY
    SERVICE_OPTIONS  those of peerq.open or peerq.connect, such as user and password
    QUEUE_OPTIONS    those of Service.queue, such as max_receives and retry_base

A task that fails is retried, so it must be safe to repeat. By default, a new queue takes tasks of up to
16 MiB, and parks a task after 10 attempts in about 8 minutes, until you kick or delete it. An existing queue
keeps every option that QUEUE_OPTIONS does not name. A queue that was deleted is created again.

Within a transaction of the default database, a task is sent after the commit, and never after a rollback.
If it is too large for its queue, `enqueue` raises an error before the commit. After the commit, every send
is tried, and then the first error is raised.

The database and the queue share no commit. The data is stored without the task if the process dies between
the two, if the send fails, or if an earlier `on_commit` hook raises an error and is not `robust`.
examples/outbox closes that gap.

Results are not stored, so `get_result` and `refresh` raise NotImplementedError. Tasks have no time limit.
Django's 201 priorities share the 10 of peerq, so close ones can count as equal.
"""

import dataclasses
import json
import logging
import math
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

from django.core.exceptions import ImproperlyConfigured
from django.db import connection, transaction
from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.signals import task_enqueued
from django.utils import timezone

import peerq

T = TypeVar("T")
OPTION_NAMES = {"DIRECTORY", "ADDRESSES", "SERVICE_OPTIONS", "QUEUE_OPTIONS"}
DEFAULT_QUEUE_OPTIONS = {"max_receives": 10, "max_message_size": "16MiB"}
SIZE_UNITS = {"": 1, "KB": 1_024, "MB": 1_024 * 1_024}

logger = logging.getLogger(__name__)

# Django makes a backend for each thread, but all threads and forked children can share a queue.
_queues: dict[str, peerq.Queue] = {}


def peerq_priority(priority: int) -> int:
    """Maps -100 to 100 onto 0 to 9. Only Django's default of 0 becomes peerq's default of 4."""
    return 4 + (math.ceil(priority / 20) if priority > 0 else math.floor(priority / 25))


def _check_size(queue: peerq.Queue, body: bytes) -> None:
    """It reads the limit each time, because an operator can change it."""
    limit = queue.options()["max_message_size"]
    digits = limit.rstrip("KMB")
    if len(body) > int(digits) * SIZE_UNITS[limit.removeprefix(digits)]:
        raise peerq.MessageTooLarge(f"the task has {len(body)} bytes, but the queue {queue.name!r} has a "
                                    f"max_message_size of {limit}; pass less data, or raise that limit")


@dataclasses.dataclass
class _ErrorCheck:
    """An `on_commit` hook that follows a send. The last one of a transaction raises the first error."""

    errors: list[Exception]
    is_last: bool = True

    def __call__(self) -> None:
        if self.is_last and self.errors:
            first = self.errors[0]
            self.errors.clear()  # The tests of a TestCase share one transaction.
            raise first


def _send_after_commit(send: Callable[[], None], task_name: str) -> None:
    """Django runs no further hook after one has raised an error, so a failed send must not raise it yet."""
    def try_to_send() -> None:
        try:
            send()
        except Exception as error:
            logger.error("the task %s could not be sent after the commit: %s", task_name, error)
            errors.append(error)

    errors: list[Exception] = []
    for _, hook, _ in reversed(connection.run_on_commit):
        if isinstance(hook, _ErrorCheck):
            errors, hook.is_last = hook.errors, False
            break
    transaction.on_commit(try_to_send)
    # `on_commit` would tie the check to the open savepoints, whose rollback leaves the earlier sends.
    savepoints: set[str] = set()
    connection.run_on_commit.append((savepoints, _ErrorCheck(errors), False))


class PeerqBackend(BaseTaskBackend):  # type: ignore[misc]
    supports_async_task = True
    supports_defer = True
    supports_get_result = False
    supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        if unknown := sorted(self.options.keys() - OPTION_NAMES):
            raise ImproperlyConfigured(f"TASKS[{alias!r}] has unknown OPTIONS: {', '.join(unknown)}")
        if ("DIRECTORY" in self.options) == ("ADDRESSES" in self.options):
            raise ImproperlyConfigured(f"TASKS[{alias!r}] needs either DIRECTORY or ADDRESSES in its OPTIONS")

    def queue(self, name: str) -> peerq.Queue:
        """Returns the peerq queue of that name, which the first use creates."""
        key = self._key(name)
        return _queues.get(key) or _queues.setdefault(key, self._open_queue(name))

    def use_queue(self, name: str, action: Callable[[peerq.Queue], T]) -> T:
        """Calls `action`. If the queue was deleted after it was opened, it repeats that with a new one."""
        while True:
            queue = self.queue(name)
            try:
                return action(queue)
            except (peerq.QueueDeleted, peerq.QueueNotFound):
                _queues.pop(self._key(name), None)

    def _key(self, name: str) -> str:
        return repr((name, self.options))

    def _open_queue(self, name: str) -> peerq.Queue:
        service = self._open_service()
        options = self.options.get("QUEUE_OPTIONS", {})
        try:
            service.open_queue(name)
        except peerq.QueueNotFound:
            defaults = dict(DEFAULT_QUEUE_OPTIONS)
            if "max_bytes" in options:  # It must not be less than the size of a message.
                del defaults["max_message_size"]
            options = defaults | options
        return service.queue(name, **options)

    def _open_service(self) -> peerq.Service:
        options = self.options.get("SERVICE_OPTIONS", {})
        if "DIRECTORY" in self.options:
            return peerq.open(self.options["DIRECTORY"], **options)
        return peerq.connect(self.options["ADDRESSES"], **options)

    def enqueue(self, task: Task, args: Sequence[object], kwargs: Mapping[str, object]) -> TaskResult:
        # These steps come before the commit, so that their errors roll the transaction back.
        self.validate_task(task)
        result = TaskResult(task=task, id=str(uuid.uuid4()), status=TaskResultStatus.READY, args=args,
                            kwargs=kwargs, backend=self.alias, enqueued_at=timezone.now(), started_at=None,
                            last_attempted_at=None, finished_at=None, errors=[], worker_ids=[])
        body = json.dumps({"id": result.id, "task": task.module_path, "priority": task.priority,
                           "args": result.args, "kwargs": result.kwargs}).encode()
        options = {"priority": peerq_priority(task.priority), "deliver_at": task.run_after}

        def send() -> None:
            self.use_queue(task.queue_name, lambda queue: queue.send(body, **options))
            task_enqueued.send_robust(type(self), task_result=result)

        # Outside a transaction, `on_commit` would connect to the database, which may be down.
        if connection.in_atomic_block:
            self.use_queue(task.queue_name, lambda queue: _check_size(queue, body))
            _send_after_commit(send, task.module_path)
        else:
            send()
        return result
