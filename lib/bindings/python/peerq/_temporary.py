"""Services in a temporary directory."""

from __future__ import annotations

import atexit
import contextlib
import os
import weakref

from ._errors import Error
from ._fork import PerProcess, at_worker_exit
from ._native import Handle
from ._options import Duration, Option, duration_seconds
from ._service import Service, close_handle, directory_opener, finish_log

_CLOSE_SECONDS = 10
_REMOVAL_ATTEMPTS = 10
_MOVED_SUFFIX = "-closed"


class _Directory:
    """A temporary directory, which only the process that made it removes."""

    def __init__(self) -> None:
        import shutil
        import tempfile

        self._remove_tree = shutil.rmtree  # It cannot be imported while the interpreter exits.
        self._process = os.getpid()
        self._service: PerProcess[Handle] | None = None
        self.path = os.path.abspath(tempfile.mkdtemp(prefix="peerq-"))
        _directories.add(self)

    def belong_to(self, service: Service) -> None:
        self._service = service._handle
        self._owner = weakref.ref(service, lambda _: self.remove())
        at_worker_exit(service, self.remove)

    def prevent_takeover(self) -> None:
        """Moves the directory away, so that no other process becomes its host and creates files again."""
        if self._process == os.getpid() and not self.path.endswith(_MOVED_SUFFIX):
            with contextlib.suppress(OSError):
                os.rename(self.path, self.path + _MOVED_SUFFIX)
                self.path += _MOVED_SUFFIX

    def remove(self) -> None:
        if self._process != os.getpid() or self not in _directories:
            return
        try:
            self.prevent_takeover()
            if self._service is not None and (handle := self._service.existing()):
                with contextlib.suppress(Error):
                    close_handle(handle, _CLOSE_SECONDS)
                finish_log(handle)
        finally:
            self._service = None
            # Another process may be creating a file just now.
            for _ in range(_REMOVAL_ATTEMPTS):
                self._remove_tree(self.path, ignore_errors=True)
                if not os.path.lexists(self.path):
                    break
            _directories.discard(self)


_directories: set[_Directory] = set()


@atexit.register
def _remove_all() -> None:
    for directory in _directories.copy():
        directory.remove()


class _TemporaryService(Service):
    _temporary: _Directory

    def close(self, *, timeout: Duration = _CLOSE_SECONDS) -> None:
        seconds = duration_seconds(timeout, "timeout")
        try:
            self._temporary.prevent_takeover()
            super().close(timeout=seconds)
        finally:
            self._temporary.remove()


def temporary(**options: Option) -> Service:
    """Opens a new, empty directory, for tests. The options are those of `open`.

    The directory is removed when the service is closed, when it and its queues and messages are
    garbage-collected, or when the process exits. Until then, other processes can open `Service.directory`.
    It stays after a kill or `os._exit`, and a forked child never removes its parent's directory.
    """
    directory = _Directory()
    try:
        opener = directory_opener(directory.path, options)
        opener.is_temporary = True
        service = _TemporaryService(directory.path, opener(), opener)
        service._temporary = directory
        directory.belong_to(service)
        return service
    except BaseException:
        directory.remove()
        raise
