"""A TCP proxy that can hold what it passes on."""

import contextlib
import itertools
import socket
import threading
import urllib.parse


def shut_down(*connections: socket.socket) -> None:
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)


class Relay:
    """Passes the connections to `address` on to the targets in turn, and checks no health."""

    def __init__(self, *targets: str, listen: tuple[str, int] = ("127.0.0.1", 0)) -> None:
        self._targets = itertools.cycle(map(urllib.parse.urlsplit, targets))
        self._listener = socket.create_server(listen)
        self.address = f"tcp://{listen[0]}:{self._listener.getsockname()[1]}"
        # While these are cleared, the data waits, and the peer does not learn that a caller has left.
        self.passes_data = threading.Event()
        self.passes_ends = threading.Event()
        self.passes_data.set()
        self.passes_ends.set()
        # The connections that their callers have not closed.
        self.callers: set[socket.socket] = set()
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        shut_down(self._listener)

    def _accept(self) -> None:
        with self._listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=[self._listener.accept()[0]], daemon=True).start()

    def _serve(self, caller: socket.socket) -> None:
        url = next(self._targets)
        with (caller, contextlib.suppress(OSError),
              socket.create_connection((url.hostname, url.port or 0)) as peer):
            def answer() -> None:
                self._copy(peer, caller)
                shut_down(caller)

            answering = threading.Thread(target=answer, daemon=True)
            answering.start()
            self.callers.add(caller)
            self._copy(caller, peer)
            self.callers.remove(caller)
            self.passes_ends.wait()
            shut_down(caller, peer)
            answering.join()

    def _copy(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                self.passes_data.wait()
                target.sendall(data)
