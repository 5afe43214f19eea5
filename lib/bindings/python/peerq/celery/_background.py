"""Makes a call that has only a blocking form, for a caller that cannot wait until its timeout."""

from __future__ import annotations

import threading
from collections.abc import Callable

from .._call import start_daemon


class BackgroundCall:
    """It continues when nobody waits for it any more, so a late effect must be harmless."""

    def __init__(self, function: Callable[[], object], on_end: Callable[[], None] = lambda: None) -> None:
        self._ended = threading.Event()
        self._errors: list[Exception] = []

        def run() -> None:
            try:
                function()
            except Exception as error:
                self._errors.append(error)
            self._ended.set()
            on_end()

        if not start_daemon("peerq call", run):
            run()

    def ends_within(self, seconds: float) -> bool:
        return self._ended.wait(seconds)

    def raise_error(self) -> None:
        if self._errors:
            raise self._errors.pop()
