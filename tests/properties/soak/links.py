#!/usr/bin/env python3
"""Runs bridges and clients over slow links, with real TCP and TLS between network namespaces.

A case is a violation if a message is lost, altered, stored twice or reordered, or if the work is not done in
several times what the link needs. "up" is from the device to the hub, and "down" is the reverse.

On each link, a bridge with default options forwards that link's backlog, and one message of 200 KiB, in each
direction. Other cases add an outage, a failover, a load balancer, and a receive that is too large for the
link. All cases run side by side, and a failed one keeps its logs and data.
"""

import argparse
import sys
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "harness"))

from slow_link import runner, scenarios  # noqa: E402
from slow_link.network import Shape  # noqa: E402
from slow_link.runner import Case  # noqa: E402
from slow_link.scenarios import DIRECTIONS, KB, LINKS, Load  # noqa: E402

# These take under a minute, with the smaller backlogs of the short form.
SHORT_CASES = ["2g_up_large_cubic", "2g_down_large", "2g_down_standard", "20kbit_up_fifo",
               "20kbit_down_fifo", "1mbit_down_fifo", "rtt3s_up_large", "lossy_up_fifo", "three_addresses",
               "balanced_follower", "plain_copy"]


def all_cases(is_short: bool) -> dict[str, Case]:
    cases = {}
    for direction in DIRECTIONS:
        forward = partial(scenarios.forward, direction=direction)
        for link, shape in LINKS.items():
            for name, load in scenarios.loads_of(link, is_short).items():
                cases[f"{link}_{direction}_{name}"] = Case(shape, partial(forward, load=load))
            # CUBIC, the default of Linux, keeps the buffer full. The machine may be set to a gentler one.
            large = cases[f"{link}_{direction}_large"]
            cases[f"{link}_{direction}_large_cubic"] = replace(large, congestion="cubic")
        medium = Load(1000, 10 * KB, "standard")
        cases[f"1mbit_{direction}_medium"] = Case(LINKS["1mbit"], partial(forward, load=medium))
        interrupted = partial(forward, load=Load(200, KB), has_outage=True)
        cases[f"2g_{direction}_outage"] = Case(LINKS["2g"], interrupted)
    for role in "leader", "follower":
        isolate = partial(scenarios.fail_over, fault="isolated", role=role)
        cases[f"balanced_{role}"] = Case(Shape(), isolate, peers=3)
    for fault in "killed", "unplugged":
        cases[f"failover_{fault}"] = Case(LINKS["2g"], partial(scenarios.fail_over, fault=fault), peers=3)
    upload = partial(scenarios.upload_to_cluster, load=scenarios.loads_of("2g", is_short)["standard"])
    cases["three_addresses"] = Case(LINKS["2g"], upload, peers=3)
    consume = partial(scenarios.consume, load=Load(40, 100 * KB))
    cases["large_receive"] = Case(Shape(500_000, 0.1, 64 * KB), consume)
    cases["distant_login"] = Case(Shape(50_000, 2.4, 24 * KB), scenarios.log_in)
    copy = partial(scenarios.copy_with_tls, direction="up", load=Load(1, 100 * KB))
    cases["plain_copy"] = Case(LINKS["2g"], copy)
    return {name: cases[name] for name in SHORT_CASES} if is_short else cases


def run_cases(names: list[str], options: argparse.Namespace) -> Iterator[runner.Outcome]:
    return runner.run_cases({name: all_cases(options.short)[name] for name in names}, options)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="soak_links", description=__doc__)
    runner.add_options(parser)
    sys.exit(runner.soak("links", parser, all_cases, run_cases, needs_tun=True))
