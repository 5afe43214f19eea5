"""A queue's counters. This module is loaded at its first use, because dataclasses is slow to import."""

from __future__ import annotations

import dataclasses
import typing
from datetime import timedelta


@dataclasses.dataclass(frozen=True)
class Statistics:
    """A queue's messages by state, what holds them back, and from `sent` on, totals since its creation."""

    ready: int
    delayed: int
    in_flight: int
    parked: int
    held: int
    moving: int
    parked_groups: int
    paused_groups: int
    bytes: int
    paused: bool
    at_in_flight_cap: bool
    window_closed: bool
    at_rate_limit: bool
    oldest_age: timedelta | None
    sent: int
    arrived: int
    received: int
    redelivered: int
    deleted: int
    expired: int
    dead_lettered: int
    purged: int
    cancelled: int
    dropped: int
    redriven: int
    duplicates: int


def make_statistics(counters: dict[str, typing.Any]) -> Statistics:
    return Statistics(**{field.name: counters[field.name] for field in dataclasses.fields(Statistics)})
