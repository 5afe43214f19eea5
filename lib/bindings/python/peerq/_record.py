"""Reads the records of the C library, whose fields include/peerq.h lists."""

from __future__ import annotations

import functools
from collections.abc import Callable
from datetime import datetime, timedelta, timezone

from ._call import interruptibly, item_error
from ._native import Handle, create, decode, library, record_items
from ._packed import packed_field, packed_items, unpack
from ._typing import Any, T

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
_MILLISECOND = timedelta(milliseconds=1)
# For each annotation: the suffix of the record's field, and how to read its value.
_READERS: dict[str, tuple[str, Callable[[bytes], object]]] = {
    "bool": ("", b"1".__eq__),
    "bytes": ("", bytes),
    "datetime": ("_ms", lambda value: _EPOCH + _MILLISECOND * int(value)),
    "int": ("", int),
    "str": ("", decode),
    "timedelta": ("_ms", lambda value: _MILLISECOND * int(value)),
}


def _reader(name: str, annotation: str) -> tuple[str, Callable[[bytes], object], bool]:
    """Returns the record's field, how to read its value, and whether it is optional."""
    suffix, convert = _READERS[annotation.removesuffix(" | None")]
    return name + suffix, convert, annotation.endswith(" | None")


@functools.cache
def _readers(kind: type, prefix: str, *given: str) -> list[tuple[str, str, Callable[[bytes], object], bool]]:
    return [(name, *_reader(prefix + name, annotation)) for name, annotation in kind.__annotations__.items()
            if name not in given]


class Record:
    """A record, and the handle that owns it."""

    def __init__(self, pointer: Handle | int, owner: object) -> None:
        self.pointer = pointer
        self._owner = owner
        self.fields = dict(record_items(pointer))

    def items(self, name: str) -> list[Record]:
        """Returns one of the record's lists."""
        found: list[Record] = []
        while pointer := library.peerq_record_item(self.pointer, name.encode(), len(found)):
            found.append(Record(pointer, self._owner))
        return found

    def attributes(self) -> dict[str, bytes]:
        return {name.removeprefix("attribute."): value for name, value in self.fields.items()
                if name.startswith("attribute.")}

    def read(self, name: str, annotation: str) -> Any:
        """An optional field is None if it is absent or empty."""
        field, convert, is_optional = _reader(name, annotation)
        return None if is_optional and not self.fields.get(field) else convert(self.fields[field])

    def build(self, kind: type[T], prefix: str = "", /, **given: object) -> T:
        """Makes a dataclass. Each field that is not `given` is read by its name and annotation."""
        fields = self.fields
        key: type = kind  # mypy does not know that a type[T] can be hashed.
        for name, field, convert, is_optional in _readers(key, prefix, *given):
            given[name] = None if is_optional and not fields.get(field) else convert(fields[field])
        made = object.__new__(kind)  # The `__init__` of a frozen dataclass takes as long as all of the above.
        vars(made).update(given)
        return made


class PackedRecord(Record):
    """A record that was given in the packed form."""

    def __init__(self, packed: bytes) -> None:
        self._packed = packed
        self.fields = unpack(packed)

    def items(self, name: str) -> list[Record]:
        return [PackedRecord(item) for item in packed_items(self._packed, name.encode())]


def packed_reader(name: str, annotation: str) -> Callable[[bytes], object]:
    """Returns a function that reads one field of a packed message, as `Record.read` does."""
    field, convert, is_optional = _reader(name, annotation)
    key = field.encode()

    def read(packed: bytes) -> object:
        value = packed_field(packed, key)
        return None if is_optional and not value else convert(value)

    return read


def fetch_record(function: Callable[..., int], *arguments: object) -> Record:
    """Calls a blocking function whose last parameters are a new record and the error."""
    handle = interruptibly(create, function, library.peerq_record_free, *arguments)
    return Record(handle, handle)


def only_record(results: Handle) -> Record:
    """Returns the record of a call that has one result, or raises its error."""
    if error := item_error(results, 0):
        raise error._copy()
    return Record(library.peerq_results_record(results, 0), results)
