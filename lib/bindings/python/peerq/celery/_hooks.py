"""Tells each attempt what Celery does with its task.

Signals mark the run of a task. Celery sends none for a hard time limit or for a requeue after a lost child,
none before it announces a failure, and none for an error that it only logs. So those public methods of
`Request`, `Backend`, the pool and the loggers are wrapped.
"""

from __future__ import annotations

import functools
import importlib
import inspect
import sys
from collections.abc import Callable
from typing import Any

from .._errors import NotSupported, chain_of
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
    signals.task_retry.connect(_on_retry)
    for module in ("celery.app.trace", "celery.utils.dispatch.signal"):
        _wrap(importlib.import_module(module).logger, "exception", _on_logged_error)
    backend_class = importlib.import_module("celery.backends.base").Backend
    _wrap(backend_class, "mark_as_failure", _mark_as_failure)
    _wrap(backend_class, "mark_as_retry", _announce)
    _wrap(backend_class, "mark_as_revoked", _announce)
    _wrap(backend_class, "chord_error_from_stack", _fail_chord)


@functools.cache
def _watch_requests(request_class: Any) -> None:
    _wrap(request_class, "on_failure", _on_failure)
    _wrap(request_class, "on_timeout", _on_timeout)
    _wrap(request_class, "acknowledge", _acknowledge)
    pool_class = importlib.import_module("celery.concurrency.base").BasePool
    _wrap(pool_class, "start", _start_pool)
    _wrap(pool_class, "apply_async", _run_in_pool)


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


def _start_pool(original: Callable[..., object], pool: Any) -> object:
    """A spawned child has neither these hooks nor the pipe for its reports."""
    prefork = sys.modules.get("celery.concurrency.prefork")
    if prefork is not None and isinstance(pool, prefork.TaskPool) and pool.app is not None:
        is_forking = pool.forking_enable and sys.modules["billiard"].get_start_method() == "fork"
        if not is_forking and _has_late_acks_on_peerq(pool.app):
            raise NotSupported("with late acks, the prefork pool must fork its children, or a refused send "
                               "would break a chain; use the start method 'fork' (worker_pool_start_method), "
                               "or another pool, such as --pool=threads")
    return original(pool)


def _has_late_acks_on_peerq(app: Any) -> bool:
    with app.connection_for_read() as connection:
        is_peerq = connection.transport.driver_type == "peerq"
    return is_peerq and any(task.acks_late for task in app.tasks.values())


def _run_in_pool(original: Callable[..., object], pool: Any, *arguments: object, **keywords: Any) -> object:
    """If a task exits, a pool without children passes the loss to the callback for results, which fails."""
    def on_end(result: object) -> object:
        is_lost = isinstance(result, sys.modules["billiard.einfo"].ExceptionInfo)
        return request.on_failure(result) if is_lost else request.on_success(result)

    request: Any = getattr(keywords.get("callback"), "__self__", None)
    if isinstance(request, sys.modules["celery.worker.request"].Request) and _unsettled_attempt(request):
        keywords["callback"] = on_end
    return original(pool, *arguments, **keywords)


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


def _on_logged_error(original: Callable[..., object], *arguments: object, **keywords: object) -> object:
    """Celery only logs the error of a signal's receiver, and since 5.7 of `on_success` or `after_return`."""
    task = sys.modules["celery._state"].get_current_worker_task()
    if task is not None and not task.request.is_eager and (attempt := _late_attempt(task)) is not None:
        _blame(attempt, sys.exc_info()[1])
    keywords.setdefault("stacklevel", 3)  # The record names Celery's line.
    return original(*arguments, **keywords)


def _on_retry(request: Any, **_: object) -> None:
    """With `task_retry_on_worker_lost`, a stored retry takes the place of a lost task."""
    if (attempt := _attempt_in(request)) is not None:
        attempt.loss = None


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
    if (attempt := _unsettled_attempt(request)) is None:
        return original(request, exc_info, *arguments, **keywords)
    exceptions = sys.modules["celery.exceptions"]
    exception = getattr(exc_info.exception, "exc", exc_info.exception)  # billiard 4 wraps it.
    # billiard 4.3 reports SystemExit and its like, where older versions report the loss of the child.
    is_lost = isinstance(exception, exceptions.WorkerLostError) or not isinstance(exception, Exception)
    is_timeout = isinstance(exception, exceptions.TimeLimitExceeded)
    # A task can also raise these exceptions itself, as from the result of another task.
    is_from_pool = not keywords.get("return_ok")
    if is_from_pool and is_lost:
        attempt.loss = _describe(exception)
    elif is_from_pool and is_timeout:
        attempt.note_time_limit()
    if is_lost or is_timeout:
        _count_requeue(attempt, request, exception)
    # Celery acknowledges a lost task before it sends the errbacks, or announces the retry.
    attempt.begin_background_send()
    try:
        return original(request, exc_info, *arguments, **keywords)
    finally:
        attempt.end_background_send()


def _acknowledge(original: Callable[..., object], request: Any) -> object:
    """If Celery has only logged a failed send, it counts the task as a success and would skip its repeat."""
    if request.app.conf.worker_deduplicate_successful_tasks:
        if (attempt := _unsettled_attempt(request)) is not None and attempt.will_repeat():
            sys.modules["celery.worker.state"].successful_requests.discard(request.id)
            forget_success(request.task.backend, request.id)
    return original(request)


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
