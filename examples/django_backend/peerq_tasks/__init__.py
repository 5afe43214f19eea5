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

A task that fails is retried, so it must be safe to repeat. By default, it is parked after 10 attempts in
about 8 minutes, and stays in its queue until you kick or delete it.

Within a transaction of the default database, a task is sent after the commit, and never after a rollback.
The two share no commit: if the process dies between them, or the send raises an error, the data is stored
and the task is not. examples/outbox closes that gap.

Results are not stored, so `get_result` and `refresh` raise NotImplementedError. Tasks have no time limit.
Django's 201 priorities share the 10 of peerq, so close ones can count as equal.
"""

import json
import math
import uuid
from collections.abc import Mapping, Sequence
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.db import connection, transaction
from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.signals import task_enqueued
from django.utils import timezone

import peerq

OPTION_NAMES = {"DIRECTORY", "ADDRESSES", "SERVICE_OPTIONS", "QUEUE_OPTIONS"}
DEFAULT_QUEUE_OPTIONS = {"max_receives": 10}

# Django makes a backend for each thread, but all threads and forked children can share a queue.
_queues: dict[str, peerq.Queue] = {}


def peerq_priority(priority: int) -> int:
    """Maps -100 to 100 onto 0 to 9. Only Django's default of 0 becomes peerq's default of 4."""
    return 4 + (math.ceil(priority / 20) if priority > 0 else math.floor(priority / 25))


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
        key = repr((name, self.options))
        if key not in _queues:
            options = DEFAULT_QUEUE_OPTIONS | self.options.get("QUEUE_OPTIONS", {})
            _queues.setdefault(key, self._open_service().queue(name, **options))
        return _queues[key]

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
                           "args": result.args, "kwargs": result.kwargs})
        queue = self.queue(task.queue_name)

        def send() -> None:
            queue.send(body, priority=peerq_priority(task.priority), deliver_at=task.run_after)
            task_enqueued.send_robust(type(self), task_result=result)

        # Outside a transaction, `on_commit` would connect to the database, which may be down.
        if connection.in_atomic_block:
            transaction.on_commit(send)
        else:
            send()
        return result
