#!/usr/bin/env python3
"""Plays an example of docs/manual/cluster with real processes.

Usage: examples.py PEERQ kubernetes|scale_to_zero|systemd|credentials
       examples.py PEERQ instance PROGRAM   plays examples/instance.yaml with the program of the guide

Each instance has its own network namespace, and its own /etc, /run and /var/lib, so the command lines run
unchanged. Host names resolve only through that /etc/hosts, and no route leads out of the test's network.
"""

import contextlib
import os
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from deploys import manifest  # noqa: E402
from rig import PATIENCE, Process, Rig, json_lines, repeating, run, status_of, wait_until  # noqa: E402
from slow_link.network import SwitchedHost, add_switch, enter_sandbox  # noqa: E402

PAGES = Path(__file__).resolve().parents[3] / "docs/manual/cluster"
PAGE = (PAGES / "deployment.md").read_text(encoding="utf-8")
CLUSTER_PAGE = (PAGES / "cluster.md").read_text(encoding="utf-8")
INSTANCE_MANIFEST = (manifest.EXAMPLES / "instance.yaml").read_text(encoding="utf-8")
OWNER = ["--server", "shm:///var/lib/peerq/socket"]
GRACE_SECONDS = 30  # the default of Kubernetes
INSTANCES = 5
NAMES = [f"{letter}.example" for letter in "abcde"]
HOSTS = ("peerq-{}.peerq.default.svc", "peerq-{}.queue.example",
         "instance-{}.instance.default.svc.cluster.local")
MOUNT_AND_RUN = 'mount -n --bind "$1" /etc && mount -n --bind "$2/lib" /var/lib && ' \
                'mount -n --bind "$2/run" /run && shift 2 && exec "$@"'


def from_page(pattern: str) -> tuple[str, ...]:
    found = re.search(pattern, PAGE, re.M)
    assert found, f"docs/manual/cluster/deployment.md has no match for {pattern}"
    return found.groups()


class Site(Rig):
    """The network, the keys and the instances. They run the tool, unless the guide's `program` is given."""

    def __init__(self, tool: str, arguments: Callable[[int], list[str]], program: str = "") -> None:
        super().__init__(tool)
        self.program = [self.tool_path]
        self.manifest = PAGE
        if program:
            self.manifest = INSTANCE_MANIFEST
            self.program = ["env", "-C", manifest.find(r"workingDir: (.*)", self.manifest),
                            os.path.abspath(program)]
        self.arguments = arguments
        self.running: dict[int, Process] = {}
        self._make_etc()
        add_switch("10.0.0.254")
        self.hosts = [SwitchedHost(f"10.0.0.{number + 1}", self) for number in range(INSTANCES)]
        for name in (*range(INSTANCES), "client"):
            self.empty_disk(name)

    def _make_etc(self) -> None:
        keys = self.directory / "etc/peerq"
        keys.mkdir(parents=True)
        hosts = (f"10.0.0.{n + 1} {host.format(n)}\n" for n in range(INSTANCES) for host in HOSTS)
        names = (f"10.0.0.{n + 1} {name}\n" for n, name in enumerate(NAMES))
        (self.directory / "etc/hosts").write_text("".join([*hosts, *names]))
        (self.directory / "etc/nsswitch.conf").write_text("hosts: files\n")
        if os.path.exists("/etc/ld.so.cache"):
            shutil.copy("/etc/ld.so.cache", self.directory / "etc")
        (commands,) = from_page(r"^```sh\n(peerq cluster credentials[^`]*)")
        script = f'peerq() {{ {shlex.quote(self.tool_path)} "$@"; }}\n{commands}'
        run(["sh", "-ec", script], cwd=keys)
        (mode,) = from_page(r"defaultMode: (\d+)")
        for file in keys.iterdir():
            file.chmod(int(mode, 8))

    def empty_disk(self, name: int | str) -> None:
        shutil.rmtree(self.directory / f"disk-{name}", ignore_errors=True)
        for folder in ("lib", "run"):
            (self.directory / f"disk-{name}" / folder / "peerq").mkdir(parents=True)

    def start_tool(self, machine: int | str, *arguments: str, **options: Any) -> Process:
        return self.start_program(machine, self.tool_path, *arguments, **options)

    def start_program(self, machine: int | str, *command: str, **options: Any) -> Process:
        """Starts a program in an instance, or on the clients' machine."""
        mounts = ["unshare", "--mount", "sh", "-c", MOUNT_AND_RUN, "sh", self.directory / "etc",
                  self.directory / f"disk-{machine}"]
        with self.hosts[machine].entered() if isinstance(machine, int) else contextlib.nullcontext():
            return self.spawn([*mounts, *command], machine, **options)

    def call(self, machine: int | str, *arguments: str) -> tuple[int, str]:
        """Returns the exit status and the standard output."""
        with tempfile.TemporaryFile("w+") as output:
            status = self.start_tool(machine, *arguments, stdout=output).wait()
            output.seek(0)
            return status, output.read()

    def output_of(self, *arguments: str, machine: int | str = "client", statuses: Sequence[int] = ()) -> str:
        status, output = self.call(machine, *arguments)
        assert status in (statuses or [0]), f"peerq {' '.join(arguments)} ended with {status}"
        return output

    def execute(self, number: int, *arguments: str, **options: Any) -> str:
        return self.output_of(*OWNER, *arguments, machine=number, **options)

    def start(self, number: int, **options: Any) -> None:
        self.running[number] = self.start_program(number, *self.program, *self.arguments(number), **options)

    def scale(self, count: int, awaits_readiness: bool = True) -> None:
        """Starts and stops the pods at once, and treats their volumes as the manifest says."""
        surplus = [number for number in self.running if number >= count]
        for number in surplus:
            self.running[number].signal()
        for number in surplus:
            self.running.pop(number).finish(idle=GRACE_SECONDS)
            if re.search(r"whenScaled: Delete", PAGE):
                self.empty_disk(number)
        for number in set(range(count)) - set(self.running):
            self.start(number)
        if awaits_readiness:
            self.await_ready(*range(count))

    def probe(self, number: int, kind: str) -> int | None:
        """Returns the HTTP status, if there is an answer. Like the kubelet, it checks no certificate."""
        assert self.running[number].is_running(), f"instance {number} has exited"
        get = manifest.find(rf"{kind}Probe:\n +httpGet: {{scheme: HTTPS, port: (.*)}}", self.manifest)
        port, path = get.split(", path: ")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        return status_of(f"10.0.0.{number + 1}:{port}", "GET", path, tls=context)

    def await_ready(self, *numbers: int) -> None:
        def is_ready() -> bool:
            assert self.probe(number, "liveness") == 200, f"instance {number} failed its liveness probe"
            return self.probe(number, "readiness") == 200

        for number in numbers:
            wait_until(lambda: self.probe(number, "liveness"), f"instance {number} answers")
            wait_until(is_ready, f"instance {number} is ready")

    def members(self) -> list[dict[str, Any]]:
        """The exit status is 3 while a shard is between two leaders."""
        return json_lines(self.execute(0, "--json", "cluster", "status", statuses=(0, 3)))


class Load:
    """A sender and a receiver of one queue, each a single client that lasts for the whole test."""

    def __init__(self, site: Site, login: Sequence[str], queue: str) -> None:
        self.queue = queue
        self.output = site.directory / f"{queue}.received"
        self.acknowledged = 0
        self.longest_wait = 0.0
        with open(self.output, "w", encoding="utf-8") as output:
            self.receiver = site.start_tool("client", *login, "receive", queue, "--follow", stdout=output)
        self.sending = site.enter_context(contextlib.ExitStack())
        self.sender = site.start_tool("client", *login, "--json", "send", queue, stdout=subprocess.PIPE)
        self.sending.enter_context(repeating(self._send, pause=0.02))

    def _send(self) -> None:
        began = time.monotonic()
        self.sender.tell(self.acknowledged)
        assert '"id"' in self.sender.stdout.readline(), f"a send to {self.queue} has failed"
        self.longest_wait = max(self.longest_wait, time.monotonic() - began)
        self.acknowledged += 1

    def await_progress(self) -> None:
        goal = self.acknowledged + 10
        wait_until(lambda: self.acknowledged >= goal, "more messages are sent")
        assert self.receiver.is_running(), f"a receive from {self.queue} has failed"

    def finish(self) -> None:
        self.sending.close()
        self.sender.finish()
        sent = {str(number) for number in range(self.acknowledged)}
        wait_until(lambda: set(self.output.read_text().split()) == sent, f"all of {self.queue} has arrived")
        repeats = len(self.output.read_text().split()) - len(sent)
        print(f"{self.queue}: {len(sent)} messages, none lost, {repeats} received twice, "
              f"longest send {self.longest_wait:.2f} s")


def kubernetes_arguments(number: int) -> list[str]:
    (items,) = from_page(r"^ +args:\n((?: +- .*\n)+)")
    return [item.replace("$(POD)", f"peerq-{number}") for item in re.findall(r"- (.*)", items)]


def instance_arguments(number: int) -> list[str]:
    return manifest.command(INSTANCE_MANIFEST, {"$(POD)": f"instance-{number}"})[1:]


def systemd_arguments(number: int) -> list[str]:
    (line,) = from_page(r"^ExecStart=/usr/bin/peerq ((?:.*\\\n)*.*)")
    return line.replace("\\\n", "").replace("%H", f"peerq-{number}.queue.example").split()


def start_load(site: Site, *options: str) -> list[Load]:
    key = site.tool("user", "key", "etc/shop.key").strip()
    site.execute(0, "user", "add", "shop", "--key", key)
    site.execute(0, "user", "grant", "shop", "*", "send", "receive")
    site.execute(0, "queue", "create", "orders")
    site.execute(0, "queue", "create", "events", "--placement", "spread", "--partitions", "64")
    servers = ",".join(re.findall(r"- --peer=(.*)", PAGE))
    login = ["--server", servers, "--ca-file", "/etc/peerq/cluster.public.pem", "--user", "shop",
             "--key-file", "/etc/shop.key", *options]
    return [Load(site, login, queue) for queue in ("orders", "events")]


def play_kubernetes(site: Site) -> None:
    site.scale(3)
    loads = start_load(site)

    def check_step(name: str, count: int) -> dict[str, int]:
        """Returns the id at each address, once there are `count` members that all hold replicas."""
        def is_settled() -> bool:
            members = site.members()
            moving = [replica for shard in members[0]["shards"] for replica in shard["replicas"]
                      if replica["state"] != "member"]
            return (len(members) == count and not moving and all(member["replicas"] for member in members)
                    and all(shard["leader"] for shard in members[0]["shards"]))

        wait_until(is_settled, f"the cluster has settled after the step: {name}")
        for load in loads:
            load.await_progress()
        print(f"{name}: longest send so far {max(load.longest_wait for load in loads):.2f} s", flush=True)
        return {member["address"]: member["peer"] for member in site.members()}

    check_step("start 3", 3)
    site.scale(5)
    grown = check_step("grow to 5", 5)

    site.running.pop(1).kill()
    site.empty_disk(1)
    site.start(1)
    site.await_ready(1)
    replaced = check_step("wipe one", 5)
    changed = [address for address, peer in replaced.items() if grown[address] != peer]
    assert changed == ["tls://peerq-1.peerq.default.svc:7400"], f"these have new ids: {changed}"

    for number in reversed(range(INSTANCES)):
        site.running[number].signal()
        site.running[number].finish(idle=GRACE_SECONDS)
        site.start(number)
        site.await_ready(number)
    assert check_step("restart all", 5) == replaced, "a restart has changed the members"

    leaves = {int(number): site.start_tool(int(number), *command.split())
              for number, command in re.findall(r"^kubectl exec peerq-(\d) -- peerq (.* leave)", PAGE, re.M)}
    assert sorted(leaves) == [3, 4], "the page should let the instances 3 and 4 leave"
    for number, leave in leaves.items():
        leave.finish()
        address = f"tls://peerq-{number}.peerq.default.svc:7400"
        holders = {replica["peer"] for shard in site.members()[0]["shards"] for replica in shard["replicas"]}
        assert replaced[address] not in holders, f"instance {number} has left before its replicas"
    site.scale(int(*from_page(r"kubectl scale statefulset peerq --replicas (\d)")))
    for number in re.findall(r"data-peerq-(\d)", *from_page(r"kubectl delete pvc (.*)")):
        site.empty_disk(int(number))
    check_step("shrink to 3", 3)
    site.scale(4)
    check_step("grow again", 4)
    for load in loads:
        load.finish()


def play_scale_to_zero(site: Site) -> None:
    site.scale(3)
    loads = start_load(site, "--timeout", f"{PATIENCE}s")  # their calls wait through the outages
    site.execute(0, "queue", "create", "backlog")
    backlog = [f"waiting-{number}" for number in range(100)]
    site.execute(0, "send", "backlog", *backlog)
    for steps in ([0], [0, 1]):
        for load in loads:
            load.await_progress()
        for count in steps:
            site.scale(count, awaits_readiness=False)
            time.sleep(2)
        site.scale(3)
        assert "backlog" in site.execute(0, "queue", "list"), "the queues are gone"
    kept = site.execute(0, "receive", "backlog", "--count", "101", "--wait", "2s").split()
    assert sorted(kept) == sorted(backlog), "the backlog has changed"
    for load in loads:
        load.await_progress()
        load.finish()


def play_instance(site: Site) -> None:
    """The first pod waits alone. Later a client sends a job before each step of a rolling update."""
    def processed() -> set[str]:
        logs = ((site.directory / f"{number}.log").read_text() for number in range(3))
        return set(re.findall(r"^processed (.*)", "".join(logs), re.M))

    site.start(0)
    wait_until(lambda: site.probe(0, "liveness"), "the first pod answers")
    time.sleep(3)  # it has now asked for the others several times
    assert (site.probe(0, "liveness"), site.probe(0, "readiness")) == (200, 503), "a lone pod's probes"
    site.scale(3)
    login = ["--server", ",".join(instance_arguments(0)[-3:]), "--credentials-file", "/etc/peerq/cluster.pem"]
    for number in reversed(range(3)):
        site.running[number].wait_for("started\n")
        site.output_of(*login, "send", "jobs", f"job-{number}")
        wait_until(lambda: f"job-{number}" in processed(), "the job is processed")
        site.running[number].signal()
        site.running[number].finish(idle=GRACE_SECONDS)
        site.start(number)
        site.await_ready(number)


def play_systemd(site: Site) -> None:
    for number in range(3):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as supervisor:
            supervisor.bind(f"{site.directory}/disk-{number}/run/notify")
            supervisor.settimeout(PATIENCE)
            site.start(number, env={**os.environ, "NOTIFY_SOCKET": "/run/notify"})
            while supervisor.recv(100) != b"READY=1":
                pass
    site.await_ready(0, 1, 2)
    status = site.output_of("--server", "shm:///run/peerq/socket", "--json", "cluster", "status", machine=0)
    assert len(status.splitlines()) == 3, "there is no cluster"


def cluster_command(beginning: str) -> list[str]:
    """The arguments of the first such command in cluster.md, with its files on the machine's disk."""
    lines = CLUSTER_PAGE.replace("\\\n", "").splitlines()
    line = next(line for line in lines if line.startswith(f"peerq {beginning}"))
    return [f"/var/lib/peerq/{word}" if word in ("data", "cluster.pem") else word
            for word in shlex.split(line, comments=True)[1:]]


def credentials_arguments(number: int) -> list[str]:
    arguments = cluster_command("serve")
    arguments[arguments.index("--address") + 1] = f"tls://{NAMES[number]}:7400"
    return arguments


def play_credentials(site: Site) -> None:
    def copy_to(number: int) -> None:
        shutil.copy(site.directory / "disk-client/lib/peerq/cluster.pem",
                    site.directory / f"disk-{number}/lib/peerq")

    def is_foreign_peer_refused() -> bool:
        tool(*site.arguments(4), "--forming-timeout", "2s", machine=4, statuses=[3])
        return "belongs to another cluster" in (site.directory / "4.log").read_text()

    def has_members(count: int) -> bool:
        exit_status, output = site.call("client", "--json", *status)
        return exit_status == 0 and [row["state"] for row in json_lines(output)] == ["member"] * count

    tool = site.output_of
    tool(*cluster_command("cluster credentials"))
    for number in range(3):
        copy_to(number)
        site.start(number)
    status = cluster_command("--server tls://a.example:7400 --credentials-file")
    wait_until(lambda: has_members(3), "the cluster has formed")

    servers = ",".join(f"tls://{name}:7400" for name in NAMES[:3])
    public = ["--server", servers, "--ca-file", "/var/lib/peerq/cluster.public.pem"]
    owner = status[:-2]
    tool(*owner, "queue", "create", "orders")
    tool(*public, "cluster", "status", statuses=[4])
    tool(*public, "send", "orders", "refused", statuses=[4])
    tool(*cluster_command("cluster credentials"), NAMES[4], machine=4)
    wait_until(is_foreign_peer_refused, "a peer with another cluster's file is told so")
    tool(*status, machine=4, statuses=[4])

    tool(*owner, "user", "add", "shop", "--key=" + tool("user", "key", "/run/shop.key").strip())
    tool(*owner, "user", "grant", "shop", "orders", "send", "receive")
    user = [*public, "--user", "shop", "--key-file", "/run/shop.key"]
    load = Load(site, user, "orders")
    load.await_progress()
    tool("cluster", "credentials", "--renew", "/var/lib/peerq/cluster.pem", NAMES[3])
    trust = ssl.create_default_context(cafile=site.directory / "disk-client/lib/peerq/cluster.public.pem")

    def presents_new_host(number: int) -> bool:
        with (socket.create_connection((f"10.0.0.{number + 1}", 7400), PATIENCE) as plain,
              trust.wrap_socket(plain, server_hostname=NAMES[number]) as secure):
            return NAMES[3] in str(secure.getpeercert())

    for number in range(3):
        assert not presents_new_host(number), "the peers share one file"
        copy_to(number)
        wait_until(lambda: presents_new_host(number), f"instance {number} uses the renewed file")
        tool(*user, "queue", "list")
        load.await_progress()
    copy_to(3)
    site.start(3)
    wait_until(lambda: has_members(4), "the added host has joined")
    load.await_progress()
    load.finish()


def main() -> None:
    enter_sandbox(needs_tun=False)
    for name in ("PEERQ_SERVER", "PEERQ_USER", "NOTIFY_SOCKET", "JOURNAL_STREAM"):
        os.environ.pop(name, None)
    examples = {"kubernetes": (kubernetes_arguments, play_kubernetes),
                "scale_to_zero": (kubernetes_arguments, play_scale_to_zero),
                "instance": (instance_arguments, play_instance),
                "systemd": (systemd_arguments, play_systemd),
                "credentials": (credentials_arguments, play_credentials)}
    arguments, play = examples[sys.argv[2]]
    with Site(sys.argv[1], arguments, *sys.argv[3:]) as site:
        play(site)


if __name__ == "__main__":
    main()
