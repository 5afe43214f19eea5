"""`python manage.py peerq_worker` runs the tasks of one queue."""

import dataclasses
import functools
import os
import socket
import traceback
from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import close_old_connections
from django.tasks import Task, TaskContext, TaskResult, TaskResultStatus, task_backends
from django.tasks.base import TaskError
from django.tasks.signals import task_finished, task_started
from django.utils import timezone
from django.utils.module_loading import import_string

import peerq
from peerq_tasks import PeerqBackend


def read_task(alias: str, message: peerq.Message) -> TaskResult:
    """An unknown task fails like any other, and is retried, because a newer worker may know it."""
    body = message.json()
    task = import_string(body["task"])
    if not isinstance(task, Task):
        raise TypeError(f"{body['task']} is not a Django task")
    now = timezone.now()
    # Django counts the attempts by their workers. The earlier ones are not known.
    workers = ["unknown"] * (message.receive_count - 1) + [f"{socket.gethostname()}:{os.getpid()}"]
    task = task.using(backend=alias, queue_name=message.queue_name, priority=body["priority"])
    return TaskResult(task=task, id=body["id"], status=TaskResultStatus.RUNNING, args=body["args"],
                      kwargs=body["kwargs"], backend=alias, enqueued_at=message.sent_at, started_at=now,
                      last_attempted_at=now, finished_at=None, errors=[], worker_ids=workers)


def call_task(result: TaskResult) -> object:
    context = [TaskContext(task_result=result)] if result.task.takes_context else []
    try:
        return result.task.call(*context, *result.args, **result.kwargs)
    except SystemExit as error:  # It would end the worker.
        raise RuntimeError(f"the task called sys.exit({error.code!r})") from error


def run_attempt(result: TaskResult) -> None:
    """Sends Django's signals for each attempt. An exception makes peerq retry the task."""
    task_started.send_robust(PeerqBackend, task_result=result)
    try:
        value = call_task(result)
    except Exception as error:
        failure = TaskError(exception_class_path=f"{type(error).__module__}.{type(error).__qualname__}",
                            traceback=traceback.format_exc())
        failed = dataclasses.replace(result, status=TaskResultStatus.FAILED, finished_at=timezone.now(),
                                     errors=[failure])
        task_finished.send_robust(PeerqBackend, task_result=failed)
        raise
    done = dataclasses.replace(result, status=TaskResultStatus.SUCCESSFUL, finished_at=timezone.now())
    object.__setattr__(done, "_return_value", value)  # Django has no other way for a backend to set it.
    task_finished.send_robust(PeerqBackend, task_result=done)


def handle_message(alias: str, message: peerq.Message) -> None:
    # Django does this around each request. Without it, a thread would keep a connection that a restart of the
    # database has broken, and all its later tasks would fail.
    close_old_connections()
    try:
        run_attempt(read_task(alias, message))
    finally:
        close_old_connections()


class Command(BaseCommand):  # type: ignore[misc]
    help = "Runs the tasks of one queue. After SIGTERM or Ctrl-C, running tasks have 25 s to finish."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--backend", default="default", help="a key of the setting TASKS")
        parser.add_argument("--queue", default="default", help="one of that backend's QUEUES")
        parser.add_argument("--concurrency", type=int, default=1, help="the number of threads that run tasks")
        parser.add_argument("--idle-timeout", type=float, help="exit after so many seconds without a task")

    def handle(self, *arguments: object, **options: Any) -> None:
        alias, name = options["backend"], options["queue"]
        backend = task_backends[alias]
        if not isinstance(backend, PeerqBackend):
            raise CommandError(f"the BACKEND of TASKS[{alias!r}] is not peerq_tasks.PeerqBackend")
        if backend.queues and name not in backend.queues:
            raise CommandError(f"{name!r} is not among the QUEUES of TASKS[{alias!r}]")
        handler = functools.partial(handle_message, alias)
        backend.use_queue(name, lambda queue: queue.work(handler, concurrency=options["concurrency"],
                                                         idle_timeout=options["idle_timeout"]))
