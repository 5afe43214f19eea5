"""Hosts in network namespaces, each behind a link with a rate, a delay, a bounded buffer and loss.

Each host has a tun device, and a relay carries the IP packets between them. Unlike a proxy, the relay
acknowledges nothing, so the TCP of both ends sees the link. It needs no netem in the kernel. The namespaces
have no names and no connection to the machine's network, and they end with the program.
"""

from __future__ import annotations

import ctypes
import fcntl
import heapq
import itertools
import os
import random
import selectors
import socket
import struct
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from rig import run

CLONE_NEWUSER = 0x10000000
CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
TCP_SYN = 0x02
TCP_ACK = 0x10
MTU = 1500

libc = ctypes.CDLL(None, use_errno=True)


@dataclass(frozen=True)
class Shape:
    """What a link does in each of its directions."""

    bits_per_second: float = 1e10
    round_trip: float = 0  # in seconds, while the buffers are empty
    buffer_bytes: int = 1 << 24
    loss: float = 0  # the probability for each packet

    def seconds_for(self, size: int) -> float:
        return size * 8 / self.bits_per_second


class Direction:
    """One direction of a link: a buffer that drops what does not fit, then the rate, then the delay."""

    def __init__(self, shape: Shape, seed: str) -> None:
        self._shape = shape
        self._random = random.Random(seed)
        self._busy_until = 0.0

    def arrival(self, size: int, now: float) -> float | None:
        """When a packet that enters now reaches the other end, or None if it is dropped."""
        sent = max(now, self._busy_until) + self._shape.seconds_for(size)
        if sent - now > self._shape.seconds_for(self._shape.buffer_bytes):
            return None
        self._busy_until = sent
        if self._random.random() < self._shape.loss:
            return None
        return sent + self._shape.round_trip / 2


def check_call(result: int, what: str) -> None:
    if result != 0:
        raise OSError(f"cannot {what}: {os.strerror(ctypes.get_errno())}")


def enter_sandbox(needs_tun: bool = True) -> None:
    """Leaves the machine's network. Call it before the program starts a thread."""
    if libc.unshare(CLONE_NEWNET) != 0:
        user, group = os.geteuid(), os.getegid()
        check_call(libc.unshare(CLONE_NEWUSER | CLONE_NEWNET),
                   "create network namespaces (run as root with CAP_SYS_ADMIN and CAP_NET_ADMIN, or allow "
                   "unprivileged user namespaces)")
        # ip keeps its capabilities across exec only as user 0.
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"0 {user} 1")
        Path("/proc/self/gid_map").write_text(f"0 {group} 1")
    if needs_tun and not os.access("/dev/net/tun", os.R_OK | os.W_OK):
        raise OSError("cannot use /dev/net/tun; run as root, and give a container that device")
    os.environ["PATH"] += ":/usr/sbin:/sbin"


def configure(script: str) -> None:
    """Runs commands of the program ip in the namespace of the calling thread."""
    run(["ip", "-batch", "-"], input=script)


def add_switch(ip: str) -> None:
    """Adds a bridge for `SwitchedHost`, on which the calling thread's namespace has this address."""
    configure(f"link set lo up\nlink add switch up type bridge\naddress add {ip}/24 dev switch\n")


@contextmanager
def restoring_namespace() -> Iterator[None]:
    with open("/proc/thread-self/ns/net", "rb") as original:
        try:
            yield
        finally:
            check_call(libc.setns(original.fileno(), CLONE_NEWNET), "return to a network namespace")


class Namespace:
    """A new network namespace, which lasts until `files` is closed."""

    def __init__(self, files: ExitStack) -> None:
        with restoring_namespace():
            check_call(libc.unshare(CLONE_NEWNET), "create a network namespace (see user.max_net_namespaces)")
            self.namespace = files.enter_context(open("/proc/thread-self/ns/net", "rb"))

    @contextmanager
    def entered(self) -> Iterator[None]:
        """The sockets, threads and processes that the calling thread creates meanwhile are in it."""
        with restoring_namespace():
            check_call(libc.setns(self.namespace.fileno(), CLONE_NEWNET), "enter a network namespace")
            yield


class SwitchedHost(Namespace):
    """A network namespace whose eth0 is joined to the switch by the link `port`."""

    def __init__(self, ip: str, files: ExitStack) -> None:
        super().__init__(files)
        self.ip = ip
        self.port = f"port{ip.rpartition('.')[2]}"
        path = f"/proc/{os.getpid()}/fd/{self.namespace.fileno()}"
        configure(f"link add {self.port} master switch up type veth peer name eth0 netns {path}\n")
        with self.entered():
            configure(f"link set lo up\nlink set eth0 up\naddress add {ip}/24 dev eth0\n")


class Host(Namespace):
    """A network namespace, and its link to the relay."""

    def __init__(self, ip: str, shape: Shape, seed: int, congestion: str, files: ExitStack) -> None:
        super().__init__(files)
        self.ip = ip
        self.uplink = Direction(shape, f"{seed} from {ip}")
        self.downlink = Direction(shape, f"{seed} to {ip}")
        # While this is set, the link silently drops every packet.
        self.is_offline = False
        # The bytes offered to the link in both directions, with IP headers and with what it then dropped.
        self.bytes = 0
        # The ports and first sequence number of each connection that this host has tried to open.
        self.dials: set[bytes] = set()
        with self.entered():
            self.tun = files.enter_context(open("/dev/net/tun", "r+b", buffering=0))
            fcntl.ioctl(self.tun, TUNSETIFF, struct.pack("16sH22x", b"tun0", IFF_TUN | IFF_NO_PI))
            algorithm = f"congctl {congestion}" if congestion else ""
            script = (f"link set dev lo up\nlink set dev tun0 mtu {MTU} up\naddress add {ip}/32 dev tun0\n"
                      f"route add 10.0.0.0/24 dev tun0 {algorithm}\n")
            configure(script)


class Network(ExitStack):
    """The hosts 10.0.0.1, 10.0.0.2 and so on. A packet crosses its sender's link and then its receiver's.

    `congestion` names TCP's congestion control; the default is the machine's.
    """

    def __init__(self, shapes: Sequence[Shape], seed: int, congestion: str = "") -> None:
        super().__init__()
        self.hosts = [Host(f"10.0.0.{number}", shape, seed, congestion, self)
                      for number, shape in enumerate(shapes, 1)]
        self._by_address = {socket.inet_aton(host.ip): host for host in self.hosts}
        self._cuts: set[tuple[Host, Host]] = set()
        # A heap of arrival time, sequence number, whether the link is the receiver's, receiver and packet.
        self._in_flight: list[tuple[float, int, bool, Host, bytes]] = []
        self._sequence = itertools.count()
        stop, stopped = socket.socketpair()
        relay = threading.Thread(target=self._relay, args=[stopped], daemon=True)
        relay.start()
        self.callback(relay.join)
        self.callback(stop.close)

    def cut(self, one: Host, other: Host) -> None:
        self._cuts.update({(one, other), (other, one)})

    def _relay(self, stopped: socket.socket) -> None:
        with stopped, selectors.DefaultSelector() as selector:
            selector.register(stopped, selectors.EVENT_READ)
            for host in self.hosts:
                selector.register(host.tun, selectors.EVENT_READ, host)
            while True:
                timeout = self._in_flight[0][0] - time.monotonic() if self._in_flight else None
                for key, _ in selector.select(timeout):
                    if key.fileobj is stopped:
                        return
                    self._accept(key.data, os.read(key.fd, MTU))
                self._deliver()

    def _accept(self, sender: Host, packet: bytes) -> None:
        receiver = self._by_address.get(packet[16:20])
        is_ipv4 = packet[0] >> 4 == 4
        if not is_ipv4 or receiver is None or (sender, receiver) in self._cuts:
            return
        segment = packet[(packet[0] & 0xF) * 4:]
        if packet[9] == socket.IPPROTO_TCP and segment[13] & (TCP_SYN | TCP_ACK) == TCP_SYN:
            sender.dials.add(segment[:8])
        self._cross_link(sender, receiver, packet, time.monotonic())

    def _cross_link(self, owner: Host, receiver: Host, packet: bytes, now: float) -> None:
        owner.bytes += len(packet)
        if owner.is_offline:
            return
        is_last = owner is receiver
        arrival = (owner.downlink if is_last else owner.uplink).arrival(len(packet), now)
        if arrival is not None:
            heapq.heappush(self._in_flight, (arrival, next(self._sequence), is_last, receiver, packet))

    def _deliver(self) -> None:
        while self._in_flight and self._in_flight[0][0] <= time.monotonic():
            arrival, _, is_last, receiver, packet = heapq.heappop(self._in_flight)
            if not is_last:
                self._cross_link(receiver, receiver, packet, arrival)
            elif not receiver.is_offline:
                receiver.tun.write(packet)
