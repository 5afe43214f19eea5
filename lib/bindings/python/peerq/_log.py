"""Passes the library's warnings to the logger "peerq", or to standard error if logging is not set up.

The library never calls back, so something has to watch the descriptor of each service's log. That is a thread
which `threading` does not list, because programs count and join their threads. Under gevent it is the event
loop, because a greenlet's locks do not work reliably in another thread.
"""

from __future__ import annotations

import _thread
import atexit
import os
import sys
import threading
import weakref
from types import BuiltinFunctionType

from ._call import has_gevent_threads, quick_wait_ms, wait_until_readable
from ._native import Handle, create, invoke, library
from ._record import Record
from ._typing import Any
from ._warnings import configured_logger, print_to_default_log, printable, warn

_signal = __import__("_signal")  # `signal` imports enum, which is slow.

# How long opening, closing and exiting wait for a logging handler that is busy in another thread.
_PATIENCE_SECONDS = 2


class LogThread(threading.Thread):
    """A thread that uses no service."""


def _emit(lines: list[Record], dropped: int) -> None:
    if sys.is_finalizing():
        return
    logger = configured_logger()
    for line in lines:
        is_error = line.fields["level"] == b"error"
        source = line.read("source", "str")
        text = line.read("text", "str").removeprefix(f"{source}: ")
        if logger is None:
            print_to_default_log(is_error, printable(f"{source}: {text}"))
        else:
            (logger.error if is_error else logger.warning)("%s: %s", printable(source), printable(text))
    if dropped:
        warn("%d further warnings were dropped, because they were not read in time", dropped)


class LogReader:
    """Reads the log of the service that is opened with `options`, until it has closed or failed to open."""

    def __init__(self, options: Handle) -> None:
        log = create(library.peerq_log_new, library.peerq_log_free, None)
        invoke(library.peerq_options_set_log, options, log)
        self._log: Handle | None = log  # None after its last line
        self._process = os.getpid()
        self._forwarding = threading.RLock()
        self._gevent_watcher: Any = None
        self._opening_thread = threading.get_native_id()
        # Held while the thread runs. An Event would stop working if gevent patched `threading` later.
        self._watching = threading.Lock()
        _readers.add(weakref.ref(self, _readers.discard))

        descriptor = library.peerq_log_fd(log)
        if has_gevent_threads():
            # With a reference, `gevent.wait` would never return.
            self._gevent_watcher = sys.modules["gevent"].get_hub().loop.io(descriptor, 1, ref=False)
            self._gevent_watcher.start(self._on_readable_in_hub)
        elif isinstance(_thread.start_new_thread, BuiltinFunctionType) or quick_wait_ms() == 0:
            self._start_thread(descriptor)  # A green thread of eventlet needs a patched `select` too.

    def finish(self) -> None:
        """After a close or a failed open: waits for the thread to end, and logs the last lines."""
        if self._watching.acquire(timeout=_PATIENCE_SECONDS):
            self._watching.release()
            self.forward()

    def leave_event_loop(self) -> None:
        watcher, self._gevent_watcher = self._gevent_watcher, None
        if watcher is not None:
            try:
                watcher.close()
            except ValueError:  # The loop has ended with its thread.
                pass

    def _drop_log(self) -> None:
        """Only its own thread may use an event loop. The descriptor stays open while it is watched."""
        log, self._log = self._log, None
        if self._gevent_watcher is None or threading.get_native_id() == self._opening_thread:
            self.leave_event_loop()
            return
        try:
            self._gevent_watcher.loop.run_callback_threadsafe(lambda _: self.leave_event_loop(), log)
        except ValueError:  # The loop has ended with its thread.
            self._gevent_watcher = None

    def _start_thread(self, descriptor: int) -> None:
        """The thread inherits a mask that blocks all signals, like the library's own threads."""
        mask = _signal.pthread_sigmask(_signal.SIG_BLOCK, ())
        try:
            _signal.pthread_sigmask(_signal.SIG_BLOCK, _signal.valid_signals())
            self._watching.acquire()
            _thread.start_new_thread(self._watch, (descriptor,))
        except RuntimeError:  # Without a thread, the lines come at the close.
            self._watching.release()
        finally:
            _signal.pthread_sigmask(_signal.SIG_SETMASK, mask)

    def _watch(self, descriptor: int) -> None:
        try:
            # A green thread continues in a forked child.
            while self._log is not None and not _is_exiting and self._process == os.getpid():
                wait_until_readable(descriptor)
                self.forward(in_named_thread=True)
        finally:
            self._watching.release()

    def _on_readable_in_hub(self) -> None:
        """A logging handler may block, which gevent allows only in a greenlet."""
        def forward_and_watch() -> None:
            try:
                self.forward()
            finally:
                if self._gevent_watcher is not None:
                    self._gevent_watcher.start(self._on_readable_in_hub)

        self._gevent_watcher.stop()
        sys.modules["gevent"].spawn(forward_and_watch)

    def forward(self, in_named_thread: bool = False) -> None:
        """Logs the unread lines, by default on this thread."""
        if self._process != os.getpid() or not self._forwarding.acquire(timeout=_PATIENCE_SECONDS):
            return
        try:
            if self._log is None or (in_named_thread and _is_exiting):
                return
            handle = create(library.peerq_log_read, library.peerq_record_free, self._log)
            record = Record(handle, handle)
            if record.read("services", "int") == 0:
                self._drop_log()
            if lines := record.items("lines"):
                emit = _emit_in_named_thread if in_named_thread else _emit
                emit(lines, record.read("dropped", "int"))
        finally:
            self._forwarding.release()


def _emit_in_named_thread(lines: list[Record], dropped: int) -> None:
    """`logging` and `Thread.join` would add the calling thread to `threading.enumerate` for good."""
    def run() -> None:
        try:
            _emit(lines, dropped)
        finally:
            emitted.set()

    emitted = threading.Event()
    try:
        LogThread(target=run, name="peerq log", daemon=True).start()
    except RuntimeError:
        run()
    emitted.wait()


_readers: set[weakref.ref[LogReader]] = set()
_is_exiting = False


def _live_readers() -> list[LogReader]:
    return [reader for reference in _readers.copy() if (reader := reference())]


def forward_unread_lines() -> None:
    """Returns when `logging` has the library's lines, also those that the thread is passing on."""
    for reader in _live_readers():
        reader.forward()


@atexit.register
def _forward_last_lines() -> None:
    """Python aborts if a thread is writing to the standard error when the interpreter ends."""
    global _is_exiting
    _is_exiting = True
    forward_unread_lines()


def _leave_parents_logs() -> None:
    for reader in _live_readers():
        reader.leave_event_loop()


os.register_at_fork(after_in_child=_leave_parents_logs)
