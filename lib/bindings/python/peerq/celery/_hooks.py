"""Tells each attempt what Celery does with its task.

Signals mark the run of a task. Celery sends none for a hard time limit or for a requeue after a lost child,
and none before it announces a failure, so those public methods of `Request` and `Backend` are wrapped.
"""

from __future__ import annotations

import functools
import importlib
import inspect
import sys
from collections.abc import Callable
from typing import Any

from .._errors import chain_of
from .._message import _describe
from .._warnings import warn
from ._attempts import Attempt, attempt_of, forget_success, reports
from ._chords import keep_callbacks
from ._patience import Sender, begin_task, end_task, failed_send, sender


def watch_tasks() -> None:
    """It affects only the modules of Celery that this process has imported."""
    if "celery.app.trace" in sys.modules:
        _watch_runs()
    if requests := sys.modules.get("celery.worker.request"):
        _watch_requests(requests.Request)


def _wrap(owner: Any, name: str, wrapper: Callable[..., object]) -> None:
    """`wrapper` gets the optional arguments by name, even if a subclass has passed them by position."""
    original = getattr(owner, name)
    parameters = inspect.signature(original).parameters.values()
    positional = [each for each in parameters if each.kind is each.POSITIONAL_OR_KEYWORD]
    required = sum(each.default is each.empty for each in positional)
    optional = [each.name for each in positional[required:]]

    @functools.wraps(original)
    def method(*arguments: object, **keywords: object) -> object:
        named = dict(zip(optional, arguments[required:]))
        rest = arguments[:required] + arguments[len(positional):]
        return wrapper(original, *rest, **named, **keywords)

    setattr(owner, name, method)


@functools.cache
def _watch_runs() -> None:
    signals = importlib.import_module("celery.signals")
    signals.worker_init.connect(_on_worker_init)
    signals.task_prerun.connect(_on_prerun)
    signals.task_postrun.connect(_on_postrun)
    backend_class = importlib.import_module("celery.backends.base").Backend
    _wrap(backend_class, "mark_as_failure", _mark_as_failure)
    _wrap(backend_class, "mark_as_retry", _announce)
    _wrap(backend_class, "mark_as_revoked", _announce)
    _wrap(backend_class, "chord_error_from_stack", _fail_chord)


@functools.cache
def _watch_requests(request_class: Any) -> None:
    _wrap(request_class, "on_failure", _on_failure)
    _wrap(request_class, "on_timeout", _on_timeout)


def _attempt_in(context: Any) -> Attempt | None:
    """`context` is what a task knows as its `request`."""
    return attempt_of((getattr(context, "properties", None) or {}).get("delivery_tag"))


def _late_attempt(task: Any) -> Attempt | None:
    return _attempt_in(task.request) if task.acks_late else None


def _blame(attempt: Attempt, exception: BaseException | None) -> bool:
    """The exception has reached Celery. Returns whether a send caused it, which the attempt then knows."""
    for cause in chain_of(exception):
        if (error := failed_send(cause)) is not None:
            attempt.note_failed_send(error)
            return True
        if isinstance(cause, sys.modules["celery.exceptions"].SoftTimeLimitExceeded):
            attempt.note_time_limit()
    return attempt.will_repeat()


def _on_worker_init(**_: object) -> None:
    reports.open()


def _on_prerun(task: Any, **_: object) -> None:
    if not task.request.is_eager:
        attempt = _late_attempt(task)
        begin_task(attempt)
        if attempt is not None and task.request.chord:
            keep_callbacks(task.backend.__class__)


def _on_postrun(task: Any, retval: object, **_: object) -> None:
    if task.request.is_eager:
        return
    attempt = _late_attempt(task)
    end_task(attempt)
    # `Task.retry` rejects the task if it cannot send the retry.
    if attempt is not None and isinstance(retval, sys.modules["celery.exceptions"].Reject):
        if isinstance(retval.reason, BaseException) and not retval.requeue:
            _blame(attempt, retval.reason)


def _sender_for(backend: Any, context: Any) -> Sender | None:
    """Celery reports an error outside a task's body only after the signal `task_postrun`."""
    current = sender.get()
    if current is not None or getattr(context, "is_eager", False):
        return current
    if getattr(context, "called_directly", True):  # It is not the context of a run.
        return Sender(_attempt_in(context), is_worker=True) if "celery.worker.state" in sys.modules else None
    task = backend.app.tasks.get(getattr(context, "task", None))
    return Sender(_attempt_in(context) if task is not None and task.acks_late else None)


def _mark_as_failure(original: Callable[..., object], backend: Any, *arguments: object,
                     **keywords: object) -> object:
    context = keywords.get("request")
    current = _sender_for(backend, context)
    if current is not None and current.attempt is not None and not getattr(context, "is_eager", False):
        _blame(current.attempt, sys.exc_info()[1])
    return _announce(original, backend, *arguments, **keywords)


def _announce(original: Callable[..., object], backend: Any, *arguments: object,
              **keywords: object) -> object:
    """Stores a task's state and sends its errbacks, unless the task will run again."""
    context: Any = keywords.get("request")
    current = _sender_for(backend, context)
    attempt = None if current is None else current.attempt
    if attempt is not None and attempt is _attempt_in(context) and attempt.will_repeat():
        forget_success(backend, context.id)
        return None
    handled = sys.exc_info()[1]
    token = sender.set(current)
    try:
        return original(backend, *arguments, **keywords)
    except Exception as error:
        # In the threads and gevent pools, Celery would never settle the task after this exception.
        if attempt is None or error is handled or not _blame(attempt, error):
            raise
        warn("the end of a task was not announced: %s", error)
        return None
    finally:
        sender.reset(token)


def _fail_chord(original: Callable[..., object], *arguments: object, **keywords: object) -> object:
    """Celery turns a failed send of the callback into a failure of the chord, and lets the task succeed."""
    current = sender.get()
    exception = sys.exc_info()[1]
    if current is not None and current.attempt is not None and exception is not None:
        if _blame(current.attempt, exception) and current.attempt.will_repeat():
            raise exception
    return original(*arguments, **keywords)


def _unsettled_attempt(request: Any) -> Attempt | None:
    if request.acknowledged or not request.task.acks_late:
        return None
    return attempt_of(request.message.delivery_tag)


def _on_failure(original: Callable[..., object], request: Any, exc_info: Any, *arguments: object,
                **keywords: object) -> object:
    exceptions = sys.modules["celery.exceptions"]
    exception = getattr(exc_info.exception, "exc", exc_info.exception)  # billiard 4 wraps it.
    attempt = _unsettled_attempt(request)
    # A task can also raise these exceptions itself, as from the result of another task.
    is_from_pool = not keywords.get("return_ok")
    if attempt is not None and is_from_pool:
        if isinstance(exception, exceptions.WorkerLostError):
            attempt.loss = _describe(exception)
        elif isinstance(exception, exceptions.TimeLimitExceeded):
            attempt.note_time_limit()
    if attempt is not None and isinstance(exception, (exceptions.WorkerLostError,
                                                      exceptions.TimeLimitExceeded)):
        _count_requeue(attempt, request, exception)
    return original(request, exc_info, *arguments, **keywords)


def _on_timeout(original: Callable[..., object], request: Any, soft: bool, timeout: float) -> object:
    if soft or (attempt := _unsettled_attempt(request)) is None:
        return original(request, soft, timeout)
    attempt.note_time_limit()
    _count_requeue(attempt, request, sys.modules["celery.exceptions"].TimeLimitExceeded(timeout))
    result = original(request, soft, timeout)
    # Without `task_acks_on_failure_or_timeout`, the gevent pool of Celery 5.2 would keep the task for ever.
    if attempt.will_repeat():
        request.reject(requeue=True)
    return result


def _count_requeue(attempt: Attempt, request: Any, exception: BaseException) -> None:
    """A task loses no attempt if it has not started, or if the worker is shutting down."""
    state = sys.modules["celery.worker.state"]
    is_running = all(each is None or each is False for each in (state.should_stop, state.should_terminate))
    if is_running and request.time_start is not None:
        attempt.failure = _describe(exception)
