"""The Celery application of test_celery.py. Its tasks append lines to the file `record`.

As a program, it runs Celery's command line. Its first argument has further settings, in JSON.
"""

import sys

if "--pool=gevent" in sys.argv:
    import gevent.monkey

    gevent.monkey.patch_all()
elif "--pool=eventlet" in sys.argv:
    import eventlet

    eventlet.monkey_patch()

import asyncio
import builtins
import contextlib
import ctypes
import functools
import importlib
import json
import os
import re
import signal
import time
from pathlib import Path

from celery import Celery, Task, current_task, signals
from celery.backends.filesystem import FilesystemBackend
from celery.exceptions import Reject, WorkerLostError
from celery.worker import control, state
from celery.worker.request import Request
from kombu.common import Broadcast

import peerq.celery  # noqa: F401

PATIENCE = int(os.environ["PEERQ_TEST_PATIENCE"])


class ReportedRequest(Request):
    def on_accepted(self, *arguments, **keywords):
        super().on_accepted(*arguments, **keywords)
        Path(f"accepted {self.id} by {self.worker_pid}").touch()

    def on_failure(self, exc_info, send_failed_event=True, return_ok=False):
        return super().on_failure(exc_info, send_failed_event, return_ok)


class SendsOnSuccess(Task):
    def on_success(self, retval, *_):
        send_step(self, retval)


class SendsAfterReturn(Task):
    def after_return(self, status, retval, *_):
        if retval == "broken":
            raise KeyError("the hook's own fault")
        send_step(self, retval, catches=retval == "caught")


class PositionalBackend(FilesystemBackend):
    def _find_path(self, url):
        return url.partition("file://")[2]

    def mark_as_failure(self, task_id, exc, traceback=None, request=None, **options):
        return super().mark_as_failure(task_id, exc, traceback, request, **options)


class CountingBackend(FilesystemBackend):
    """As in Redis, the last part of a chord sends the callback, and then deletes the count."""

    implements_incr = True
    client = property(lambda self: self)

    def _find_path(self, url):
        return url.partition("file://")[2]

    def apply_chord(self, header_result_args, body, **_):
        self.app.GroupResult(*header_result_args).save(backend=self)

    def incr(self, key):
        with open(self._filename(key), "ab", buffering=0) as count:
            count.write(b"1")
            return count.tell()


def note(line):
    with open("record", "a") as record:
        record.write(f"{line}\n")


def add(x, y):
    return x + y


def succeed_at_third_try(task):
    if task.request.retries < 2:
        raise task.retry(countdown=0.1)
    return task.request.retries


def now():
    return time.time()


def hold(name, until=None):
    """Runs until the file `until` exists."""
    note(f"began {name}")
    while not os.path.exists(until or name):
        time.sleep(0.02)
    note(f"ended {name}")


def work(number):
    time.sleep(0.01)
    note(number)


def step(number, name, until=None):
    """A step of an order, which returns the order's number. The body of a chord gets a list of them."""
    if until:
        hold(f"{name} {number}", until)
    number = number[0] if isinstance(number, list) else number
    note(f"{name} {number}")
    return number


def step_after_retry(task, number, name, until=None):
    if not task.request.retries:
        hold(f"{name} {number}", until or os.curdir)
        raise task.retry(countdown=0.1)
    return step(number, name)


def note_failure(name):
    note(f"failed {name}")


def send_step(task, number, catches=False):
    try:
        task.app.tasks["step"].apply_async([number, "last"], queue="next")
    except Exception as error:
        if not catches:
            raise
        note(f"{number} {type(error).__name__}")


def send_among_others(task, number):
    """As `asyncio.TaskGroup` does, it raises the error of its send within a group."""
    try:
        return send_step(task, number)
    except Exception as error:
        errors = [ValueError(), error]
    raise builtins.ExceptionGroup("two errors", errors)


def pass_on_loss():
    """So does a task that gets the result of a lost one."""
    raise WorkerLostError("of another task")


@signals.task_prerun.connect
def send_before_run(task, args, **_):
    if list(args) == ["prerun"]:
        hold("prerun", "outage")
        send_step(task, "prerun")


@signals.task_success.connect
def send_on_signal(sender, result, **_):
    if (sender.name, result) == ("add", "signal"):
        send_step(sender, result)


def retry_elsewhere(task, number):
    if not task.request.retries:
        raise task.retry(countdown=0, queue="next")
    return step(number, "last")


def refuse():
    raise Reject(requeue=False)


def requeue():
    note("requeue")
    raise Reject(requeue=True)


def crash():
    """The pool would silently repeat a task whose child it finds dead before it has seen the task start."""
    while not os.path.exists(f"accepted {current_task.request.id} by {os.getpid()}"):
        time.sleep(0.02)
    note("crash")
    os.kill(os.getpid(), signal.SIGKILL)


def crash_once():
    if not current_task.request.retries:
        crash()
    note("last crash_once")


def leave(name):
    note(name)
    if name == "cancelled":
        raise asyncio.CancelledError
    sys.exit(3)


def crash_in_shutdown():
    hold("shutdown")
    crash()


def make_app(**settings):
    app = Celery(broker_transport="peerq.celery:Transport", set_as_current=False)
    app.conf.update({"broker_url": "peerq://data", "task_acks_late": True,
                     "beat_schedule": {"tick": {"task": "note", "schedule": 0.5, "args": ["tick"]}},
                     "broker_connection_timeout": PATIENCE, "worker_proc_alive_timeout": PATIENCE,
                     **settings})
    for function in (note, add, now, work, step, note_failure, refuse, requeue, leave):
        app.task(function, name=function.__name__, shared=False)
    for function in (hold, crash, crash_once, crash_in_shutdown, pass_on_loss):
        app.task(function, name=function.__name__, shared=False, Request=ReportedRequest,
                 default_retry_delay=0, max_retries=1)
    for function in (succeed_at_third_try, step_after_retry, send_step, send_among_others, retry_elsewhere):
        app.task(function, name=function.__name__, bind=True, shared=False)
    app.task(add, name="add_and_send", base=SendsOnSuccess, shared=False)
    app.task(add, name="add_and_send_last", base=SendsAfterReturn, shared=False)
    app.task(leave, name="leave_and_return", reject_on_worker_lost=True, shared=False)
    return app


@signals.heartbeat_sent.connect
def report_active_tasks(**_):
    print(f"{len(state.active_requests)} active tasks")


@control.control_command()
def reply_late(panel):
    """Sends a reply once the file `frozen` exists."""
    hold("frozen")
    with panel.app.connection() as connection:
        panel.app.control.mailbox(connection).Node().reply("late", "reply.celery.pidbox", "caller", "ticket")
    print("replied late")


def apply_control_settings(app):
    if app.conf.get("waits_for_removals"):
        importlib.import_module("peerq.celery._keeper")._REMOVAL_PATIENCE_SECONDS = PATIENCE
    if name := app.conf.get("broadcast"):
        app.conf.task_queues = [Broadcast(name)]
    if seconds := app.conf.get("inbox_seconds"):
        keeper = importlib.import_module("peerq.celery._keeper")
        keeper.ROUND_SECONDS, keeper.LIFETIME_SECONDS = seconds
    if app.conf.get("waits_for_neighbour"):  # A starting worker's one second is too short on a busy machine.
        inspect = app.control.inspect
        app.control.inspect = lambda **options: inspect(**{**options, "limit": 1, "timeout": PATIENCE})


def shorten_default_timeout(seconds):
    """A short outage then outlasts the calls, as a long one would. The transport sees no `call_timeout`."""
    settings = importlib.import_module("peerq.celery._settings")
    settings.connect = functools.partial(settings.connect, call_timeout=seconds)


def count_calls():
    """At each heartbeat, notes how many calls of the C library this process has made."""
    from peerq._native import library

    count = 0

    def counted(result, function, arguments):
        nonlocal count
        count += 1
        return result

    header = (Path(__file__).parents[3] / "include/peerq.h").read_text()
    for name in re.findall(r"^int (peerq_\w+)\([^)]*peerq_error\*\* error\)", header, re.M):
        getattr(library, name).errcheck = counted
    signals.heartbeat_sent.connect(lambda **_: note(f"calls {count}"), weak=False)


def fork_workers(app):
    """For each line of input, kills the last worker with its pool, and starts one with these arguments."""
    import celery.apps.worker
    import celery.bin.celery
    import celery.concurrency.prefork
    import celery.worker.consumer  # noqa: F401

    set_child_subreaper = 36  # The pool's orphans must be reaped even if process 1 does not do that.
    ctypes.CDLL(None).prctl(set_child_subreaper, 1, 0, 0, 0)
    line = sys.stdin.readline()
    while line:
        note("forked")
        worker = os.fork()
        if worker == 0:
            os.setpgid(0, 0)
            app.start(line.split())
            os._exit(1)
        os.setpgid(worker, worker)
        line = sys.stdin.readline()
        os.killpg(worker, signal.SIGKILL)
        with contextlib.suppress(ChildProcessError):
            while True:
                os.wait()


if __name__ == "__main__":
    application = make_app(**json.loads(sys.argv[1]))
    application.set_current()
    apply_control_settings(application)
    if application.conf.get("counts_calls"):
        count_calls()
    if application.conf.get("default_timeout"):
        shorten_default_timeout(application.conf.default_timeout)
    if sys.argv[2:]:
        application.start(sys.argv[2:])
    else:
        fork_workers(application)
