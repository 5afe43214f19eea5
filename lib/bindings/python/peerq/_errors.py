"""The exceptions. A code of peerq.h that has no class of its own raises Error."""

from __future__ import annotations

import builtins
import contextlib
from collections.abc import Iterator, Sequence

from ._typing import Any

_classes: dict[str, type[Error]] = {}
# It is filled in when the C library is loaded.
retryable_codes: set[str] = set()


class Error(Exception):
    """The base of peerq's exceptions."""

    __module__ = "peerq"

    code: str = ""
    """The name of the error code, such as "queue_full"."""
    may_have_happened: bool = False
    """Whether the operation may have taken effect despite the error."""
    # It ended a commit that only had to wait for room.
    _is_back_pressure = False

    def __init_subclass__(cls, code: str = "") -> None:
        if cls.__module__ == __name__:
            cls.__module__ = "peerq"  # the name that tracebacks show
        if code:
            cls.code = code
            _classes[code] = cls

    @property
    def is_retryable(self) -> bool:
        """Whether the same call may succeed later without a change by the caller.

        If `may_have_happened` is set, a repeat may apply the operation twice.
        """
        return self.code in retryable_codes

    def _copy(self) -> Error:
        """For raising an error that a variable refers to.

        The error itself would form a cycle with its traceback, which keeps all callers' variables alive.
        """
        copy = type(self)(*self.args)
        vars(copy).update(vars(self))
        return copy


def make_error(code: str, text: str, may_have_happened: bool) -> Error:
    error = _classes[code](text.removeprefix(f"{code}: ")) if code in _classes else Error(text)
    error.code = code
    error.may_have_happened = may_have_happened
    return error


def is_temporary(error: Error) -> bool:
    """Whether a worker repeats a call. It reports a full queue, and its client replaces a lost session."""
    return (error.is_retryable and error.code != "queue_full") or error.code == "session_expired"


def not_hiding(exception: BaseException | None) -> contextlib.suppress:
    """For cleaning up after a block: if it raised `exception`, that matters more than a further Error."""
    return contextlib.suppress() if exception is None else contextlib.suppress(Error)


def chain_of(exception: BaseException | None, with_hidden: bool = False) -> Iterator[BaseException]:
    """Yields it, its causes and the members of groups. A cause hides the context, except `with_hidden`."""
    seen: set[int] = set()  # A chain can be a cycle.
    waiting = [exception]
    while waiting:
        if (found := waiting.pop()) is not None and id(found) not in seen:
            seen.add(id(found))
            yield found
            waiting += [found.__context__ if with_hidden or not found.__cause__ else None, found.__cause__]
            if isinstance(found, getattr(builtins, "BaseExceptionGroup", ())):  # since Python 3.11
                waiting += getattr(found, "exceptions")


class BatchError(Error):
    """Some items of a batch failed. `code` is that of the first one."""

    results: Sequence[Any] = ()
    """For each item, in order: its Error, or else its Sent or Published, or None for a settlement."""


def check_batch(results: Sequence[object]) -> None:
    """Raises BatchError if any result is an Error."""
    failed = [(index, result) for index, result in enumerate(results) if isinstance(result, Error)]
    if not failed:
        return
    index, first = failed[0]
    error = BatchError(f"{len(failed)} of {len(results)} items failed, first item {index}: {first}")
    error.code = first.code
    error.may_have_happened = len(failed) < len(results) or any(each.may_have_happened for _, each in failed)
    error.results = results
    raise error._copy()


class InvalidArgument(Error, ValueError, code="invalid_argument"):
    """An argument or an option is not valid."""


class InvalidName(InvalidArgument, code="invalid_name"):
    """The name of a queue is not valid."""


class InvalidReceipt(InvalidArgument, code="invalid_receipt"):
    """The receipt is malformed, or was not issued by this queue."""


class NotSupported(Error, code="not_supported"):
    """The operation is not supported by this queue or service."""


class QueueNotFound(Error, code="queue_not_found"):
    """The queue or topic does not exist."""


class QueueDeleted(Error, code="queue_deleted"):
    """The queue or topic was deleted after it was opened."""


class InUse(Error, code="in_use"):
    """The queue is in use, for example as a dead-letter queue."""


class MessageTooLarge(Error, code="message_too_large"):
    """The message is larger than the queue's max_message_size."""


class BatchTooLarge(Error, code="batch_too_large"):
    """The batch or transaction has more than 1,000 items or 16 MiB."""


class QueueFull(Error, code="queue_full"):
    """The queue has reached its max_messages or max_bytes."""


class StorageFull(Error, code="storage_full"):
    """The disk is full, or max_disk_bytes is reached."""


class LimitExceeded(Error, code="limit_exceeded"):
    """A resource limit is reached."""


class MessageNotFound(Error, code="message_not_found"):
    """The message is no longer in the queue."""


class LeaseHeld(Error, code="lease_held"):
    """The message is in flight."""


class StaleReceipt(Error, code="stale_receipt"):
    """The message was delivered again, so this lease can no longer settle it."""


class LeaseExpired(Error, code="lease_expired"):
    """The lease has ended, so the message may be delivered again."""


class OutcomeUnknown(Error, code="outcome_unknown"):
    """The operation may or may not have taken effect."""


class Timeout(Error, TimeoutError, code="timeout"):
    """The operation timed out without effect."""


class Cancelled(Error, code="cancelled"):
    """The call was cancelled."""


class NoQuorum(Error, code="no_quorum"):
    """No leader with a majority of the cluster's peers is reachable."""


class Unreachable(Error, ConnectionError, code="unreachable"):
    """No server or host answered. The operation had no effect."""


class Corrupt(Error, code="corrupt"):
    """Corrupt data was found."""


class NodeFailed(Error, code="node_failed"):
    """The node has stopped after a storage failure."""


class Closed(Error, code="closed"):
    """The service is closed."""


class Forked(Error, code="forked"):
    """A message, a transaction or a cluster peer was used in a child of the process that owns it."""


class DataDirLocked(Error, code="data_dir_locked"):
    """Another process has the directory open and does not share it."""


class AuthRequired(Error, code="auth_required"):
    """The server requires a login."""


class AuthFailed(Error, code="auth_failed"):
    """The server did not accept the user name, password, key or certificate."""


class PermissionDenied(Error, code="permission_denied"):
    """The user lacks the right, or the directory belongs to another system user."""
