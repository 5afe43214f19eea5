"""Keeps passwords out of what Celery reports about the broker, as to `celery inspect` and Flower."""

from __future__ import annotations

import functools
import sys
from collections.abc import Mapping
from typing import Any

from .._passwords import hide_password

_MASK = "********"


def _censored(name: object, value: object) -> object:
    if isinstance(value, Mapping):
        return {key: _censored(key, each) for key, each in value.items()}
    if isinstance(value, (list, tuple)):
        return [_censored(name, each) for each in value]
    if value and "password" in str(name).lower():
        return _MASK
    if isinstance(value, str):
        return ";".join(hide_password(url, _MASK) for url in value.split(";"))
    return value


@functools.cache
def _censor_statistics(step_class: Any) -> None:
    """Celery removes only the field `password`, but kombu leaves this transport's login in the URLs."""
    original = step_class.info

    @functools.wraps(original)
    def info(step: object, consumer: Any) -> object:
        return _censored("", original(step, consumer))

    step_class.info = info


@functools.cache
def _censor_settings(module: Any) -> None:
    """Celery hides the password of `broker_url`, but not of `broker_read_url` and `broker_write_url`."""
    original = module.filter_hidden_settings

    @functools.wraps(original)
    def filter_hidden_settings(settings: object) -> object:
        return {name: _censored(name, value) if "broker" in str(name).lower() else value
                for name, value in original(settings).items()}

    module.filter_hidden_settings = filter_hidden_settings


def hide_passwords_in_reports() -> None:
    """It affects only the modules of Celery that this process has imported."""
    if step_class := getattr(sys.modules.get("celery.worker.consumer.connection"), "Connection", None):
        _censor_statistics(step_class)
    if hasattr(module := sys.modules.get("celery.app.utils"), "filter_hidden_settings"):
        _censor_settings(module)
