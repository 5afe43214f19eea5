"""Reads the results of a batch with one call into C, because a call costs more than a message."""

from __future__ import annotations

from ctypes import POINTER, c_char, c_char_p, c_int, c_size_t, c_void_p

from ._errors import Error, check_batch
from ._native import Handle, NotCopyable, error_from, invoke, library
from ._typing import Any, T

# A slice of it is `bytes`, which type checkers do not know.
BytePointer: Any = POINTER(c_char)


class Outcomes:
    """The outcome of each item. It is valid as long as `results`."""

    def __init__(self, results: Handle) -> None:
        count = library.peerq_results_count(results)
        errors = (c_void_p * count)()
        self.ids = (c_char_p * count)()
        self.deduplicated = (c_int * count)()
        self.queues = (c_size_t * count)()
        library.peerq_results_read(results, count, errors, self.ids, self.deduplicated, self.queues)
        self.errors: list[Error | None] = [error_from(error) if error else None for error in errors[:]]

    def checked(self, values: list[T]) -> list[T]:
        """Returns the values of the items, or raises BatchError if one has failed."""
        if any(self.errors):
            check_batch([error or value for error, value in zip(self.errors, values)])
        return values


def take_handle(results: Handle, index: int) -> Handle:
    handle = Handle(library.peerq_message_free)
    handle._as_parameter_.value = library.peerq_results_take_message(results, index)
    return handle


class _Values:
    """The arrays in which a C function stores the address and the size of a value for each message."""

    def __init__(self, count: int) -> None:
        self.pointers = (BytePointer * count)()
        self.sizes = (c_size_t * count)()

    def copy(self) -> list[bytes]:
        return [pointer[:size] if size else b"" for pointer, size in zip(self.pointers, self.sizes[:])]


def read_packed_page(page: Handle | int, most: int) -> tuple[list[bytes], list[bytes]]:
    """Returns the packed fields and the bodies of a listing's page, which has at most `most` messages."""
    packed: Any = (c_char_p * most)()
    count = library.peerq_record_item_field(page, b"messages", b"packed", most, packed, None)
    bodies = _Values(count)
    library.peerq_record_item_field(page, b"messages", b"body", count, bodies.pointers, bodies.sizes)
    return packed[:count], bodies.copy()


class LoopHandle(Handle):
    """The native consumer of one loop."""

    # Its last ack was left to the window, so its next message has probably arrived.
    is_window_open = False
    service: Handle
    # An empty native transaction for the sends of its next job.
    transaction: Handle | None = None


class ReceivedMessages(NotCopyable):
    """The native messages of one receive, which are freed together with this object."""

    def __init__(self, results: Handle, count: int) -> None:
        self.results = results
        # Null until `borrow`.
        self.addresses = (c_void_p * count)()
        self._fields: dict[bytes, list[bytes]] = {}

    def borrow(self) -> list[bytes]:
        """Makes the program responsible for settling the messages, and returns their bodies."""
        count = len(self.addresses)
        bodies = _Values(count)
        invoke(library.peerq_results_borrow_messages, self.results, count, self.addresses, bodies.pointers,
               bodies.sizes)
        return bodies.copy()

    def field(self, name: bytes) -> list[bytes]:
        """Returns the field of every message, because a program that reads it of one usually reads all."""
        if name not in self._fields:
            count = len(self.addresses)
            values = _Values(count)
            library.peerq_results_message_field(self.results, name, count, values.pointers, values.sizes)
            self._fields[name] = values.copy()
        return self._fields[name]


class BorrowedMessage(NotCopyable):
    """Takes the place of a Handle for one of the ReceivedMessages."""

    __slots__ = ("_owner", "_index")

    def __init__(self, owner: ReceivedMessages, index: int) -> None:
        self._owner = owner
        self._index = index

    @property
    def address(self) -> int | None:
        """None if a finalizer uses it after the results have been freed, as it can in a reference cycle."""
        owner = self._owner
        address: int | None = owner.addresses[self._index] if owner.results._as_parameter_ else None
        return address

    @property
    def _as_parameter_(self) -> c_void_p:
        return c_void_p(self.address)

    def copy(self) -> Handle:
        """Returns a handle that does not depend on the batch. It is null after a fork, or without memory."""
        return take_handle(self._owner.results, self._index)

    def field(self, name: bytes) -> bytes:
        return self._owner.field(name)[self._index]
