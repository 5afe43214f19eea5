#!/usr/bin/env python3
"""Deploys a service that embeds a cluster, with real processes, TLS, default options and no administrator.

A case is a violation if an acknowledged job or a waiting message is lost, if the sends of a running instance
pause for more than 3 s, or if an instance does not become ready or does not exit.
"""

import argparse
import os
import random
import sys
import time
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "harness"))

from deploys import endings, service_name, standbys  # noqa: E402
from deploys.hosting import FOUNDERS, Platform  # noqa: E402
from slow_link import runner  # noqa: E402


def surge(platform, deploys):
    """Starts a new instance before it stops an old one, and waits for the exit of that."""
    for _ in range(deploys * FOUNDERS):
        platform.add()
        platform.stop(platform.running()[:1])


def surge_with_spread_queue(platform):
    bodies = [f"{number:05}".ljust(100_000, "x") for number in range(2000)]
    platform.run_tool("queue", "create", "bulk", "--placement", "spread", "--partitions", "8")
    platform.run_tool("send", "bulk", lines=bodies)
    surge(platform, deploys=3)
    assert sorted(platform.receive_all("bulk", len(bodies))) == bodies, "the spread queue has changed"


def blue_green(platform, kills_voter):
    old = platform.running()
    platform.add(FOUNDERS)
    if kills_voter:
        platform.kill(old.pop(platform.random.randrange(FOUNDERS)))
    platform.stop(old)
    assert not any(instance.directory.exists() for instance in old), "a leave has failed"
    endings.await_voters(platform)


def scale(platform):
    platform.add(7)
    platform.stop(platform.random.sample(platform.running(), 7))
    assert list(platform.members()) == platform.running(), "a leave has failed"
    endings.await_voters(platform)


def lose_leader(platform):
    lost_at = time.monotonic()
    platform.kill(platform.leader(), loses_machine=True)
    platform.add()
    assert platform.working_voters() == platform.running(), "the replacement is ready without a vote"
    assert time.monotonic() - lost_at < 60, "the replacement took more than a minute"


def restart_founders(platform):
    """Five instances stop in any order, and the first three have a quorum again."""
    platform.add(2)
    for instance in platform.running():
        instance.stop_sending()
    for instance in platform.random.sample(platform.running(), 5):
        platform.stop([instance])
    platform.start(platform.instances[:FOUNDERS])


# By name: whether the instances leave at SIGTERM, and the scenario.
CASES = {
    "closing_surge": (False, partial(surge, deploys=3)),
    "closing_surge_spread": (False, surge_with_spread_queue),
    "lost_leader": (False, lose_leader),
    "two_lost_voters": (False, standbys.lose_two_voters),
    "rebooted_founders": (False, standbys.reboot_founders),
    "crash_loop": (False, standbys.crash_loop),
    "restart_founders": (False, restart_founders),
    "rollback": (True, service_name.roll_back),
    "rollback_unreachable": (True, service_name.roll_back_unreachable),
    "stray_records": (False, service_name.stray_records),
    "clients_of_the_name": (False, service_name.clients_of_the_name),
    "surge": (True, partial(surge, deploys=10)),
    "blue_green": (True, partial(blue_green, kills_voter=False)),
    "blue_green_killed": (True, partial(blue_green, kills_voter=True)),
    "scale": (True, scale),
    "stop_all": (True, endings.replace_all_late),
    "zero_and_one": (True, endings.scale_to_zero_and_one),
    "grace_period_ends": (True, endings.outlast_grace_period),
    "restart_while_leaving": (True, endings.restart_while_leaving),
    "blue_green_slow": (True, endings.blue_green_with_slow_backlog),
    "blue_green_homes": (True, endings.blue_green_with_home_queues),
    "closing_all": (False, endings.close_all),
}
SHORT_CASES = ["blue_green_killed"]


def run_case(options, name, directory):
    leaves, scenario = CASES[name]
    service = os.path.abspath(options.service)
    with Platform(options.tool, service, directory, leaves, random.Random(options.seed)) as platform:
        platform.found()
        scenario(platform)
        return platform.check()


def run_cases(names, options):
    jobs = {name: partial(run_case, options, name) for name in names}
    return runner.run_side_by_side(jobs, "peerq-deploys-", interval=5, at_once=options.at_once)


def main():
    parser = argparse.ArgumentParser(prog="soak_deploys", description=__doc__)
    runner.add_options(parser, has_links=False)
    parser.add_argument("--service", required=True, help="the program example_service")
    parser.add_argument("--at-once", type=int, choices=range(1, 1000), metavar="N",
                        default=2 * len(os.sched_getaffinity(0)),
                        help="how many cases run side by side; too many cause pauses that fail them")
    return runner.soak("deploys", parser, lambda is_short: SHORT_CASES if is_short else CASES, run_cases,
                       needs_tun=False)


if __name__ == "__main__":
    sys.exit(main())
