#!/usr/bin/env python3
"""Compares how soon three peers with many shards serve over tcp:// and tls:// on a fraction of one core.

The peers are `peerq serve` processes on loopback that share one core with a busy loop. A cluster serves when
each peer has committed a change in every shard and has accepted a send to a shared and to a spread queue.
The exit status is 1 if a cluster does not serve in time, or if tls needs more than twice as long as tcp.

With --zone-return, six peers in three zones share a quota of one core instead. One zone is killed and
started again. The figure is the longest gap between the acknowledged sends of any producer at the other
peers, from the zone's start on. A gap of up to two seconds always passes.

The key exchange decides the result, and `Groups` in the system's OpenSSL configuration chooses it. P-384
costs OpenSSL 3.0 far more processor time than X25519. With it, the handshakes double the time until 64 shards
serve. With --zone-return --shards 16 --seconds 12, on 0.3 of a core at 2 GHz, sends then stall for 18 s over
tls://, against 2.5 s over tcp://.
"""

import argparse
import ctypes
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/harness"))

from rig import Cluster, Peer, Process, Rig, eventually, run  # noqa: E402

PEERS = 3
RATIO_MAX = 2.0
ZONES = 3
PRODUCER_GROUPS = 8
QUOTA_PERIOD_SECONDS = 0.1
HARMLESS_GAP_SECONDS = 2.0


def cpu_seconds_of(pid: int) -> float:
    clock = ctypes.c_int()
    if (error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock))) != 0:
        raise OSError(error, os.strerror(error))
    return time.clock_gettime(clock.value)


class PinnedCluster(Cluster):
    def __init__(self, rig: Rig, options: argparse.Namespace, scheme: str) -> None:
        super().__init__(rig, scheme, size=2 * ZONES if options.zone_return else PEERS)
        self.options = options
        self.running: list[Peer] = []
        rig.tool("user", "key", "cluster.key")
        rig.certify("authority", key="ed25519")
        for number, peer in enumerate(self.peers):
            peer.wrapper = ["taskset", "-c", options.core]
            peer.options += self.certify(peer) if scheme == "tls" else ["--cluster-key-file", "cluster.key"]
            if options.zone_return:
                peer.options += ["--zone", f"zone{number % ZONES}"]

    def certify(self, peer: Peer) -> list[str]:
        names = f"IP:127.0.0.1,URI:urn:peerq:peer:{self.rig.tool('cluster', 'id', peer.data).strip()}"
        files = self.rig.certify(peer.name, names, authority="authority", key="ed25519")
        return [*files, "--client-ca-file", "authority.crt"]

    def start(self) -> None:
        """Starts the peers that are not running, and does not wait for them."""
        for peer in self.peers:
            if peer not in self.running:
                peer.start()
                self.running.append(peer)

    def kill(self, peers: list[Peer]) -> None:
        for peer in peers:
            self.running.remove(peer)
            peer.kill()

    def processes(self) -> list[Process]:
        return [peer.process for peer in self.running]

    def signal_all(self, number: int) -> None:
        for process in self.processes():
            process.signal(number)

    def cpu_seconds(self) -> float:
        return sum(cpu_seconds_of(process.pid) for process in self.processes())

    def throttle(self, ended: threading.Event) -> None:
        """Pauses the peers once they have used their share of a period, as a container's CPU quota does."""
        limit = self.cpu_seconds()
        while not ended.is_set():
            period_end = time.monotonic() + QUOTA_PERIOD_SECONDS
            # An excess counts against the next period, but unused time is not saved.
            limit = min(limit, self.cpu_seconds()) + self.options.quota * QUOTA_PERIOD_SECONDS
            while (left := min(limit - self.cpu_seconds(), period_end - time.monotonic())) > 0:
                time.sleep(max(left, 0.002))
            if (pause := period_end - time.monotonic()) > 0:
                self.signal_all(signal.SIGSTOP)
                time.sleep(pause)
                self.signal_all(signal.SIGCONT)

    def longest_gap(self, peer: Peer, until: float, *target: object) -> float:
        """Sends a few messages a second, each after the previous one is acknowledged."""
        longest = 0.0
        while (began := time.monotonic()) < until:
            time.sleep(0.2)
            self.call(peer, "send", *target, "message")
            longest = max(longest, time.monotonic() - began)
        return longest

    def call(self, peer: Peer, *words: object) -> None:
        """Repeats a command until it succeeds, as the owner of the peer."""
        def is_over() -> bool:
            results.append(run(command, None, timeout=None))
            return results[-1].returncode == 0 or not all(map(Process.is_running, self.processes()))

        command = [self.rig.tool_path, "--server", peer.local, "--timeout", "30s", *words]
        results: list[subprocess.CompletedProcess[str]] = []
        eventually(is_over, self.options.timeout)
        if results[-1].returncode != 0:
            raise RuntimeError("\n".join([results[-1].stderr, *peer.process.output().splitlines()[-10:]]))

    def create_spread_queue(self) -> None:
        self.call(self.peers[0], "queue", "create", "spread", "--placement", "spread",
                  "--partitions", self.options.shards)

    def await_service(self) -> None:
        def use(peer: Peer) -> None:
            self.call(peer, "queue", "purge", "spread")
            self.call(peer, "send", "spread", "message")
            self.call(peer, "send", "shared", "message")

        with ThreadPoolExecutor(len(self.peers)) as pool:
            list(pool.map(use, self.running))


def measure_zone_return(options: argparse.Namespace, scheme: str) -> dict[str, float]:
    with ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(dir=options.dir))
        cluster = PinnedCluster(stack.enter_context(Rig(options.tool, Path(directory))), options, scheme)
        first = cluster.peers[0]
        targets = [["shared"], *(["spread", "--group", str(group)] for group in range(PRODUCER_GROUPS))]
        pool = stack.enter_context(ThreadPoolExecutor(len(targets) + 1))
        stack.callback(lambda: cluster.signal_all(signal.SIGKILL))  # This ends the calls of the pool.
        cluster.start()
        for peer in cluster.peers:  # All must have joined before the shards are placed.
            cluster.call(peer, "queue", "create", "shared")
        # A shard has one replica in each zone of two peers.
        cluster.call(first, "cluster", "shards", "--replicas-per-peer", (options.shards + 1) // 2)
        cluster.create_spread_queue()
        cluster.await_service()
        shards = {path.name for path in cluster.rig.directory.glob("*/shards/*")}
        if len(shards) < options.shards:
            raise RuntimeError(f"the cluster has {len(shards)} shards instead of {options.shards}")

        cluster.kill(cluster.peers[::ZONES])
        survivors = list(cluster.running)
        cluster.await_service()

        ended = threading.Event()
        stack.callback(ended.set)
        throttling = pool.submit(cluster.throttle, ended)
        cluster.start()
        until = time.monotonic() + options.seconds
        gaps = [pool.submit(cluster.longest_gap, survivors[index % len(survivors)], until, *target)
                for index, target in enumerate(targets)]
        cluster.await_service()  # The returned peers now connect to the leader of each shard.
        longest = max(gap.result() for gap in gaps)
        ended.set()
        throttling.result()
    return {"gap": longest}


def measure(options: argparse.Namespace, scheme: str) -> dict[str, float]:
    with ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(dir=options.dir))
        cluster = PinnedCluster(stack.enter_context(Rig(options.tool, Path(directory))), options, scheme)
        first = cluster.peers[0]
        cluster.rig.spawn(["taskset", "-c", options.core, "sh", "-c", "while :; do :; done"])
        cluster.start()
        cluster.call(first, "queue", "create", "shared")
        cluster.call(first, "cluster", "shards", "--replicas-per-peer", options.shards)

        began = time.monotonic()
        cluster.create_spread_queue()
        cluster.await_service()
        creation = time.monotonic() - began
        replicas = len(list((first.data / "shards").iterdir()))
        if replicas != options.shards:
            raise RuntimeError(f"a peer has {replicas} replicas instead of {options.shards}")

        cluster.kill(cluster.peers)
        began = time.monotonic()
        cluster.start()
        cluster.await_service()
        restart = time.monotonic() - began
    return {"creation": creation, "restart": restart}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tool", type=Path, help="the path of peerq")
    parser.add_argument("--shards", type=int, default=64, help="default: 64")
    parser.add_argument("--rounds", type=int, default=3, help="the figures are their medians; default: 3")
    parser.add_argument("--core", type=int, default=max(os.sched_getaffinity(0)), help="default: the last")
    parser.add_argument("--timeout", type=float, default=120, help="seconds for each command; default: 120")
    parser.add_argument("--dir", default=os.environ.get("PEERQ_BENCH_DIR"), help="where the peers store data")
    parser.add_argument("--zone-return", action="store_true", help="measure the gaps when a zone returns")
    parser.add_argument("--quota", type=float, default=0.3, help="its share of the core; default: 0.3")
    parser.add_argument("--seconds", type=float, default=30, help="how long its producers run; default: 30")
    options = parser.parse_args()
    if not 0 < options.quota <= 1:
        parser.error("--quota must be above 0 and at most 1")
    # Each send starts a process, which must not take its time from the peers.
    if options.zone_return and (other_cores := os.sched_getaffinity(0) - {options.core}):
        os.sched_setaffinity(0, other_cores)
    # SIGTERM must end the child processes too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    scenario = measure_zone_return if options.zone_return else measure
    times: dict[str, list[dict[str, float]]] = {"tcp": [], "tls": []}
    for number in range(1, options.rounds + 1):
        for scheme, rounds in times.items():
            rounds.append(scenario(options, scheme))
            figures = ", ".join(f"{phase} {seconds:.2f} s" for phase, seconds in rounds[-1].items())
            print(f"round {number}, {scheme}: {figures}", flush=True)
    ratios = []
    for phase in times["tcp"][0]:
        tcp, tls = (statistics.median(one[phase] for one in times[scheme]) for scheme in ("tcp", "tls"))
        if phase != "gap" or tls > HARMLESS_GAP_SECONDS:
            ratios.append(tls / tcp)
        print(f"{phase}, {options.shards} shards: tcp {tcp:.2f} s, tls {tls:.2f} s, ratio {tls / tcp:.2f}")
    return 0 if max(ratios, default=0) <= RATIO_MAX else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except RuntimeError as failure:
        sys.exit(str(failure))
