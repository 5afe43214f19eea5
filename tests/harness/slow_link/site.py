"""A device behind a slow link, and a hub of one or three servers. All are processes of the tool."""

from __future__ import annotations

import base64
import json
import random
import subprocess
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from rig import PATIENCE, Process, Rig, eventually, leader_address

from .network import Host, Network, Shape

PORT = 7401
QUEUE = "readings"
USER = "device"


@dataclass(frozen=True)
class Access:
    """Where the tool runs, and the options with which it reaches a node from there."""

    host: Host
    options: Sequence[str]


class Site(Rig):
    def __init__(self, tool: str, directory: Path, shape: Shape, peers: int, seed: int,
                 congestion: str) -> None:
        super().__init__(tool, directory)
        self.seed = seed
        self.shape = shape
        shapes = [Shape()] * peers + [Shape(), shape]
        self.network = self.enter_context(Network(shapes, seed, congestion))
        # The gateway is a spare host beside the hub, for a load balancer.
        *self.peers, self.gateway, self.device = self.network.hosts
        self.servers: dict[Host, Process] = {}
        self.hub = self.at_peer(self.peers[0])
        self.local = Access(self.device, ["--dir", "device"])

    def start_tool(self, access: Access, name: str, *arguments: str, **options: Any) -> Process:
        with access.host.entered():
            return self.spawn([self.tool_path, *access.options, *arguments], name, **options)

    def start_consumer(self, access: Access) -> Consumer:
        arguments = ["--json", "receive", QUEUE, "--follow", "--count", "100"]
        return Consumer(self.start_tool(access, "consumer", *arguments, stdout=subprocess.PIPE))

    def call(self, access: Access, *arguments: str, **options: Any) -> str:
        with access.host.entered():
            return self.tool(*access.options, *arguments, **options).strip()

    def counters(self, access: Access) -> dict[str, int]:
        return dict(json.loads(self.call(access, "--json", "stats", QUEUE)))

    def at_peer(self, peer: Host) -> Access:
        """The administrator's access, on the peer itself."""
        return Access(peer, ["--server", self._local_address(peer)])

    def _local_address(self, host: Host) -> str:
        return f"shm://{self.directory}/{host.ip}.sock"

    def over_link(self, servers: Sequence[Host] = ()) -> Access:
        """The device's access to the hub."""
        return Access(self.device, ["--server", addresses(servers or self.peers), *login("--")])

    def make_certificate(self) -> list[str]:
        """Writes hub.crt and hub.key. It uses openssl, because the released tools make no certificates."""
        return self.certify("hub", ",".join(f"IP:{host.ip}" for host in [*self.peers, self.gateway]))

    def start_hub(self) -> None:
        shared = self.make_certificate()
        if len(self.peers) > 1:
            self.tool("user", "key", "cluster.key")
            shared += ["--peer", addresses(self.peers), "--auto-join", "--cluster-key-file", "cluster.key",
                       "--client-ca-file", "hub.crt"]
        for peer in self.peers:
            options = ["--listen", addresses([peer]), "--listen", self._local_address(peer), *shared]
            self.servers[peer] = self.start_tool(Access(peer, []), peer.ip, "serve", peer.ip, *options)
        for server in self.servers.values():
            server.wait_for(" is serving ")
        self.tool("user", "key", "device.key")
        self.add_user()

    def start_device_server(self) -> str:
        """Returns its address."""
        address = self._local_address(self.device)
        self.start_tool(self.local, "device", "serve", "--listen", address).wait_for(" is serving ")
        self.local = Access(self.device, ["--server", address])
        return address

    def add_user(self) -> None:
        key = self.tool("user", "key", "device.key", "--show").strip()
        self.call(self.hub, "user", "add", USER, f"--key={key}")
        self.call(self.hub, "user", "grant", USER, QUEUE, "send", "receive", "look")

    def leader(self) -> Host:
        address = leader_address(partial(self.call, self.hub))
        return next(peer for peer in self.peers if addresses([peer]) == address)

    def bodies(self, count: int, size: int) -> list[str]:
        """Random lines that begin with their numbers."""
        generator = random.Random(self.seed)
        return [f"{number:06} {base64.b64encode(generator.randbytes(size)).decode()}"[:size]
                for number in range(count)]


def addresses(servers: Sequence[Host]) -> str:
    return ",".join(f"tls://{server.ip}:{PORT}" for server in servers)


def login(prefix: str) -> list[str]:
    return [f"{prefix}user", USER, f"{prefix}key-file", "device.key", f"{prefix}ca-file", "hub.crt"]


class Consumer:
    """Records the messages that a process prints as lines of JSON, and when they arrive."""

    def __init__(self, process: Process) -> None:
        # By message id: a redelivery counts once, and a message that was stored twice counts twice.
        self.bodies: dict[str, str] = {}
        self.last_arrival = 0.0
        self.process = process
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        for line in self.process.stdout:
            message = json.loads(line) if line.endswith("\n") else {}
            if "body" in message and message["id"] not in self.bodies:
                self.last_arrival = time.monotonic()
                self.bodies[message["id"]] = message["body"]

    def wait_for(self, count: int, seconds: float = PATIENCE) -> None:
        eventually(lambda: len(self.bodies) >= count or not self.process.is_running(), seconds)
        status = self.process.status()
        assert status is None, f"the consumer exited with {status} after {len(self.bodies)} of {count}"
        assert len(self.bodies) >= count, f"{len(self.bodies)} of {count} arrived in {seconds:.0f} s"


def check_delivery(sent: Sequence[str], arrived: Sequence[str], is_ordered: bool) -> None:
    lost = len(set(sent) - set(arrived))
    altered = len(set(arrived) - set(sent))
    repeated = len(arrived) - len(set(arrived))
    assert lost + altered + repeated == 0, f"lost {lost}, altered {altered}, repeated {repeated}"
    assert not is_ordered or list(arrived) == list(sent), "the messages were reordered"


class Route:
    """The two queues of a bridge that runs on the device, "up" to the hub or "down" from it."""

    def __init__(self, site: Site, direction: str, queue_type: str) -> None:
        self._site = site
        self._group = ["--group", USER] if queue_type == "fifo" else []
        site.start_hub()
        if direction == "up":
            self._target_options = ["--to", addresses(site.peers), *login("--to-")]
            self._bridge_source = site.local
            self.source, self.target = site.local, site.hub
        else:
            self._target_options = ["--to", site.start_device_server()]
            self._bridge_source = site.over_link()
            self.source, self.target = site.hub, site.local
        for end in self.source, self.target:
            site.call(end, "queue", "create", QUEUE, "--type", queue_type)

    def send(self, bodies: Sequence[str]) -> None:
        self._site.call(self.source, "send", QUEUE, *self._group, input="\n".join(bodies))

    def start_bridge(self, *options: str) -> Process:
        target = [] if "--exec" in options else self._target_options
        return self._site.start_tool(self._bridge_source, "bridge", "bridge", QUEUE, *target, *options)
