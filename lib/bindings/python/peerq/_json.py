"""JSON bodies."""

from __future__ import annotations

import functools
from datetime import date, time

from ._errors import InvalidArgument
from ._options import is_uuid
from ._typing import Any


@functools.cache
def _json() -> Any:
    """The module is slow to import. It is kept for finalizers, which cannot import at the exit."""
    import json

    return json


def decode_json(body: bytes) -> Any:
    return _json().loads(body)


def _as_text(value: object) -> str:
    if isinstance(value, (date, time)):
        return value.isoformat()
    if is_uuid(value):
        return str(value)
    raise TypeError(f"it contains an object of type {type(value).__name__}")


def encode_json(value: object) -> bytes:
    """Refuses NaN and infinity, which the parsers of other languages would reject."""
    try:
        text: str = _json().dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"),
                                  default=_as_text)
    except TypeError as error:
        raise TypeError(f"the value cannot be sent as JSON: {error}") from None
    except (ValueError, RecursionError) as error:
        raise InvalidArgument(f"the value cannot be sent as JSON: {error}") from None
    # A lone surrogate has no UTF-8 form. Python's escape for it is also JSON's.
    return text.encode(errors="backslashreplace")
