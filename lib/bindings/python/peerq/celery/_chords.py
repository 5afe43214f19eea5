"""Lets the repeat of a chord's last task send the callback that its first run could not.

A backend that counts the parts of a chord, such as Redis, deletes the count and the results even if that send
fails. So the callback's argument is kept in the backend until the callback is stored.
"""

from __future__ import annotations

import functools
import importlib
from typing import Any

from ._attempts import forget_success
from ._patience import sender

_UNSENT = "UNSENT"


@functools.cache
def keep_callbacks(backend_class: Any) -> None:
    original = backend_class.on_chord_part_return
    if original is importlib.import_module("celery.backends.base").Backend.on_chord_part_return:
        return  # The task `celery.chord_unlock` sends the callback, and can simply be repeated.

    @functools.wraps(original)
    def on_chord_part_return(backend: Any, request: Any, *arguments: object, **keywords: object) -> object:
        current = sender.get()
        is_late = current is not None and current.attempt is not None and not current.is_worker
        if not is_late or request.called_directly or request.is_eager:
            return original(backend, request, *arguments, **keywords)
        chord = request.chord
        callback = backend.app.signature(chord)
        kept = backend.get_task_meta(_kept_id(request), cache=False)
        if kept["status"] == _UNSENT:
            return _send(backend, request, callback, kept["result"])

        def delay(results: object) -> object:
            backend.store_result(_kept_id(request), results, _UNSENT)
            return _send(backend, request, callback, results)

        callback.update({name: value for name, value in chord.items() if name not in callback})
        callback.delay = delay
        request.chord = callback
        try:
            return original(backend, request, *arguments, **keywords)
        finally:
            request.chord = chord
            del callback.delay

    backend_class.on_chord_part_return = on_chord_part_return


def _kept_id(request: Any) -> str:
    return f"{request.id}.callback"


def _send(backend: Any, request: Any, callback: Any, results: object) -> object:
    try:
        sent = type(callback).delay(callback, results)
    except BaseException:  # Celery announces no failure if the process is exiting.
        forget_success(backend, request.id)
        raise
    backend.forget(_kept_id(request))
    return sent
