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
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

PEERS = 3
RATIO_MAX = 2.0
ZONES = 3
PRODUCER_GROUPS = 8
QUOTA_PERIOD_SECONDS = 0.1
HARMLESS_GAP_SECONDS = 2.0


def run(*command: object) -> str:
    words = [str(word) for word in command]
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(words)}: {done.stderr.strip()}")
    return done.stdout.strip()


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        ports = [one.getsockname()[1] for one in sockets]
    return ports


def kill(process: "subprocess.Popen[bytes]") -> None:
    process.kill()
    process.wait()


def cpu_seconds_of(pid: int) -> float:
    clock = ctypes.c_int()
    if (error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock))) != 0:
        raise OSError(error, os.strerror(error))
    return time.clock_gettime(clock.value)


class Cluster:
    def __init__(self, options: argparse.Namespace, scheme: str, directory: Path) -> None:
        self.peers = range(2 * ZONES if options.zone_return else PEERS)
        self.options = options
        self.directory = directory
        self.addresses = [f"{scheme}://127.0.0.1:{port}" for port in free_ports(len(self.peers))]
        self.credentials = self.make_certificates() if scheme == "tls" else self.make_key()
        self.processes: dict[int, "subprocess.Popen[bytes]"] = {}

    def make_key(self) -> list[list[object]]:
        key = self.directory / "cluster.key"
        run(self.options.tool, "user", "key", key)
        return [["--cluster-key-file", key]] * len(self.peers)

    def make_certificates(self) -> list[list[object]]:
        def issue(name: str, *more: object) -> tuple[Path, Path]:
            certificate, key = self.directory / f"{name}.crt", self.directory / f"{name}.key"
            run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-days", "1",
                "-subj", f"/CN={name}", "-keyout", key, "-out", certificate, *more)
            key.chmod(0o600)
            return certificate, key

        authority, authority_key = issue("authority")
        credentials: list[list[object]] = []
        for peer in self.peers:
            peer_id = run(self.options.tool, "cluster", "id", self.directory / f"data.{peer}")
            certificate, key = issue(f"peer{peer}", "-CA", authority, "-CAkey", authority_key,
                                     "-addext", "basicConstraints=CA:FALSE",
                                     "-addext", f"subjectAltName=IP:127.0.0.1,URI:urn:peerq:peer:{peer_id}")
            credentials.append(["--cert-file", certificate, "--cert-key-file", key,
                                "--client-ca-file", authority])
        return credentials

    def local_address(self, peer: int) -> str:
        return f"shm://{self.directory}/socket.{peer}"

    def start(self) -> None:
        """Starts the peers that are not running."""
        for peer, address in enumerate(self.addresses):
            if peer in self.processes:
                continue
            command = ["taskset", "-c", self.options.core, self.options.tool, "serve",
                       self.directory / f"data.{peer}", "--peer", ",".join(self.addresses),
                       "--listen", address, "--listen", self.local_address(peer), *self.credentials[peer]]
            if self.options.zone_return:
                command += ["--zone", f"zone{peer % ZONES}"]
            with open(self.directory / f"log.{peer}", "ab") as log:
                self.processes[peer] = subprocess.Popen(list(map(str, command)), stdout=log, stderr=log)

    def kill(self) -> None:
        while self.processes:
            kill(self.processes.popitem()[1])

    def signal_all(self, number: int) -> None:
        for process in list(self.processes.values()):
            process.send_signal(number)

    def cpu_seconds(self) -> float:
        return sum(cpu_seconds_of(process.pid) for process in list(self.processes.values()))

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

    def longest_gap(self, peer: int, until: float, *target: object) -> float:
        """Sends a few messages a second, each after the previous one is acknowledged."""
        longest = 0.0
        while (began := time.monotonic()) < until:
            time.sleep(0.2)
            self.call(peer, "send", *target, "message")
            longest = max(longest, time.monotonic() - began)
        return longest

    def call(self, peer: int, *words: object) -> None:
        """Repeats a command until it succeeds, as the owner of the peer."""
        deadline = time.monotonic() + self.options.timeout
        while True:
            try:
                run(self.options.tool, "--server", self.local_address(peer), "--timeout", "30s", *words)
                return
            except RuntimeError as error:
                processes = list(self.processes.values())
                has_ended = not processes or any(process.poll() is not None for process in processes)
                if has_ended or time.monotonic() >= deadline:
                    log = (self.directory / f"log.{peer}").read_text().splitlines()
                    raise RuntimeError("\n".join([str(error), *log[-10:]])) from None
                time.sleep(0.1)

    def await_service(self) -> None:
        def use(peer: int) -> None:
            self.call(peer, "queue", "purge", "spread")
            self.call(peer, "send", "spread", "message")
            self.call(peer, "send", "shared", "message")

        with ThreadPoolExecutor(len(self.peers)) as pool:
            list(pool.map(use, self.processes))


def measure_zone_return(options: argparse.Namespace, scheme: str) -> dict[str, float]:
    with ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(dir=options.dir))
        cluster = Cluster(options, scheme, Path(directory).resolve())
        targets = [["shared"], *(["spread", "--group", str(group)] for group in range(PRODUCER_GROUPS))]
        pool = stack.enter_context(ThreadPoolExecutor(len(targets) + 1))
        stack.callback(cluster.kill)
        cluster.start()
        for peer in cluster.peers:  # All must have joined before the shards are placed.
            cluster.call(peer, "queue", "create", "shared")
        # A shard has one replica in each zone of two peers.
        cluster.call(0, "cluster", "shards", "--replicas-per-peer", (options.shards + 1) // 2)
        cluster.call(0, "queue", "create", "spread", "--placement", "spread", "--partitions", options.shards)
        cluster.await_service()
        shards = {path.name for path in cluster.directory.glob("data.*/shards/*")}
        if len(shards) < options.shards:
            raise RuntimeError(f"the cluster has {len(shards)} shards instead of {options.shards}")

        for peer in cluster.peers[::ZONES]:
            kill(cluster.processes.pop(peer))
        survivors = list(cluster.processes)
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
        cluster = Cluster(options, scheme, Path(directory).resolve())
        busy_loop = ["taskset", "-c", str(options.core), "sh", "-c", "while :; do :; done"]
        stack.callback(kill, subprocess.Popen(busy_loop))
        stack.callback(cluster.kill)
        cluster.start()
        cluster.call(0, "queue", "create", "shared")
        cluster.call(0, "cluster", "shards", "--replicas-per-peer", options.shards)

        began = time.monotonic()
        cluster.call(0, "queue", "create", "spread", "--placement", "spread", "--partitions", options.shards)
        cluster.await_service()
        creation = time.monotonic() - began
        replicas = len(list((cluster.directory / "data.0" / "shards").iterdir()))
        if replicas != options.shards:
            raise RuntimeError(f"a peer has {replicas} replicas instead of {options.shards}")

        cluster.kill()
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
    options.tool = options.tool.resolve()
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
