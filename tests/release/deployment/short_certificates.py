#!/usr/bin/env python3
"""Runs three peers on loopback for many lifetimes of their certificate, with restarts and numbered sends.

Usage: short_certificates.py PEERQ LIFETIME_SECONDS DURATION_SECONDS

Each send is a new run of the tool, which has to renew the certificate too. The file never changes.
"""

import itertools
import signal
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from rig import Cluster, Peer, Rig, repeating, run, wait_until  # noqa: E402

PAUSE_MAX_SECONDS = 3


def call(rig: Rig, addresses: list[str], *words: object) -> subprocess.CompletedProcess[str]:
    login = ["--credentials-file", "cluster.pem", "--server", ",".join(addresses)]
    return run([rig.tool_path, *login, *words], None, cwd=rig.directory)


def await_peer(rig: Rig, peer: Peer) -> None:
    wait_until(lambda: call(rig, [peer.address], "queue", "create", "jobs").returncode == 0,
               f"peer {peer.name} to serve")


class Sender:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.acknowledged = 0
        self.last_success = time.monotonic()
        self.longest_pause = 0.0
        self.errors: list[str] = []

    def send(self) -> None:
        result = call(self.cluster.rig, self.cluster.addresses, "send", "jobs", self.acknowledged)
        now = time.monotonic()
        self.longest_pause = max(self.longest_pause, now - self.last_success)
        if result.returncode == 0:
            self.acknowledged += 1
            self.last_success = now
        else:
            self.errors.append(result.stderr)


def check(rig: Rig, lifetime: int, duration: int) -> None:
    rig.tool("cluster", "credentials", "cluster.pem", "127.0.0.1", f"--valid-for={lifetime}s")
    credentials = (rig.directory / "cluster.pem").read_bytes()
    cluster = Cluster(rig, "tls", "--auto-join", "--credentials-file", "cluster.pem")
    cluster.start()
    for peer in cluster.peers:
        await_peer(rig, peer)
    sender = Sender(cluster)
    # A peer runs for two lifetimes between its restarts, so it also renews while it runs.
    restarts = duration * 3 // (2 * lifetime)
    with repeating(sender.send, pause=0.1):
        for turn, peer in zip(range(restarts), itertools.cycle(cluster.peers)):
            time.sleep(duration / restarts)
            assert peer.process.is_running(), f"peer {peer.name} has ended by itself"
            peer.process.signal(signal.SIGKILL if turn % 2 else signal.SIGTERM)
            peer.process.wait()
            peer.start()
            await_peer(rig, peer)

    received: set[str] = set()
    while bodies := call(rig, cluster.addresses, "receive", "jobs", "--count", "1000").stdout.split():
        received.update(bodies)
    logs = [line for log in rig.directory.glob("*.log") for line in log.read_text().splitlines()]
    lost = {str(number) for number in range(sender.acknowledged)} - received
    renewals = sum("renewed the certificate" in line for line in logs)
    print(f"{sender.acknowledged} sends, {len(sender.errors)} repeated, {len(lost)} lost; "
          f"{restarts} restarts, {renewals} renewals; longest pause {sender.longest_pause:.2f} s")
    assert not lost, f"lost messages: {sorted(lost)}"
    assert sender.longest_pause <= PAUSE_MAX_SECONDS, f"the sends paused too long: {sender.errors}"
    assert renewals >= restarts, "the running peers did not renew their certificates"
    lines = logs + sender.errors
    complaints = [line for line in lines if "certificate" in line and "expire" in line]
    assert not complaints, f"a certificate came near its expiry: {complaints}"
    assert (rig.directory / "cluster.pem").read_bytes() == credentials, "the credentials file has changed"


if __name__ == "__main__":
    with Rig(sys.argv[1]) as main_rig:
        check(main_rig, int(sys.argv[2]), int(sys.argv[3]))
