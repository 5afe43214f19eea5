"""A pipe from the children of the prefork pool to their worker. Celery's own carries only final results."""

from __future__ import annotations

import contextlib
import io
import json
import os
import threading
import time
from collections.abc import Callable
from typing import Any

from .._call import wait_until_readable

# The thread only keeps the pipe from filling up, so it need not wake for each report.
_PAUSE_SECONDS = 0.01


class Reports:
    """Any thread may use it. A report must be shorter than PIPE_BUF, so that its write is atomic."""

    def __init__(self, on_report: Callable[[list[Any]], None]) -> None:
        # The process of the worker.
        self.process: int | None = None
        self._on_report = on_report
        self._reader: io.FileIO | None = None
        self._writer = -1
        self._lock = threading.RLock()
        self._has_thread = False
        os.register_at_fork(after_in_child=self._close_reader)

    def open(self) -> None:
        """The worker calls it before it starts its pool."""
        if self._reader is None:
            reader, self._writer = os.pipe()
            os.set_blocking(reader, False)
            self._reader = io.FileIO(reader)
            self._lock = threading.RLock()  # Another thread may have held it during a fork.
            self._has_thread = False
            self.process = os.getpid()

    def start_reading(self) -> None:
        if self._reader is not None and not self._has_thread:
            self._has_thread = True
            threading.Thread(target=self._run, name="peerq reports", daemon=True).start()

    def send(self, report: list[Any]) -> None:
        with contextlib.suppress(BrokenPipeError):  # The worker has died.
            os.write(self._writer, f"{json.dumps(report)}\n".encode())

    def collect(self) -> None:
        """When it returns, all reports that were sent before the call have been handled."""
        if self._reader is not None:
            with self._lock:
                for line in (self._reader.read() or b"").splitlines():
                    self._on_report(json.loads(line))

    def _run(self) -> None:
        while (reader := self._reader) is not None:  # A greenlet survives a fork.
            wait_until_readable(reader.fileno())
            self.collect()
            time.sleep(_PAUSE_SECONDS)

    def _close_reader(self) -> None:
        """If the worker dies, a child must not wait for room in the pipe."""
        reader, self._reader = self._reader, None
        if reader is not None:
            reader.close()
