"""Events that could put two clusters behind the service name, or turn its clients away."""

import subprocess
import time

from deploys.hosting import FOUNDERS, SERVICE, SERVICE_NAME, Instance, Platform
from rig import repeating, run, wait_until
from slow_link.network import configure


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
                configure("".join(f"route {verb} unreachable {founder.ip}\n" for founder in founders))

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
        status = platform.tool(*platform.login(instance.address), "--json", "cluster", "status", status=None)
        return len(status.splitlines())

    *strays, joiner = platform.add_hosts(FOUNDERS + 1)
    for stray in strays:
        stray.spawn([platform.tool_path, "serve", stray.directory, "--auto-join", "--address", stray.address,
                     "--credentials-file", platform.credentials,
                     *(f"--peer={one.address}" for one in strays)])
    wait_until(lambda: all(count_members(stray) == FOUNDERS for stray in strays), "the other cluster")
    joiner.start()
    joiner.await_exit(status=1)
    assert "two clusters" in joiner.log.read_text(), f"the refusal gives no reason; see {joiner.log}"
    assert count_members(strays[0]) == count_members(platform.instances[0]) == FOUNDERS, "a peer was added"
    for stray in strays:
        platform.kill(stray)
    platform.start([joiner])


def clients_of_the_name(platform: Platform) -> None:
    """One client lasts, and others connect for each message, while removed peers stay in the name."""
    def send_numbers() -> None:
        lasting.tell(len(sent))
        assert '"id"' in lasting.stdout.readline(), "the lasting client has failed"
        run([*send, len(sent) + 1])
        sent.extend([str(len(sent)), str(len(sent) + 1)])

    send = [platform.tool_path, *platform.login(SERVICE), "--json", "send", "named"]
    platform.tool("cluster", "credentials", "--renew", platform.credentials, SERVICE_NAME)
    platform.run_tool("queue", "create", "named")
    wait_until(lambda: run([*send, "first"], None).returncode == 0, "the renewed certificate")
    sent = ["first"]
    lasting = platform.spawn(send, "lasting", stdout=subprocess.PIPE)
    with repeating(send_numbers, pause=0.2):
        for old in platform.running():
            platform.add()
            old.stop_sending()
            platform.tool(*platform.login(old.address), "cluster", "leave")
            time.sleep(3)
            platform.kill(old)
    assert sorted(platform.receive_all("named", len(sent))) == sorted(sent), "the messages have changed"
