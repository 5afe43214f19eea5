#!/usr/bin/env python3
"""Runs three peers on loopback for many lifetimes of their certificate, with restarts and numbered sends.

Usage: short_certificates.py PEERQ LIFETIME_SECONDS DURATION_SECONDS

Each send is a new run of the tool, which has to renew the certificate too. The file never changes.
"""

import itertools
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

PAUSE_MAX_SECONDS = 3
PATIENCE_SECONDS = 60


def require(condition: object, message: str) -> None:
    if not condition:
        raise AssertionError(message)


def free_addresses(count: int) -> list[str]:
    probes = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    addresses = [f"tls://127.0.0.1:{probe.getsockname()[1]}" for probe in probes]
    for probe in probes:
        probe.close()
    return addresses


class Cluster:
    def __init__(self, tool: str, directory: Path, lifetime: int) -> None:
        self.tool = tool
        self.directory = directory
        self.file = directory / "cluster.pem"
        self.addresses = free_addresses(3)
        self.peers: dict[int, subprocess.Popen[bytes]] = {}
        subprocess.run([tool, "cluster", "credentials", self.file, "127.0.0.1", f"--valid-for={lifetime}s"],
                       check=True, stdout=subprocess.DEVNULL)

    def start(self, index: int) -> None:
        with open(self.directory / f"{index}.log", "ab") as log:
            self.peers[index] = subprocess.Popen(
                [self.tool, "serve", self.directory / str(index), "--auto-join", "--credentials-file",
                 self.file, "--address", self.addresses[index], "--peer", ",".join(self.addresses)],
                stdout=log, stderr=log)

    def stop(self, index: int, how: signal.Signals) -> None:
        peer = self.peers.pop(index)
        require(peer.poll() is None, f"peer {index} has ended by itself")
        peer.send_signal(how)
        peer.wait(PATIENCE_SECONDS)

    def call(self, *words: str, at: int | None = None) -> subprocess.CompletedProcess[str]:
        server = ",".join(self.addresses) if at is None else self.addresses[at]
        return subprocess.run([self.tool, "--credentials-file", self.file, "--server", server, *words],
                              capture_output=True, text=True, check=False)

    def await_peer(self, index: int) -> None:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while (result := self.call("queue", "create", "jobs", at=index)).returncode != 0:
            require(time.monotonic() < deadline, f"peer {index} does not serve: {result.stderr}")
            time.sleep(0.1)

    def logs(self) -> list[str]:
        return "".join(path.read_text() for path in sorted(self.directory.glob("*.log"))).splitlines()


class Sender(threading.Thread):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self.cluster = cluster
        self.stopping = threading.Event()
        self.acknowledged = 0
        self.longest_pause = 0.0
        self.errors: list[str] = []

    def run(self) -> None:
        last_success = time.monotonic()
        while not self.stopping.wait(0.1):
            result = self.cluster.call("send", "jobs", str(self.acknowledged))
            now = time.monotonic()
            self.longest_pause = max(self.longest_pause, now - last_success)
            if result.returncode == 0:
                self.acknowledged += 1
                last_success = now
            else:
                self.errors.append(result.stderr)


def check(cluster: Cluster, lifetime: int, duration: int) -> None:
    credentials = cluster.file.read_bytes()
    for index in range(3):
        cluster.start(index)
    for index in range(3):
        cluster.await_peer(index)
    sender = Sender(cluster)
    sender.start()
    # A peer runs for two lifetimes between its restarts, so it also renews while it runs.
    restarts = duration * 3 // (2 * lifetime)
    for turn, how in zip(range(restarts), itertools.cycle([signal.SIGTERM, signal.SIGKILL])):
        time.sleep(duration / restarts)
        cluster.stop(turn % 3, how)
        cluster.start(turn % 3)
        cluster.await_peer(turn % 3)
    sender.stopping.set()
    sender.join()

    received: set[str] = set()
    while bodies := cluster.call("receive", "jobs", "--count", "1000").stdout.split():
        received.update(bodies)
    lost = {str(number) for number in range(sender.acknowledged)} - received
    renewals = sum("renewed the certificate" in line for line in cluster.logs())
    print(f"{sender.acknowledged} sends, {len(sender.errors)} repeated, {len(lost)} lost; "
          f"{restarts} restarts, {renewals} renewals; longest pause {sender.longest_pause:.2f} s")
    require(not lost, f"lost messages: {sorted(lost)}")
    require(sender.longest_pause <= PAUSE_MAX_SECONDS, f"the sends paused too long: {sender.errors}")
    require(renewals >= restarts, "the running peers did not renew their certificates")
    lines = cluster.logs() + sender.errors
    complaints = [line for line in lines if "certificate" in line and "expire" in line]
    require(not complaints, f"a certificate came near its expiry: {complaints}")
    require(cluster.file.read_bytes() == credentials, "the credentials file has changed")


def main() -> None:
    tool, lifetime, duration = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(tool, Path(directory), lifetime)
        try:
            check(cluster, lifetime, duration)
        except AssertionError:
            print("\n".join(line for line in cluster.logs() if "audit: " not in line), file=sys.stderr)
            raise
        finally:
            for peer in cluster.peers.values():
                peer.kill()
                peer.wait()


if __name__ == "__main__":
    main()
