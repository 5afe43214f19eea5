"""Reads a body as text."""

from __future__ import annotations

from collections.abc import Callable

from ._native import decode
from ._warnings import warn

_REMEMBERED_MAX = 1_000
_warned: set[str] = set()


def text_of(data: bytes, field: str, describe: Callable[[], str]) -> str:
    """Escapes the bytes that are not UTF-8, and warns of them once for each text that `describe` returns."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        owner = describe()
    if owner not in _warned:
        if len(_warned) >= _REMEMBERED_MAX:
            _warned.clear()
        _warned.add(owner)
        warn("the %s of %s is not UTF-8, so its `text` has surrogate escapes; `%s.decode()` raises an error "
             "instead, and also takes another encoding", field, owner, field)
    return decode(data)
