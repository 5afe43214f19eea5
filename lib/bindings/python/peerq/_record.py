"""Reads the records of the C library, whose fields include/peerq.h lists."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta, timezone

from ._call import interruptibly, item_error
from ._native import Handle, create, decode, library, record_items
from ._typing import TYPE_CHECKING, T

if TYPE_CHECKING:
    import typing

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
# For each annotation: the suffix of the record's field, and how to read its value.
_READERS: dict[str, tuple[str, Callable[[bytes], object]]] = {
    "bool": ("", lambda value: value == b"1"),
    "bytes": ("", bytes),
    "datetime": ("_ms", lambda value: _EPOCH + timedelta(milliseconds=int(value))),
    "int": ("", int),
    "str": ("", decode),
    "timedelta": ("_ms", lambda value: timedelta(milliseconds=int(value))),
}


class Record:
    """A record, and the handle that owns it."""

    def __init__(self, pointer: Handle | int, owner: object) -> None:
        self._pointer = pointer
        self._owner = owner
        self.fields = dict(record_items(pointer))

    def items(self, name: str) -> list[Record]:
        """Returns one of the record's lists."""
        found: list[Record] = []
        while pointer := library.peerq_record_item(self._pointer, name.encode(), len(found)):
            found.append(Record(pointer, self._owner))
        return found

    def attributes(self) -> dict[str, bytes]:
        return {name.removeprefix("attribute."): value for name, value in self.fields.items()
                if name.startswith("attribute.")}

    def read(self, name: str, annotation: str) -> typing.Any:
        """An optional field is None if it is absent or empty."""
        suffix, convert = _READERS[annotation.removesuffix(" | None")]
        if annotation.endswith(" | None") and not self.fields.get(name + suffix):
            return None
        return convert(self.fields[name + suffix])

    def build(self, kind: type[T], prefix: str = "", /, **given: object) -> T:
        """Makes a dataclass. Each field that is not `given` is read by its name and annotation."""
        for name, annotation in kind.__annotations__.items():
            if name not in given:
                given[name] = self.read(prefix + name, annotation)
        return kind(**given)


def fetch_record(function: Callable[..., int], *arguments: object) -> Record:
    """Calls a blocking function whose last parameters are a new record and the error."""
    handle = interruptibly(create, function, library.peerq_record_free, *arguments)
    return Record(handle, handle)


def only_record(results: Handle) -> Record:
    """Returns the record of a call that has one result, or raises its error."""
    if error := item_error(results, 0):
        raise error._copy()
    return Record(library.peerq_results_record(results, 0), results)
