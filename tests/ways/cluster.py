"""Three peers for cases.py. Every connection passes a relay on the loopback interface, which can hold it."""

import contextlib
import itertools
import os
import re
import socket
import subprocess
import threading
from pathlib import Path

from support import Process, free_addresses, wait_until

TOOL = os.environ["PEERQ_TEST_TOOL"]


def shut_down(*connections: socket.socket) -> None:
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)


class Relay:
    """Passes the connections to `address` on to a peer."""

    def __init__(self, target: str) -> None:
        self._target = ("127.0.0.1", int(target.rpartition(":")[2]))
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"tcp://127.0.0.1:{self._listener.getsockname()[1]}"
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
        with caller, contextlib.suppress(OSError), socket.create_connection(self._target) as peer:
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


class Cluster(contextlib.ExitStack):
    """The peers are numbered from 0."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self._directory = directory
        self._logs = itertools.count()
        self.addresses = free_addresses(3)
        self.client_relays = [self._relay(address) for address in self.addresses]
        self._peer_relays = {(source, target): self._relay(self.addresses[target])
                             for source, target in itertools.permutations(range(3), 2)}
        self.peers: dict[int, Process] = {}

    def run(self, *command: object, **options: object) -> Process:
        process = Process(list(map(str, command)), self._directory / f"{next(self._logs)}.log", **options)
        self.callback(process.kill)
        return process

    def start(self, peer: int) -> None:
        advertised = [relay.address for relay in self.client_relays]
        routes = [f"{advertised[target]}={relay.address}"
                  for (source, target), relay in self._peer_relays.items() if source == peer]
        self.peers[peer] = self.run(TOOL, "serve", self._directory / f"peer{peer}", "--insecure",
                                    "--listen", self.addresses[peer], "--address", advertised[peer],
                                    "--peer", ",".join(advertised), "--local", ",".join(routes))

    def leader(self, asked: int) -> int:
        """Waits until this peer knows a leader, and returns it."""
        def leaders() -> list[str]:
            status = subprocess.run([TOOL, "--insecure", "--server", self.addresses[asked], "--json",
                                     "cluster", "status"], capture_output=True, text=True).stdout
            return re.findall(r'"address":"([^"]*)","role":"leader"', status)

        return [relay.address for relay in self.client_relays].index(wait_until(leaders, "a leader")[0])

    def cut_off(self, peer: int) -> None:
        """Separates the peer from the others. Clients still reach it."""
        for ends, relay in self._peer_relays.items():
            if peer in ends:
                relay.passes_data.clear()

    def heal(self) -> None:
        for relay in self._peer_relays.values():
            relay.passes_data.set()

    def _relay(self, target: str) -> Relay:
        return self.enter_context(contextlib.closing(Relay(target)))
