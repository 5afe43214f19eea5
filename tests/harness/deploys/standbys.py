"""Scenarios in which standbys get the votes of silent voters, give them back, or use up the places."""

import time

from rig import eventually, wait_until

from .hosting import FOUNDERS, Platform

PEERS_MAX = 64


def assert_all_serve(platform: Platform) -> None:
    assert eventually(lambda: all(instance.is_ready() for instance in platform.running()), 10), \
        "the running instances have no quorum"


def lose_two_voters(platform: Platform) -> None:
    """Of six instances, two voters die a minute apart, and nothing replaces them."""
    platform.add(3)
    for pause in (60, 5):
        platform.kill(platform.random.choice(platform.working_voters()), loses_machine=True)
        time.sleep(pause)
    assert_all_serve(platform)


def reboot_founders(platform: Platform) -> None:
    """While each founder is down, a new worker takes its vote and leads. Then the workers die."""
    workers = []
    for founder in platform.instances[:FOUNDERS]:
        platform.stop([founder])
        workers += platform.add()
        platform.run_tool("cluster", "transfer", workers[-1].address)
        platform.start([founder])
    for worker in workers:
        worker.stop_sending()
    for worker in workers:
        platform.kill(worker)
    assert_all_serve(platform)


def crash_loop(platform: Platform) -> None:
    """Instances with new names join and die, until they have all the places. A sound one still joins."""
    while len(platform.instances) < PEERS_MAX:
        (instance,) = platform.add_hosts(1)
        instance.start()
        wait_until((instance.directory / "FORMAT").exists, f"instance {instance.number} to be admitted")
        platform.kill(instance)
    assert len(platform.members()) == PEERS_MAX, "places are left"
    began = time.monotonic()
    platform.add()
    assert time.monotonic() - began < 60, "joining took more than a minute"
