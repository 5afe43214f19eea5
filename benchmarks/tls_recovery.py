#!/usr/bin/env python3
"""Compares how soon three peers with many shards serve over tcp:// and tls:// on a fraction of one core.

The peers are `peerq serve` processes on loopback that share one core with a busy loop. A cluster serves when
each peer has committed a change in every shard and has accepted a send to a shared and to a spread queue.
The exit status is 1 if a cluster does not serve in time, or if tls needs more than twice as long as tcp.
"""

import argparse
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

PEERS = 3
RATIO_MAX = 2.0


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


class Cluster:
    def __init__(self, options: argparse.Namespace, scheme: str, directory: Path) -> None:
        self.options = options
        self.directory = directory
        self.addresses = [f"{scheme}://127.0.0.1:{port}" for port in free_ports(PEERS)]
        self.credentials = self.make_certificates() if scheme == "tls" else self.make_key()
        self.processes: list["subprocess.Popen[bytes]"] = []

    def make_key(self) -> list[list[object]]:
        key = self.directory / "cluster.key"
        run(self.options.tool, "user", "key", key)
        return [["--cluster-key-file", key]] * PEERS

    def make_certificates(self) -> list[list[object]]:
        def issue(name: str, *more: object) -> tuple[Path, Path]:
            certificate, key = self.directory / f"{name}.crt", self.directory / f"{name}.key"
            run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-days", "1",
                "-subj", f"/CN={name}", "-keyout", key, "-out", certificate, *more)
            key.chmod(0o600)
            return certificate, key

        authority, authority_key = issue("authority")
        credentials: list[list[object]] = []
        for peer in range(PEERS):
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
        for peer, address in enumerate(self.addresses):
            command = ["taskset", "-c", self.options.core, self.options.tool, "serve",
                       self.directory / f"data.{peer}", "--peer", ",".join(self.addresses),
                       "--listen", address, "--listen", self.local_address(peer), *self.credentials[peer]]
            with open(self.directory / f"log.{peer}", "ab") as log:
                self.processes.append(subprocess.Popen(list(map(str, command)), stdout=log, stderr=log))

    def kill(self) -> None:
        while self.processes:
            kill(self.processes.pop())

    def call(self, peer: int, *words: object) -> None:
        """Repeats a command until it succeeds, as the owner of the peer."""
        deadline = time.monotonic() + self.options.timeout
        while True:
            try:
                run(self.options.tool, "--server", self.local_address(peer), "--timeout", "30s", *words)
                return
            except RuntimeError as error:
                has_ended = any(process.poll() is not None for process in self.processes)
                if has_ended or time.monotonic() >= deadline:
                    log = (self.directory / f"log.{peer}").read_text().splitlines()
                    raise RuntimeError("\n".join([str(error), *log[-10:]])) from None
                time.sleep(0.1)

    def await_service(self) -> None:
        def use(peer: int) -> None:
            self.call(peer, "queue", "purge", "spread")
            self.call(peer, "send", "spread", "message")
            self.call(peer, "send", "shared", "message")

        with ThreadPoolExecutor(PEERS) as pool:
            list(pool.map(use, range(PEERS)))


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
    options = parser.parse_args()
    options.tool = options.tool.resolve()
    # SIGTERM must end the child processes too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    times: dict[str, list[dict[str, float]]] = {"tcp": [], "tls": []}
    for number in range(1, options.rounds + 1):
        for scheme, rounds in times.items():
            rounds.append(measure(options, scheme))
            figures = ", ".join(f"{phase} {seconds:.2f} s" for phase, seconds in rounds[-1].items())
            print(f"round {number}, {scheme}: {figures}", flush=True)
    ratios = []
    for phase in ("creation", "restart"):
        tcp, tls = (statistics.median(one[phase] for one in times[scheme]) for scheme in ("tcp", "tls"))
        ratios.append(tls / tcp)
        print(f"{phase}, {options.shards} shards: tcp {tcp:.2f} s, tls {tls:.2f} s, ratio {tls / tcp:.2f}")
    return 0 if max(ratios) <= RATIO_MAX else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except RuntimeError as failure:
        sys.exit(str(failure))
