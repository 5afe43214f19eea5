"""What a worker needs to know of the sends and transactions that a handler can return."""

from __future__ import annotations

from ._member import Member
from ._native import Handle, invoke, library
from ._options import Entries, options_from

# A send or a publish: the queue or topic, the body, and the options.
Step = tuple[Member, bytes, Entries]


class TransactionState:
    """A base of Transaction."""

    # It was committed or abandoned.
    _is_over = False


class PlannedSteps:
    """A base of Sends. They are plain values until the job ends, so a child can pass them to a supervisor."""

    def __init__(self) -> None:
        self._steps: list[Step] = []


def add_steps(transaction: Handle, steps: list[Step]) -> None:
    for target, body, entries in steps:
        add = library.peerq_transaction_send if target._kind == "queue" else library.peerq_transaction_publish
        invoke(add, transaction, target._handle.get(), body, len(body), options_from(entries))
