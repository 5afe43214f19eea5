"""Singles out a task that kills whole workers.

A worker's death costs an attempt for every task that it has leased. Those tasks return together, and would
run out of attempts together. So a receiver that gets such a suspect takes no further task for a time.
"""

from __future__ import annotations

import math

from .._message import Message

# Most deaths are no task's fault, so they must not make a worker run long tasks one after the other.
_BRIEF_SECONDS = 2
# The receive count of a task that has seen two workers die.
_SECOND_REDELIVERY = 3


def isolation_seconds(message: Message, max_receives: int | None) -> float:
    """Returns how long no further task may join this one while it is unsettled. For most tasks it is 0."""
    count = message.receive_count
    if count <= 1 or message.last_error is not None:  # A worker that has given a reason has survived.
        return 0
    if max_receives is None:
        return _BRIEF_SECONDS if count >= _SECOND_REDELIVERY else 0
    return math.inf if count >= min(max_receives, _SECOND_REDELIVERY) else _BRIEF_SECONDS


class Suspect:
    def __init__(self, message: Message, seconds: float) -> None:
        self.message = message
        self.seconds = seconds
        # A time of `time.monotonic`. It is None until the message may be delivered.
        self.isolated_until: float | None = None
