"""Events that could put two clusters behind the service name, or turn its clients away."""

import itertools
import signal
import subprocess
import threading
import time

from deploys.hosting import FOUNDERS, SERVICE, SERVICE_NAME, Instance, Platform, ip
from waiting import LIMIT_SECONDS, wait_until


def tool_at(platform: Platform, address: str) -> list[str]:
    return [platform.tool, "--server", address, "--credentials-file", str(platform.credentials)]


def replace_founders(platform: Platform) -> tuple[list[Instance], list[Instance]]:
    """Returns the founders, which have left and removed their directories, and their successors."""
    founders = platform.running()
    newer = platform.add(FOUNDERS)
    platform.stop(founders)
    assert not any(instance.directory.exists() for instance in founders), "a leave has failed"
    return founders, newer


def finish_rollback(platform: Platform, founders: list[Instance], newer: list[Instance]) -> None:
    platform.start(founders)
    assert list(platform.members()) == founders + newer, "the founders are in a second cluster"
    platform.stop(newer)


def roll_back(platform: Platform) -> None:
    """The founders start again with their first arguments."""
    finish_rollback(platform, *replace_founders(platform))


def roll_back_unreachable(platform: Platform) -> None:
    """No member reaches the founders until they have formed a second cluster."""
    def change_routes(verb: str) -> None:
        for member in newer:
            with member.host.entered():
                ip("".join(f"route {verb} unreachable {founder.ip}\n" for founder in founders))

    founders, newer = replace_founders(platform)
    change_routes("add")
    for founder in founders:
        founder.start()
    wait_until(lambda: all(founder.is_ready() for founder in founders), "a second cluster")
    change_routes("delete")
    wait_until(lambda: all(founder.request("GET", "/readyz") == 503 for founder in founders),
               "the second cluster to be unready")
    statuses = [founder.request("POST", "/jobs", "probe") for founder in founders]
    assert statuses == [503] * FOUNDERS, f"the second cluster answers sends with {statuses}"
    for founder in founders:
        platform.kill(founder)
        founder.directory.rename(founder.directory.with_suffix(".second"))
    finish_rollback(platform, founders, newer)


def stray_records(platform: Platform) -> None:
    """The name also leads to another cluster with the same credentials file."""
    def count_members(instance: Instance) -> int:
        command = [*tool_at(platform, instance.address), "--json", "cluster", "status"]
        return len(subprocess.run(command, capture_output=True, timeout=LIMIT_SECONDS).stdout.splitlines())

    added = [Instance(platform, len(platform.instances) + offset) for offset in range(FOUNDERS + 1)]
    platform.instances += added
    *strays, joiner = added
    for stray in strays:
        command = [platform.tool, "serve", stray.directory, "--auto-join", "--address", stray.address,
                   "--credentials-file", platform.credentials, *(f"--peer={one.address}" for one in strays)]
        with stray.host.entered(), open(stray.log, "ab") as log:
            stray.process = subprocess.Popen(command, stdout=log, stderr=log)
    platform.publish_names()
    wait_until(lambda: all(count_members(stray) == FOUNDERS for stray in strays), "the other cluster")
    joiner.start()
    joiner.await_exit(status=1)
    assert "two clusters" in joiner.log.read_text(), f"the refusal gives no reason; see {joiner.log}"
    assert count_members(strays[0]) == count_members(platform.instances[0]) == FOUNDERS, "a peer was added"
    for stray in strays:
        stray.process.kill()
        stray.await_exit(-signal.SIGKILL)
    platform.start([joiner])


def clients_of_the_name(platform: Platform) -> None:
    """One client lasts, and others connect for each message, while removed peers stay in the name."""
    def send_once(*arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*tool, "send", "named", *arguments], capture_output=True, text=True)

    def send_numbers() -> None:
        assert lasting.stdin and lasting.stdout
        for number in itertools.count(step=2):
            print(number, file=lasting.stdin, flush=True)
            if '"id"' not in lasting.stdout.readline():
                return failures.append("the lasting client has failed")
            if (once := send_once(str(number + 1))).returncode != 0:
                return failures.append(once.stderr)
            sent.extend([str(number), str(number + 1)])
            if is_done.wait(0.2):
                return None

    tool = tool_at(platform, SERVICE)
    subprocess.run([platform.tool, "cluster", "credentials", "--renew", platform.credentials, SERVICE_NAME],
                   capture_output=True, check=True)
    platform.run_tool("queue", "create", "named")
    wait_until(lambda: send_once("first").returncode == 0, "the renewed certificate")
    sent = ["first"]
    failures: list[str] = []
    is_done = threading.Event()
    with subprocess.Popen([*tool, "--json", "send", "named"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as lasting:
        sender = threading.Thread(target=send_numbers)
        sender.start()
        try:
            for old in platform.running():
                platform.add()
                old.stop_sending()
                subprocess.run([*tool_at(platform, old.address), "cluster", "leave"], check=True,
                               capture_output=True, timeout=LIMIT_SECONDS)
                time.sleep(3)
                platform.kill(old)
        finally:
            is_done.set()
            sender.join()
    assert not failures, failures[0]
    assert sorted(platform.receive_all("named", len(sent))) == sorted(sent), "the messages have changed"
