#!/usr/bin/env python3
"""Rolls three founders that keep their addresses and lose their disks, as a StatefulSet does (R47).

Usage: empty_disks.py PEERQ SECONDS

Each new instance has no network for its first SECONDS. The update waits only for /readyz. The instances know
only their IP addresses, and the credentials name no host.
"""

import itertools
import shutil
import ssl
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from rig import Process, Rig, repeating, run, status_of, wait_until  # noqa: E402
from slow_link.network import SwitchedHost, add_switch, configure, enter_sandbox  # noqa: E402

IPS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
PEERS = ",".join(f"tls://{ip}:7400" for ip in IPS)
LOGIN = ["--server", PEERS, "--credentials-file", "cluster.pem"]


class Founder:
    process: Process

    def __init__(self, rig: Rig, ip: str) -> None:
        self.rig = rig
        self.host = SwitchedHost(ip, rig)
        self.online_at: float | None = None

    def start(self) -> None:
        ip = self.host.ip
        with self.host.entered():
            self.process = self.rig.spawn(
                [self.rig.tool_path, "serve", ip, "--auto-join", "--credentials-file", "cluster.pem",
                 "--address", f"tls://{ip}:7400", "--peer", PEERS, "--http", "http://127.0.0.1:9400",
                 "--http", "https://0.0.0.0:9443"], ip)

    def replace(self, offline_seconds: float) -> None:
        self.process.terminate()
        shutil.rmtree(self.rig.directory / self.host.ip)
        with self.host.entered():
            configure("link set eth0 down\n")
        self.online_at = time.monotonic() + offline_seconds
        self.start()

    def connect_if_due(self) -> None:
        if self.online_at is not None and time.monotonic() >= self.online_at:
            self.online_at = None
            with self.host.entered():
                configure("link set eth0 up\n")

    def is_ready(self) -> bool:
        with self.host.entered():
            return status_of("127.0.0.1:9400", "GET", "/readyz") == 200


def roll(rig: Rig, offline_seconds: float) -> None:
    def are_ready(awaited: list[Founder]) -> bool:
        for founder in founders:
            founder.connect_if_due()
        return all(founder.is_ready() for founder in awaited)

    def send() -> None:
        batch = [str(next(numbers)) for _ in range(10)]
        if run([rig.tool_path, *LOGIN, "send", "orders", *batch], None, cwd=rig.directory).returncode == 0:
            acknowledged.update(batch)

    numbers = itertools.count()
    acknowledged: set[str] = set()
    add_switch("10.0.0.254")
    rig.tool("cluster", "credentials", "cluster.pem")
    founders = [Founder(rig, ip) for ip in IPS]
    for founder in founders:
        founder.start()
    wait_until(lambda: rig.tool(*LOGIN, "queue", "create", "orders", status=None), "the cluster")
    wait_until(lambda: are_ready(founders), "the first instances")
    trust = ssl.create_default_context(cafile=rig.directory / "cluster.public.pem")
    for ip in IPS:
        assert status_of(f"{ip}:9443", "GET", "/healthz", tls=trust) == 200, f"https:// does not cover {ip}"
    send()
    assert acknowledged, "nothing was sent"
    with repeating(send, pause=0.5):
        for founder in founders:
            founder.replace(offline_seconds)
            wait_until(lambda: are_ready([founder]), f"the new instance at {founder.host.ip}")
        wait_until(lambda: are_ready(founders) and all(one.online_at is None for one in founders), "all")

    received = rig.tool(*LOGIN, "receive", "orders", "--count", next(numbers), "--wait", "2s").split()
    lost = acknowledged - set(received)
    assert not lost, f"{len(lost)} of {len(acknowledged)} acknowledged messages are lost"
    print(f"{len(acknowledged)} acknowledged messages, none lost")


if __name__ == "__main__":
    enter_sandbox(needs_tun=False)
    with Rig(sys.argv[1]) as site:
        roll(site, float(sys.argv[2]))
