"""The polling loop of all Python tests."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

# Only a failing test waits this long.
LIMIT_SECONDS = 180


def eventually(condition: Callable[[], T], seconds: float = LIMIT_SECONDS) -> T:
    """Calls `condition` until its value is true or the time is up, and returns its last value."""
    began = time.monotonic()
    while not (value := condition()) and (waited := time.monotonic() - began) < seconds:
        # A short wait ends promptly, and a long one leaves the processor to what it waits for.
        time.sleep(min(max(waited / 20, 0.01), 0.25))
    return value


def wait_until(condition: Callable[[], T], what: str = "the condition") -> T:
    """As `eventually`, but fails the test when the time is up."""
    if not (value := eventually(condition)):
        raise AssertionError(f"gave up waiting after {LIMIT_SECONDS} s: {what}")
    return value
