"""A device behind a slow link, and a hub of one or three servers. All are processes of the tool."""

from __future__ import annotations

import base64
import json
import random
import subprocess
import threading
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from waiting import eventually

from .network import Host, Network, Shape

PORT = 7401
QUEUE = "readings"
USER = "device"
# The limit in seconds for a step that needs no slow link, on a machine that may be busy.
PATIENCE = 90


class Violation(Exception):
    """A scenario did not end as it must."""


def require(condition: bool, otherwise: str) -> None:
    if not condition:
        raise Violation(otherwise)


@dataclass(frozen=True)
class Settings:
    tool: str
    directory: Path
    seed: int
    congestion: str = ""


@dataclass(frozen=True)
class Access:
    """Where the tool runs, and the options with which it reaches a node from there."""

    host: Host
    options: Sequence[str]


class Site(ExitStack):
    """Its processes run and log in the directory of the settings, and end with the `with` block."""

    def __init__(self, settings: Settings, shape: Shape, peers: int = 1) -> None:
        super().__init__()
        self.settings = settings
        self.shape = shape
        settings.directory.mkdir(parents=True)
        shapes = [Shape()] * peers + [Shape(), shape]
        self.network = self.enter_context(Network(shapes, settings.seed, settings.congestion))
        # The gateway is a spare host beside the hub, for a load balancer.
        *self.peers, self.gateway, self.device = self.network.hosts
        self.servers: dict[Host, subprocess.Popen[str]] = {}
        self.hub = self.at_peer(self.peers[0])
        self.local = Access(self.device, ["--dir", "device"])

    def start(self, host: Host, name: str, command: Sequence[str]) -> subprocess.Popen[str]:
        """The process logs to NAME.log. It is also killed if the calling thread or the program ends."""
        with host.entered(), open(self.settings.directory / f"{name}.log", "a") as log:
            process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], text=True, bufsize=1,
                                       cwd=self.settings.directory, stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def start_tool(self, access: Access, name: str, *arguments: str) -> subprocess.Popen[str]:
        return self.start(access.host, name, [self.settings.tool, *access.options, *arguments])

    def start_consumer(self, access: Access) -> Consumer:
        arguments = ["--json", "receive", QUEUE, "--follow", "--count", "100"]
        return Consumer(self.start_tool(access, "consumer", *arguments))

    def run(self, host: Host, command: Sequence[str], lines: Sequence[str] = ()) -> str:
        with host.entered():
            done = subprocess.run(command, cwd=self.settings.directory, input="\n".join(lines), text=True,
                                  capture_output=True, timeout=PATIENCE)
        require(done.returncode == 0, f"{' '.join(command[1:])} failed: {done.stderr.strip()}")
        return done.stdout.strip()

    def tool(self, access: Access, *arguments: str, lines: Sequence[str] = ()) -> str:
        return self.run(access.host, [self.settings.tool, *access.options, *arguments], lines)

    def log(self, name: str) -> str:
        return (self.settings.directory / f"{name}.log").read_text()

    def last_logged(self, name: str) -> str:
        return self.log(name).strip().rpartition("\n")[2]

    def counters(self, access: Access) -> dict[str, int]:
        return dict(json.loads(self.tool(access, "--json", "stats", QUEUE)))

    def at_peer(self, peer: Host) -> Access:
        """The administrator's access, on the peer itself."""
        return Access(peer, ["--server", self._local_address(peer)])

    def _local_address(self, host: Host) -> str:
        return f"shm://{self.settings.directory}/{host.ip}.sock"

    def over_link(self, servers: Sequence[Host] = ()) -> Access:
        """The device's access to the hub."""
        return Access(self.device, ["--server", addresses(servers or self.peers), *login("--")])

    def make_certificate(self) -> None:
        """Writes hub.crt and hub.key. It uses openssl, because the released tools make no certificates."""
        names = ",".join(f"IP:{host.ip}" for host in [*self.peers, self.gateway])
        self.run(self.gateway, ["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", "/CN=hub",
                                "-pkeyopt", "ec_paramgen_curve:P-256", "-addext", f"subjectAltName={names}",
                                "-keyout", "hub.key", "-out", "hub.crt"])

    def start_hub(self) -> None:
        self.make_certificate()
        shared = ["--cert-file", "hub.crt", "--cert-key-file", "hub.key"]
        if len(self.peers) > 1:
            self.tool(Access(self.gateway, []), "user", "key", "cluster.key")
            shared += ["--peer", addresses(self.peers), "--auto-join", "--cluster-key-file", "cluster.key",
                       "--client-ca-file", "hub.crt"]
        for peer in self.peers:
            options = ["--listen", addresses([peer]), "--listen", self._local_address(peer), *shared]
            self.servers[peer] = self.start_tool(Access(peer, []), peer.ip, "serve", peer.ip, *options)
        for peer in self.peers:
            self._await_server(peer.ip)
        self.tool(Access(self.device, []), "user", "key", "device.key")
        self.add_user()

    def start_device_server(self) -> str:
        """Returns its address."""
        address = self._local_address(self.device)
        self.start_tool(self.local, "device", "serve", "--listen", address)
        self.local = Access(self.device, ["--server", address])
        self._await_server("device")
        return address

    def _await_server(self, name: str) -> None:
        has_started = eventually(lambda: " is serving " in self.log(name))
        require(has_started, f"the server {name} did not start: {self.last_logged(name)}")

    def add_user(self) -> None:
        key = self.tool(Access(self.device, []), "user", "key", "device.key", "--show")
        self.tool(self.hub, "user", "add", USER, f"--key={key}")
        self.tool(self.hub, "user", "grant", USER, QUEUE, "send", "receive", "look")

    def leader(self) -> Host:
        """On a busy machine, this may have to wait for an election."""
        by_address = {addresses([peer]): peer for peer in self.peers}
        for _ in range(PATIENCE):
            with suppress(Violation):
                for row in map(json.loads, self.tool(self.hub, "--json", "cluster", "status").splitlines()):
                    if row.get("role") == "leader":
                        return by_address[row["address"]]
            time.sleep(1)
        raise Violation("the hub has no leader")

    def bodies(self, count: int, size: int) -> list[str]:
        """Random lines that begin with their numbers."""
        generator = random.Random(self.settings.seed)
        return [f"{number:06} {base64.b64encode(generator.randbytes(size)).decode()}"[:size]
                for number in range(count)]


def addresses(servers: Sequence[Host]) -> str:
    return ",".join(f"tls://{server.ip}:{PORT}" for server in servers)


def login(prefix: str) -> list[str]:
    return [f"{prefix}user", USER, f"{prefix}key-file", "device.key", f"{prefix}ca-file", "hub.crt"]


class Consumer:
    """Records the messages that a process prints as lines of JSON, and when they arrive."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        # By message id: a redelivery counts once, and a message that was stored twice counts twice.
        self.bodies: dict[str, str] = {}
        self.last_arrival = 0.0
        self.process = process
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            message = json.loads(line) if line.endswith("\n") else {}
            if "body" in message and message["id"] not in self.bodies:
                self.last_arrival = time.monotonic()
                self.bodies[message["id"]] = message["body"]

    def wait_for(self, count: int, seconds: float = PATIENCE) -> None:
        eventually(lambda: len(self.bodies) >= count or self.process.poll() is not None, seconds)
        status = self.process.poll()
        require(status is None, f"the consumer exited with {status} after {len(self.bodies)} of {count}")
        require(len(self.bodies) >= count, f"{len(self.bodies)} of {count} arrived in {seconds:.0f} s")


def check_delivery(sent: Sequence[str], arrived: Sequence[str], is_ordered: bool) -> None:
    lost = len(set(sent) - set(arrived))
    altered = len(set(arrived) - set(sent))
    repeated = len(arrived) - len(set(arrived))
    require(lost + altered + repeated == 0, f"lost {lost}, altered {altered}, repeated {repeated}")
    require(not is_ordered or list(arrived) == list(sent), "the messages were reordered")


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
            site.tool(end, "queue", "create", QUEUE, "--type", queue_type)

    def send(self, bodies: Sequence[str]) -> None:
        self._site.tool(self.source, "send", QUEUE, *self._group, lines=bodies)

    def start_bridge(self, *options: str) -> subprocess.Popen[str]:
        target = [] if "--exec" in options else self._target_options
        return self._site.start_tool(self._bridge_source, "bridge", "bridge", QUEUE, *target, *options)
