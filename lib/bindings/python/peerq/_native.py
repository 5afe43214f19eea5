"""Loads the C library (peerq.h), and owns its handles."""

from __future__ import annotations

import ctypes
import functools
import operator
import os
from collections.abc import Callable, Iterator
from ctypes import byref, c_char_p, c_int, c_int64, c_size_t, c_void_p

from ._errors import Error, InvalidArgument, make_error, retryable_codes
from ._typing import Any, NoReturn

SONAME = "libpeerq_c.so.1"
ID_SIZE = 33
_HAPPENED_NO = 0

# The result and the parameters of each function: v nothing, i int, l int64_t, z size_t, s text, p a pointer.
_TYPES: dict[str, Any] = {
    "v": None, "i": c_int, "l": c_int64, "z": c_size_t, "s": c_char_p, "p": c_void_p,
}
PROTOTYPES = {
    "version": "s:", "code_name": "s:i", "is_retryable": "i:i", "default_grace_ms": "l:",
    "error_code": "i:p", "error_text": "s:p", "error_happened": "i:p", "error_free": "v:p",
    "options_new": "i:pp", "options_set_bytes": "i:pspzp", "options_free": "v:p", "parse_duration": "i:spp",
    "record_count": "z:p", "record_read": "v:pzppp", "record_get": "p:psp", "record_free": "v:p",
    "open": "i:sppp", "open_peer": "i:sppp", "connect": "i:sppp", "create_key": "i:sp", "close": "i:pp",
    "create_cluster_credentials": "i:sspp", "renew_cluster_credentials": "i:sspp",
    "close_within": "i:pip", "service_free": "v:p",
    "declare_queue": "i:psppp", "open_queue": "i:pspp", "delete_queue": "i:pspp", "list_queues": "i:pppp",
    "queue_options": "i:ppp", "queue_statistics": "i:ppp", "queue_purge": "i:ppp", "queue_pause": "i:pp",
    "queue_resume": "i:pp", "queue_free": "v:p", "settle_receipt": "i:psipp", "queue_option_forms": "i:pp",
    "message_body": "p:pp", "message_fields": "p:p", "message_id": "s:p", "message_packed_fields": "s:p",
    "message_packed_attributes": "s:p", "record_item_field": "z:psszpp",
    "message_receive_count": "l:p", "message_lease_left_ms": "l:p", "message_free": "v:p",
    "results_count": "z:p", "results_error": "p:pz", "results_id": "s:pz", "results_deduplicated": "i:pz",
    "results_take_message": "p:pz", "results_free": "v:p",
    "results_read": "v:pzpppp", "results_borrow_messages": "i:pzpppp", "results_message_field": "v:pszpp",
    "transaction_new": "i:ppp", "transaction_ack": "i:ppp", "transaction_send": "i:pppzpp",
    "transaction_ack_receipt": "i:ppspp", "transaction_free": "v:p",
    "send_start": "i:ppppzppp", "receive_start": "i:pppp", "settle_start": "i:pzippp",
    "transaction_start": "i:pppp",
    "send_quick": "i:ppzpppipp", "receive_quick": "i:pppppipp", "settle_quick": "i:pipipp",
    "consumer_new": "i:pppp", "consumer_next": "i:ppppipp", "consumer_ack": "i:ppipp", "consumer_free": "v:p",
    "consumer_try_ack_later": "i:pp", "consumer_flush": "i:pipp", "consumer_ack_and": "i:pppp",
    "consumer_next_batch": "i:ppipp", "consumer_fail_batch": "i:pppp",
    "call_fd": "i:p", "call_finish": "i:ppp", "call_cancel": "v:p", "call_stop": "v:p", "call_free": "v:p",
    "record_item": "p:psz", "results_record": "p:pz", "transaction_done": "i:pppp",
    "send_many_start": "i:ppppzppp", "receive_from_start": "i:ppzppp", "request_start": "i:ppzppp",
    "send_request_start": "i:ppzppp", "outcome_start": "i:psppp", "reply": "i:ppzppp", "queue_list": "i:pppp",
    "queue_peek": "i:pppp", "queue_get": "i:psppp", "queue_explain": "i:psppp", "queue_kick": "i:ppzppp",
    "queue_retry_now": "i:ppzppp", "queue_retry_all_now": "i:pppp",
    "queue_kick_all": "i:pppp", "queue_cancel": "i:psppp", "queue_retry_dead_letter": "i:psppp",
    "queue_redrive": "i:ppp", "queue_redrive_dry_run": "i:pppp", "queue_redrive_status": "i:pppp",
    "queue_stop_redrive": "i:ppp", "queue_put_schedule": "i:psspzpp", "queue_schedules": "i:pppp",
    "queue_remove_schedule": "i:psppp", "queue_list_groups": "i:pppp", "queue_pause_group": "i:ppzpp",
    "queue_resume_group": "i:ppzpp", "queue_park_group": "i:ppzpp", "queue_resume_parked_group": "i:ppzpp",
    "queue_resume_parked_groups": "i:pppp",
    "readiness": "i:ppp", "metrics": "i:pppp", "confirm_clock": "i:pp", "backup_start": "i:psppp",
    "log_new": "i:ppp", "options_set_log": "i:ppp", "log_fd": "i:p", "log_read": "i:ppp", "log_free": "v:p",
    "log_print": "i:ssp",
    "queue_cancel_by_key": "i:ppzppp", "queue_duplicates": "i:pppp", "queue_wait_until_empty_start": "i:pppp",
    "queue_cancel_running": "i:psppp", "message_cancelled": "i:p", "transaction_held_back": "i:p",
    "declare_topic": "i:psppp", "open_topic": "i:pspp", "describe_topic": "i:pspp", "list_topics": "i:pppp",
    "delete_topic": "i:psp", "topic_subscribe": "i:psppp", "topic_unsubscribe": "i:pspp",
    "topic_statistics": "i:ppp", "topic_free": "v:p", "publish_start": "i:ppppzppp", "results_queues": "z:pz",
    "transaction_publish": "i:pppzpp", "transaction_too_large": "i:p",
}
# Converting an argument to its declared type costs more than passing it. These calls are made per message,
# so only this many of their parameters are declared. Never pass an address to the others as a Python int.
_DECLARED_PARAMETERS = {"send_quick": 3, "receive_quick": 0, "settle_quick": 0, "consumer_next": 0,
                        "consumer_ack": 0, "consumer_try_ack_later": 0, "message_id": 0, "message_free": 0,
                        "message_packed_fields": 0, "message_packed_attributes": 0,
                        "message_receive_count": 0, "consumer_ack_and": 0}
# The functions whose names begin like this are short and never wait, so they keep the GIL. Releasing it would
# switch to another thread at each call, which costs more than a whole job.
_NEVER_WAITING = ("message_", "record_", "error_", "options_", "call_fd", "consumer_try_ack_later",
                  "consumer_ack_and", "transaction_send", "transaction_publish")


class _Library(ctypes.CDLL):
    """Binds each function at its first use, because a program calls only a few."""

    def __getitem__(self, name: str) -> Any:
        return self.bind(name, keeps_gil=name.removeprefix("peerq_").startswith(_NEVER_WAITING))

    def bind(self, name: str, keeps_gil: bool) -> Any:
        function: Any = ctypes.PYFUNCTYPE(c_int)((name, self)) if keeps_gil else super().__getitem__(name)
        short_name = name.removeprefix("peerq_")
        if prototype := PROTOTYPES.get(short_name):
            function.restype = _TYPES[prototype[0]]
            types = [_TYPES[letter] for letter in prototype[2:]]
            function.argtypes = types[:_DECLARED_PARAMETERS.get(short_name)]
        return function


def _load() -> _Library:
    """Loads the library that PEERQ_LIBRARY names, or else the wheel's, or else the system's."""
    bundled = os.path.join(os.path.dirname(os.path.abspath(__file__)), "libraries", SONAME)
    path = os.environ.get("PEERQ_LIBRARY") or (bundled if os.path.exists(bundled) else SONAME)
    try:
        loaded = _Library(path)
        getattr(loaded, "peerq_consumer_ack_and")  # An older library lacks it.
    except (OSError, AttributeError) as error:
        raise ImportError(f"cannot load peerq's C library: {error}. Install peerq's wheel, "
                          f"or set PEERQ_LIBRARY to the path of {SONAME}") from None
    return loaded


library = _load()
retryable_codes.update(library.peerq_code_name(code).decode()
                       for code in range(256) if library.peerq_is_retryable(code))


class NotCopyable:
    __slots__ = ()

    def __reduce__(self) -> NoReturn:
        raise TypeError("peerq's objects cannot be pickled or copied, except that multiprocessing can pass "
                        "a service, queue or topic; open the service in the child process, and for a "
                        "message, pass its body and its receipt")


class Handle(NotCopyable):
    """Owns a pointer, which starts as null. It is freed with this object, so never during a call on it."""

    __slots__ = ("_as_parameter_", "_free", "__weakref__")

    def __init__(self, free: Callable[[c_void_p], None]) -> None:
        self._as_parameter_ = c_void_p()
        # `pointer.value = free(pointer)`, which is None. In a reference cycle, other finalizers can still use
        # this object afterwards, and the library refuses a null handle.
        pointer = (self._as_parameter_,)
        self._free = map(setattr, pointer, ("value",), map(free, pointer)).__next__

    # Python discards an exception that leaves __del__, including the KeyboardInterrupt of a Ctrl-C that
    # arrives then. This finalizer runs no Python code, so signal handlers wait until it is over.
    __del__ = property(operator.attrgetter("_free"))

    def __bool__(self) -> bool:
        return bool(self._as_parameter_)

    @property
    def address(self) -> int | None:
        return self._as_parameter_.value

    def output(self) -> object:
        """The argument through which a function stores the pointer."""
        return byref(self._as_parameter_)


def error_from(pointer: Handle | int) -> Error:
    return make_error(library.peerq_code_name(library.peerq_error_code(pointer)).decode(),
                      library.peerq_error_text(pointer).decode(errors="backslashreplace"),
                      library.peerq_error_happened(pointer) != _HAPPENED_NO)


class _Outputs:
    """The handles for the last parameters of a function. They own what it stores, even after Ctrl-C."""

    def __init__(self) -> None:
        self.call = Handle(library.peerq_call_free)
        self.error = Handle(library.peerq_error_free)
        self.to_call = self.call.output()
        self.to_error = self.error.output()

    def failure(self) -> Exception:
        return error_from(self.error) if self.error else MemoryError()


# Outputs that are still null. A call removes its own, so threads and signal handlers never share one.
_unused_outputs: list[_Outputs] = []


def _take_outputs() -> _Outputs:
    try:
        return _unused_outputs.pop()
    except IndexError:
        return _Outputs()


def invoke(function: Callable[..., int], *arguments: object) -> None:
    """Calls a function whose last parameter is the error, and raises that."""
    outputs = _take_outputs()
    if function(*arguments, outputs.to_error) != 0:
        raise outputs.failure()
    _unused_outputs.append(outputs)


def invoke_quick(function: Callable[..., int], *arguments: object) -> Handle | None:
    """Calls a function whose last parameters are a call and the error. Returns the call if it is running."""
    outputs = _take_outputs()
    try:
        if function(*arguments, outputs.to_call, outputs.to_error) != 0:
            raise outputs.failure()
    except BaseException:
        library.peerq_call_cancel(outputs.call)  # A traceback can keep a waiting receive alive.
        raise
    if outputs.call._as_parameter_:
        return outputs.call
    _unused_outputs.append(outputs)
    return None


def create(function: Callable[..., int], free: Callable[[c_void_p], None], *arguments: object) -> Handle:
    """Calls a function whose last parameters are a new handle and the error."""
    handle = Handle(free)
    invoke(function, *arguments, handle.output())
    return handle


def c_text(text: str | bytes, what: str) -> bytes:
    """Encodes text for a parameter that ends at the first zero byte."""
    if not isinstance(text, (str, bytes)):
        raise TypeError(f"{what} must be a str, not {type(text).__name__}")
    encoded = text.encode(errors="surrogateescape") if isinstance(text, str) else text
    if b"\0" in encoded:
        raise InvalidArgument(f"{what} {text!r} contains a null character")
    return encoded


def decode(value: bytes) -> str:
    """Decodes a name or an id. Bytes that are not UTF-8 are restored when the text is passed back."""
    return value.decode("utf-8", "surrogateescape")


def read_bytes(function: Callable[..., int | None], *arguments: object) -> bytes:
    """Copies what a function returns as a pointer, whose size it stores through its last parameter."""
    size = c_size_t()
    pointer = function(*arguments, byref(size))
    return ctypes.string_at(pointer, size.value) if pointer else b""


@functools.lru_cache(maxsize=32)
def field_names(*names: bytes) -> tuple[str, ...]:
    """Most items of a list have the same names."""
    return tuple(map(decode, names))


def record_items(record: Handle | int) -> Iterator[tuple[str, bytes]]:
    count = library.peerq_record_count(record)
    texts = c_char_p * count
    names, pointers, sizes = texts(), texts(), (c_size_t * count)()
    library.peerq_record_read(record, count, names, pointers, sizes)
    values = pointers[:]
    if sum(map(len, values)) != sum(sizes[:]):  # A value was cut at a zero byte.
        addresses = (c_void_p * count).from_buffer(pointers)
        values = [value if len(value) == size else ctypes.string_at(address, size)
                  for value, address, size in zip(values, addresses[:], sizes[:])]
    return zip(field_names(*names[:]), values)
