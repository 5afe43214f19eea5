"""A TCP load balancer that passes new connections to its servers in turn, and checks no health."""

import itertools
import socket
import threading
from collections.abc import Sequence
from contextlib import suppress

from .network import Host
from .site import PORT, Site


def start_balancer(site: Site, servers: Sequence[Host]) -> None:
    with site.gateway.entered():
        listener = socket.create_server((site.gateway.ip, PORT))
        threading.Thread(target=accept, args=[listener, servers], daemon=True).start()
    site.callback(listener.shutdown, socket.SHUT_RDWR)


def accept(listener: socket.socket, servers: Sequence[Host]) -> None:
    with listener, suppress(OSError):
        for server in itertools.cycle(servers):
            client, _ = listener.accept()
            threading.Thread(target=connect, args=[client, server], daemon=True).start()


def connect(client: socket.socket, server: Host) -> None:
    with client, suppress(OSError), socket.create_connection((server.ip, PORT)) as backend:
        replies = threading.Thread(target=copy, args=[backend, client], daemon=True)
        replies.start()
        copy(client, backend)
        replies.join()


def copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
