"""Scenarios in which all instances of a service get SIGTERM."""

import time

from deploys import manifest
from deploys.hosting import FOUNDERS, Instance, Platform
from rig import run, wait_until

BULK = [f"{number:05}".ljust(30_000, "x") for number in range(1000)]


def await_voters(platform: Platform) -> None:
    wait_until(lambda: platform.working_voters() == platform.running(), "the running instances to vote")


def await_leaves(instances: list[Instance]) -> None:
    for instance in instances:
        instance.await_exit()
        assert not instance.directory.exists(), f"instance {instance.number} has not left"


def limit_links(instances: list[Instance], rate: str) -> None:
    for instance in instances:
        with instance.host.entered():
            run(f"tc qdisc replace dev eth0 root tbf rate {rate} burst 64k latency 50ms".split())


def store_slow_backlog(platform: Platform) -> None:
    """The running instances need about half a minute to hand it over."""
    platform.run_tool("queue", "create", "bulk", "--placement", "spread", "--partitions", "8")
    platform.run_tool("send", "bulk", lines=BULK)
    limit_links(platform.running(), "8mbit")


def check_slow_backlog(platform: Platform) -> None:
    assert sorted(platform.receive_all("bulk", len(BULK))) == BULK, "the spread queue has changed"


def scale_to_last_voter(platform: Platform) -> Instance:
    """Scales to zero, and returns the instance that goes on running."""
    old = platform.running()
    platform.terminate(old)
    wait_until(lambda: sum(one.process.is_running() for one in old) <= 1, "all but one instance to exit")
    time.sleep(3)
    staying = [one for one in old if one.process.is_running()]
    assert staying, "the last voter has exited"
    await_leaves([one for one in old if one not in staying])
    staying[0].process.wait_for("this peer is the last voter")
    assert staying[0].request("GET", manifest.LIVENESS_PATH) == 200, "the last voter fails its liveness probe"
    return staying[0]


def replace_all_late(platform: Platform) -> None:
    """The replacements start 3 s after all instances got SIGTERM, twice."""
    for _ in range(2):
        old = platform.running()
        platform.terminate(old)
        time.sleep(3)
        await_leaves([one for one in old if not one.process.is_running()])
        platform.add(FOUNDERS)
        await_leaves([one for one in old if one.process is not None])
        await_voters(platform)


def scale_to_zero_and_one(platform: Platform) -> None:
    last = scale_to_last_voter(platform)
    platform.add()
    await_leaves([last])
    platform.add(FOUNDERS - 1)
    await_voters(platform)


def outlast_grace_period(platform: Platform) -> None:
    """The last voter is killed, and its disk is all that remains."""
    assert manifest.GRACE_SECONDS > manifest.longest_stop_seconds(), "the grace period is too short"
    last = scale_to_last_voter(platform)
    platform.kill(last)
    platform.start([last])
    platform.add(FOUNDERS - 1)
    await_voters(platform)


def restart_while_leaving(platform: Platform) -> None:
    """The leaves are recorded, but end only after a restart with the same disks."""
    def leavers() -> list[Instance]:
        return [instance for instance, row in platform.members().items() if row["state"] == "leaving"]

    def has_new_id(instance: Instance) -> bool:
        return platform.members().get(instance, before[instance])["peer"] != before[instance]["peer"]

    store_slow_backlog(platform)
    old = platform.running()
    platform.add(FOUNDERS)
    before = platform.members()
    platform.terminate(old)
    wait_until(lambda: leavers() == old, "the leaves to be recorded")
    for instance in platform.running():
        instance.stop_sending()
    for instance in old:
        platform.kill(instance)
    limit_links(old, "10gbit")
    for instance in old:
        instance.start()
    wait_until(lambda: all(map(has_new_id, old)), "the instances to join again")
    for instance in platform.running():
        instance.await_ready()
    check_slow_backlog(platform)


def blue_green_with_slow_backlog(platform: Platform) -> None:
    store_slow_backlog(platform)
    old = platform.running()
    new = platform.add(FOUNDERS)
    began = time.monotonic()
    platform.terminate(old)
    wait_until(lambda: platform.working_voters() == new, "the new instances to vote")
    assert any(instance.process.is_running() for instance in old), "the votes have moved only at the end"
    await_leaves(old)
    assert time.monotonic() - began > 15, "the backlog has moved too quickly for this test"
    check_slow_backlog(platform)


def blue_green_with_home_queues(platform: Platform) -> None:
    """An `interval` queue keeps its home running until it is deleted. A `memory` queue moves."""
    old = platform.running()
    platform.run_tool("queue", "create", "cache", "--durability", "memory", "--dead-letter-queue", "spoilt",
                      "--max-receives", "1")
    platform.run_tool("queue", "create", "ledger", "--durability", "interval")
    platform.run_tool("send", "ledger", "entry")
    home = old[-1]
    platform.add(FOUNDERS)
    platform.terminate(old)
    await_leaves(old[:-1])
    home.process.wait_for("stopping could lose messages")
    assert platform.receive_all("ledger", 1) == ["entry"], "the interval queue has changed"
    platform.run_tool("queue", "delete", "ledger", "--yes")
    await_leaves([home])
    for queue in ("cache", "spoilt"):
        platform.run_tool("send", queue, "after")
        assert platform.receive_all(queue, 1) == ["after"], f"{queue} does not work"


def close_all(platform: Platform) -> None:
    """Instances with lasting disks stop at once, and later scale to zero and one."""
    everyone = platform.running()
    platform.stop(everyone)
    platform.start(everyone)
    time.sleep(1)
    platform.stop(everyone)
    everyone[0].start()
    time.sleep(3)
    assert not everyone[0].is_ready(), "one voter of three is ready"
    platform.start(everyone[1:])
    everyone[0].await_ready()
