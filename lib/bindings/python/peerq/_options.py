"""Converts Python values to the bytes and the named text options that the C library takes."""

from __future__ import annotations

import numbers
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from ctypes import byref, c_int64
from datetime import datetime, timedelta

from ._errors import Error, InvalidArgument
from ._native import Handle, c_text, create, decode, invoke, library, record_items
from ._typing import TYPE_CHECKING, T


class Named:
    """A base of Queue and Topic, which stand for their names in options."""

    name: str
    _kind: str


Body = bytes | bytearray | memoryview | str
"""Bytes, or text that is sent as UTF-8."""
Duration = timedelta | float | str
"""A timedelta, a number of seconds, or text with a unit, such as "30s" or "1h30m"."""
Path = str | os.PathLike[str]
# Options as the C library takes them.
Entries = list[tuple[str, bytes]]
_PlainOption = Body | Duration | Path | datetime | Sequence[str] | Sequence[int] | Mapping[str, Body] | None
if TYPE_CHECKING:
    import uuid

    Option = _PlainOption | uuid.UUID | Named
else:
    Option = _PlainOption

# At the exit, CPython 3.13 may collect the module _datetime before it runs finalizers, and then crashes if
# a finalizer makes a timedelta (gh-132413). A reference that is never released keeps the module alive.
if sys.implementation.name == "cpython":
    from ctypes import py_object, pythonapi

    pythonapi.Py_IncRef(py_object(sys.modules.get("_datetime")))

# The limit of a batch. The other lists that have a limit have a lower one, which the library checks.
BATCH_MAX = 1_000
# The values that each queue option takes, such as b"TIME|none".
QUEUE_OPTION_FORMS = dict(record_items(create(library.peerq_queue_option_forms, library.peerq_record_free)))
# The options for which a number means seconds. Calls share some names with queues, such as `delay`.
DURATIONS = frozenset(("call_timeout", "connect_timeout", "election_timeout", "forming_timeout", "timeout",
                       "valid_for", "wait", "batch_wait",
                       *(name for name, form in QUEUE_OPTION_FORMS.items() if b"TIME" in form)))
# The options that take a mapping, and the prefix of its keys.
_MAPPINGS = {"attributes": "attribute.", "tags": "tag."}
_IDS = ("correlation_id", "deduplication_id", "group_id", "unique_key")
_QUEUE_NAMES = ("reply_to", "source", "target",
                *(name for name, form in QUEUE_OPTION_FORMS.items() if b"NAME" in form))
_NAMING_OPTIONS = {"queue": _QUEUE_NAMES, "topic": ("beside",)}
# The options that take a list as one value, with commas.
_JOINED = tuple(name for name, form in QUEUE_OPTION_FORMS.items() if form.endswith(b",..."))


def to_bytes(value: object, what: str) -> bytes:
    if isinstance(value, bytes):
        return value
    if isinstance(value, str):
        try:
            return value.encode(errors="surrogateescape")
        except UnicodeEncodeError as error:
            error.reason += f" in {what}"
            raise
    if isinstance(value, (bytearray, memoryview)):
        return bytes(value)
    advice = "; encode it, as send_json does with json.dumps" if isinstance(value, (dict, list)) else ""
    raise TypeError(f"{what} must be bytes or a str, not {type(value).__name__}{advice}")


def iterate(values: Iterable[T], what: str) -> Iterator[T]:
    try:
        return iter(values)
    except TypeError as error:
        raise TypeError(f"{what} must be a list or another iterable: {error}") from None


def iterate_limited(values: Iterable[T], what: str, error: type[Error] = InvalidArgument) -> Iterator[T]:
    """Raises at the first item that no batch can hold, because `values` may be endless."""
    for count, value in enumerate(iterate(values, what)):
        if count == BATCH_MAX:
            raise error(f"{what} has more than {BATCH_MAX:,} items, which is too many for one call")
        yield value


def check_count(value: object, name: str) -> None:
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} must be an int, not {type(value).__name__}")
    if value < 1:
        raise InvalidArgument(f"{name} must be at least 1, but is {value}")


def is_uuid(value: object) -> bool:
    """Imports nothing: a program that has a UUID has imported its module."""
    return isinstance(value, getattr(sys.modules.get("uuid"), "UUID", ()))


def id_bytes(value: object, name: str) -> bytes:
    """A UUID is the same id as its usual text."""
    return _plain_value(str(value) if is_uuid(value) else value, name)


def _milliseconds(seconds: float, name: str) -> int:
    """Rounds up, so that nothing happens early and a short time does not become zero."""
    if not 0 <= seconds * 1_000_000 < float("inf"):
        raise InvalidArgument(f"{name} must be finite and not negative, but is {seconds} seconds")
    return (round(seconds * 1_000_000) + 999) // 1_000


def duration_text(value: object, name: str) -> str:
    if isinstance(value, str):
        return value
    if isinstance(value, timedelta):
        value = value.total_seconds()
    if isinstance(value, bool) or not isinstance(value, numbers.Real):
        raise TypeError(f"{name} must be a timedelta, a number of seconds or text such as '30s', "
                        f"not {type(value).__name__}")
    return f"{_milliseconds(float(value), name)}ms"


def duration_seconds(value: object, name: str) -> float:
    milliseconds = c_int64()
    text = c_text(duration_text(value, name), name)
    try:
        invoke(library.peerq_parse_duration, text, byref(milliseconds))
    except InvalidArgument as error:
        raise InvalidArgument(f"{name}: {error}") from None
    return milliseconds.value / 1_000


def _plain_value(value: object, name: str) -> bytes:
    if isinstance(value, bool):
        return b"true" if value else b"false"
    if isinstance(value, (str, bytes, bytearray, memoryview)):
        return to_bytes(value, name)
    if isinstance(value, numbers.Real):
        return str(getattr(value, "_value_", value)).encode()  # The member of an enum has a `_value_`.
    if isinstance(value, os.PathLike):
        return os.fsencode(value)
    raise TypeError(f"the option {name} cannot be a {type(value).__name__}")


def _entries(name: str, value: object) -> Iterator[tuple[str, bytes]]:
    """Yields the names and values that the C library takes for one keyword argument."""
    if name in DURATIONS:
        yield name, duration_text(value, name).encode()
    elif name == "deliver_at" and not isinstance(value, str):
        if not isinstance(value, (datetime, int, float)):
            raise TypeError(f"deliver_at must be a datetime or a Unix time, not {type(value).__name__}")
        seconds = value.timestamp() if isinstance(value, datetime) else value
        yield "deliver_at_ms", b"%d" % _milliseconds(max(seconds, 0), name)
    elif name in _IDS:
        yield name, id_bytes(value, name)
    elif isinstance(value, Named) and name in _NAMING_OPTIONS[value._kind]:
        yield name, to_bytes(value.name, name)
    elif name == "subjects" and isinstance(value, Iterable) and not isinstance(value, (str, bytes, Mapping)):
        yield from ((name, to_bytes(prefix, "each of subjects")) for prefix in iterate_limited(value, name))
    elif name in ("subject", "subjects"):
        yield name, to_bytes(value, name)
    elif name == "causes" and isinstance(value, Iterable) and not isinstance(value, (str, bytes)):
        yield name, b",".join(to_bytes(cause, "each of causes") for cause in iterate_limited(value, name))
    elif name in _MAPPINGS:
        if not isinstance(value, Mapping):
            raise TypeError(f"{name} must be a mapping, not {type(value).__name__}")
        for key, each in value.items():
            text = decode(to_bytes(key, name)) if isinstance(key, (str, bytes)) else f"{key}"
            yield _MAPPINGS[name] + text, to_bytes(each, f"{name}[{key!r}]")
    elif (name in ("peers", "window") or name in _JOINED) and isinstance(value, (list, tuple, set)):
        items = [_plain_value(item, name) for item in value]
        if name == "window" and not items:
            items = [b"none"]
        yield from [(name, b",".join(items))] if name in _JOINED else ((name, item) for item in items)
    else:
        yield name, _plain_value(value, name)


def entries_of(options: Mapping[str, object]) -> Entries:
    """Options whose value is None are left out."""
    return [entry for name, value in options.items() if value is not None for entry in _entries(name, value)]


def make_options(options: Mapping[str, object]) -> Handle | None:
    """The call that takes the result checks names and values."""
    return options_from(entries_of(options))


def options_from(entries: Entries) -> Handle | None:
    if not entries:
        return None
    handle = create(library.peerq_options_new, library.peerq_options_free)
    for name, value in entries:
        invoke(library.peerq_options_set_bytes, handle, c_text(name, "the name"), value, len(value))
    return handle
