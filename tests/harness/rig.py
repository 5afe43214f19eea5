"""Starts and ends the processes, servers and clusters of all Python tests, and waits for them.

A test waits for a signal, such as a line of output or a state, and does not sleep. Whatever must happen has
one limit, PATIENCE, which only a failing test reaches.
"""

from __future__ import annotations

import contextlib
import http.client
import itertools
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

T = TypeVar("T")

PATIENCE = 60  # seconds
ROOT = Path(__file__).resolve().parents[2]

_reserved_ports: list[socket.socket] = []


def eventually(condition: Callable[[], T], seconds: float = PATIENCE) -> T:
    """Calls `condition` until its value is true or the time is up, and returns its last value."""
    began = time.monotonic()
    while not (value := condition()) and (waited := time.monotonic() - began) < seconds:
        # A short wait ends promptly, and a long one leaves the processor to what it waits for.
        time.sleep(min(max(waited / 20, 0.01), 0.25))
    return value


def wait_until(condition: Callable[[], T | None], what: str = "the condition") -> T:
    """As `eventually`, but fails the test when the time is up."""
    if not (value := eventually(condition)):
        raise AssertionError(f"gave up waiting after {PATIENCE} s: {what}")
    return value


@contextlib.contextmanager
def repeating(step: Callable[[], object], pause: float) -> Iterator[None]:
    """Repeats the step on another thread until it fails or the block ends, which then raises its error."""
    def repeat() -> None:
        while not stop.wait(pause):
            step()

    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
            running.result()


def free_ports(count: int) -> list[int]:
    """Ports on loopback that the kernel gives to no other test while this process runs.

    Each stays bound to a socket that never listens, beside which a server with SO_REUSEADDR can.
    """
    holders = [socket.socket() for _ in range(count)]
    for holder in holders:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
    _reserved_ports.extend(holders)
    return [holder.getsockname()[1] for holder in holders]


def free_addresses(count: int, scheme: str = "tcp") -> list[str]:
    return [f"{scheme}://127.0.0.1:{port}" for port in free_ports(count)]


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode()

    def json(self) -> Any:
        return json.loads(self.body)

    def cookie(self) -> str:
        """The header Cookie that a browser would send next."""
        return "; ".join(each.partition(";")[0] for each in self.headers.get_all("Set-Cookie", []))


def request(endpoint: str, method: str, path: str, body: str | bytes | None = None,
            headers: dict[str, str] | None = None, tls: ssl.SSLContext | None = None) -> Response:
    """Sends one HTTP request as it is, on a new connection."""
    host = endpoint.rpartition("//")[2]
    connection = (http.client.HTTPSConnection(host, timeout=PATIENCE, context=tls) if tls
                  else http.client.HTTPConnection(host, timeout=PATIENCE))
    with contextlib.closing(connection):
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())


def status_of(*arguments: Any, **options: Any) -> int | None:
    """The status of a `request`, or None if the server does not answer."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        return request(*arguments, **options).status
    return None


def run(command: Sequence[object], status: int | None = 0,
        **options: Any) -> subprocess.CompletedProcess[Any]:
    """Runs a program to its end, and checks its exit status unless `status` is None."""
    defaults: dict[str, Any] = {"input": "", "text": True, "timeout": PATIENCE}
    done = subprocess.run(list(map(str, command)), capture_output=True, **defaults | options)
    assert status in (None, done.returncode), \
        f"{done.args} ended with status {done.returncode}, not {status}:\n{done.stdout}{done.stderr}"
    return done


def json_lines(text: str) -> list[Any]:
    return [json.loads(line) for line in text.splitlines()]


def state_of(task: Path | str) -> str:
    """The letter for the state of a process or thread below /proc: R, S, Z and so on, or X if it is gone."""
    with contextlib.suppress(OSError, IndexError):
        return Path("/proc", task, "stat").read_text().rpartition(") ")[2][0]
    return "X"


class Process:
    """A program in a process group of its own. It is killed at the latest when the starting thread ends.

    Its output and errors are appended to `log`. The options are those of Popen, and can redirect the output.
    """

    def __init__(self, command: Sequence[object], log: Path, **options: Any) -> None:
        self.log = log
        with log.open("a") as file:
            options.setdefault("stdout", file)
            self._process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *map(str, command)],
                                             stdin=subprocess.PIPE, stderr=file, text=True,
                                             start_new_session=True, **options)
        self.pid = self._process.pid
        self.stdout: Any = self._process.stdout
        self._stdin: Any = self._process.stdin

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def status(self) -> int | None:
        return self._process.poll()

    def is_running(self) -> bool:
        return self.status() is None

    def memory_in_kib(self) -> dict[str, int]:
        status = Path(f"/proc/{self.pid}/status").read_text()
        return {name: int(size) for name, size in re.findall(r"(\w+):\s*(\d+) kB", status)}

    def tell(self, line: object) -> None:
        print(line, file=self._stdin, flush=True)

    def wait_for(self, text: str, times: int = 1, idle: float = PATIENCE) -> None:
        """Waits until the program has printed the text so many times. For `idle`, see `finish`."""
        self._wait_until(lambda: self.output().count(text) >= times, repr(text), idle)

    def wait_for_match(self, pattern: str) -> re.Match[str]:
        return self._wait_until(lambda: re.search(pattern, self.output()), pattern)

    def wait(self, timeout: float = PATIENCE) -> int:
        """Ends the program's input, and returns its exit status."""
        self._stdin.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self._process.wait(timeout)
        raise AssertionError(f"the program still runs after {timeout:.0f} s:\n{self.output()[-8000:]}")

    def finish(self, status: int = 0, idle: float | None = None) -> str:
        """Ends the program's input, waits for this exit status, and returns the output.

        `idle` limits the seconds that the program spends waiting, as for a timeout. They leave out the time
        in which a thread has or wants the processor, so that a busy machine does not add to them.
        """
        if idle is not None:
            self._stdin.close()
            self._wait_until(lambda: not self.is_running(), "the exit", idle)
        ended = self.wait()
        assert ended == status, f"the exit status is {ended}, not {status}:\n{self.output()[-8000:]}"
        return self.output()

    def signal(self, number: int = signal.SIGTERM) -> None:
        self._process.send_signal(number)

    def stop(self) -> int:
        """Sends SIGTERM, and returns the exit status."""
        self.signal()
        return self.wait()

    def terminate(self, status: int = 0) -> str:
        """Sends SIGTERM, and goes on as `finish`."""
        self.signal()
        return self.finish(status)

    def freeze(self) -> None:
        """Sends SIGSTOP, and returns when all threads have stopped."""
        self.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def thaw(self) -> None:
        self.signal(signal.SIGCONT)

    def kill(self) -> None:
        """Kills the program and its children."""
        if self._process.returncode is None:  # once it has been reaped, its id may belong to another process
            os.killpg(self.pid, signal.SIGKILL)
        self.wait()

    def _wait_until(self, condition: Callable[[], T | None], what: str, idle: float = PATIENCE) -> T:
        looked_at = time.monotonic()

        def is_over() -> bool:
            nonlocal idle, looked_at
            before, looked_at = looked_at, time.monotonic()
            if idle < PATIENCE and self._is_idle():
                idle -= looked_at - before
            return bool(condition()) or not self.is_running() or idle < 0

        eventually(is_over)
        value = condition()
        assert value, f"gave up waiting for {what}; the status is {self.status()}:\n{self.output()[-8000:]}"
        return value

    def _is_idle(self) -> bool:
        with contextlib.suppress(OSError):
            return all(state_of(thread) == "S" for thread in Path(f"/proc/{self.pid}/task").iterdir())
        return False


class Rig(contextlib.ExitStack):
    """A directory, by default a temporary one, and the programs that run in it until the rig is closed.

    `tool` is the path of the program peerq. `address` is where the server of `serve` listens.
    """

    def __init__(self, tool: Path | str, directory: Path | None = None) -> None:
        super().__init__()
        self.tool_path = os.path.abspath(tool)
        if directory is None:
            # The children of a killed program, or a service that a thread is closing, may still write files.
            temporary = tempfile.TemporaryDirectory(prefix="peerq.", ignore_cleanup_errors=True)
            directory = Path(self.enter_context(temporary))
            self.push(lambda failure, *_: print(self.logs(), file=sys.stderr) if failure else None)
        self.directory = directory.absolute()
        directory.mkdir(parents=True, exist_ok=True)
        self.address = f"shm://{self.directory}/socket"
        self._numbers = itertools.count(1)

    def spawn(self, command: Sequence[object], name: object = None, **options: Any) -> Process:
        """Starts a program that logs to NAME.log, or else to a file of its own."""
        options.setdefault("cwd", self.directory)
        log = self.directory / f"{next(self._numbers) if name is None else name}.log"
        process = Process(command, log, **options)
        self.callback(process.kill)
        return process

    def serve(self, *options: object, listen: str = "", wrapper: Sequence[object] = ()) -> Process:
        """Starts a server for the directory `data`, and waits until it listens. `wrapper` runs the tool."""
        command = [self.tool_path, "serve", "data", "--listen", listen or self.address, *options]
        server = self.spawn([*wrapper, *command])
        server.wait_for("listening on")
        return server

    def tool(self, *arguments: object, status: int | None = 0, **options: Any) -> str:
        """Runs the tool to its end, and returns its standard output."""
        return str(run([self.tool_path, *arguments], status, cwd=self.directory, **options).stdout)

    def write(self, name: str, text: str = "") -> None:
        """Writes a file that only its owner can read, as the tool requires of a secret."""
        (self.directory / name).touch(0o600)
        (self.directory / name).write_text(text, encoding="utf-8")

    def certify(self, name: str, hosts: str = "IP:127.0.0.1", authority: str = "",
                key: str = "ec -pkeyopt ec_paramgen_curve:P-256") -> list[str]:
        """Writes NAME.crt and NAME.key, and returns the server's options for them.

        It is self-signed, unless `authority` names an earlier certificate.
        """
        issuer = f"-CA {authority}.crt -CAkey {authority}.key -addext basicConstraints=CA:FALSE"
        run(f"openssl req -x509 -newkey {key} -nodes -subj /CN={name} -keyout {name}.key -out {name}.crt "
            f"-addext subjectAltName={hosts} {issuer if authority else ''}".split(), cwd=self.directory)
        return ["--cert-file", f"{name}.crt", "--cert-key-file", f"{name}.key"]

    def logs(self) -> str:
        """The end of what each program has printed."""
        return "".join(f"--- {log.name}\n{log.read_text(errors='replace')[-8000:]}"
                       for log in sorted(self.directory.glob("*.log")))


class Peer:
    """One `peerq serve` that can be started again. Its owner reaches it at `local`, without a login."""

    process: Process

    def __init__(self, rig: Rig, name: str, listen: str = "") -> None:
        self.name = name
        self.data = rig.directory / name
        self.local = f"shm://{rig.directory}/{name}.sock"
        self.address = listen or self.local
        self.options: list[object] = ["--listen", listen] if listen else []
        self.wrapper: list[object] = []
        self.endpoint = ""  # of its HTTP listener, if it has one
        self._rig = rig

    def start(self) -> None:
        http = ["--http", self.endpoint] if self.endpoint else []
        command = [self._rig.tool_path, "serve", self.data, *http, *self.options, "--listen", self.local]
        self.process = self._rig.spawn([*self.wrapper, *command])

    def wait_until_listening(self) -> None:
        """The endpoint then has its port, which it keeps after a restart."""
        self.process.wait_for("listening on shm")
        if self.endpoint:
            self.endpoint = self.process.wait_for_match(r"listening on (http\S+)\s")[1]

    def tool(self, *arguments: object, **options: Any) -> str:
        return self._rig.tool("--server", self.local, *arguments, **options)

    def kill(self) -> None:
        self.process.kill()


class Cluster:
    """The peers a, b, c and so on, which reach each other by `scheme`. `options` are those of `serve`."""

    def __init__(self, rig: Rig, scheme: str = "shm", *options: object, size: int = 3) -> None:
        self.rig = rig
        listeners = [""] * size if scheme == "shm" else free_addresses(size, scheme)
        self.peers = [Peer(rig, name, listen) for name, listen in zip("abcdefg", listeners)]
        self.addresses = [peer.address for peer in self.peers]
        self.advertised = self.advertise()
        for peer, address in zip(self.peers, self.advertised):
            peer.options += options
            if size > 1:
                peer.options += ["--address", address, "--peer", ",".join(self.advertised)]

    def advertise(self) -> list[str]:
        """The addresses by which the peers know each other."""
        return self.addresses

    def start(self) -> None:
        """Starts all peers, and waits until they listen."""
        for peer in self.peers:
            peer.start()
        for peer in self.peers:
            peer.wait_until_listening()

    def tool(self, *arguments: object, **options: Any) -> str:
        """Runs the tool as the owner, through any peer that runs."""
        servers = ",".join(peer.local for peer in self.peers if peer.process.is_running())
        return self.rig.tool("--server", servers, *arguments, **options)

    def leader(self, asked: Peer | None = None) -> Peer:
        """Waits until the cluster, or that peer, knows a leader."""
        return self.peers[self.advertised.index(leader_address((asked or self).tool))]


def leader_address(tool: Callable[..., str]) -> str:
    """Waits until `cluster status` names a leader. During an election, the command fails."""
    def leaders() -> list[str]:
        rows = json_lines(tool("--json", "cluster", "status", status=None))
        return [row["address"] for row in rows if row.get("role") == "leader"]

    return wait_until(leaders, "a leader")[0]
