#!/usr/bin/env python3
"""Counts the instructions and allocations of a blocking send, receive and delete, on all threads.

With `--calls drain`, a life cycle is only the receive and the delete, in batches of 128.
With `--calls consumer`, it is the receive and the delete of a default consumer with a backlog.
With `--calls threads`, it also includes a blocking send on another thread, and there is no backlog.
"""

import argparse
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

ROUNDS = 9
# The life cycles of a round. Batches have 64 messages, and follow a backlog of about 2,000.
CYCLES = {"single": 100, "batches": 1024, "fifo-batches": 1024, "drain": 1024, "consumer": 4096,
          "threads": 4096}
# Without callgrind, a round can be long enough that the opening of a consumer's window does not matter.
TRACED_CYCLES = 32_768
MAX_GROWTH = 0.10
ALLOCATORS = "malloc|calloc|realloc|aligned_alloc|memalign|posix_memalign"


def command(arguments: argparse.Namespace, scratch: str, cycles: int) -> list[str]:
    return [arguments.program, arguments.way, f"{scratch}/data", arguments.durability,
            *map(str, (arguments.body_bytes, arguments.idle_queues, ROUNDS, cycles)), arguments.calls]


def check_syncs(arguments: argparse.Namespace) -> None:
    """Runs a consumer under strace. The program calls getppid before and after each round."""
    with tempfile.TemporaryDirectory(prefix="peerq-count-") as scratch:
        subprocess.run(["strace", "-f", "--seccomp-bpf", "-e", "trace=fsync,fdatasync,getppid",
                        "-o", f"{scratch}/trace", *command(arguments, scratch, TRACED_CYCLES)], check=True)
        rounds = Path(scratch, "trace").read_text().split("getppid(")[1::2]
    if len(rounds) != ROUNDS:
        sys.exit(f"found {len(rounds)} rounds in the trace, not {ROUNDS}; --max-syncs needs --calls consumer")
    value = per_cycle(syncs, rounds, TRACED_CYCLES)
    print("syncs", value, flush=True)
    if value > arguments.max_syncs:
        sys.exit(f"A message takes {value:g} syncs, more than the limit of {arguments.max_syncs:g}.")


def syncs(trace: str) -> int:
    return len(re.findall(r"\bf(?:data)?sync\(", trace))


def profile_rounds(arguments: argparse.Namespace) -> list[str]:
    """Runs the program under callgrind, and returns the profile of each round."""
    with tempfile.TemporaryDirectory(prefix="peerq-count-") as scratch:
        output = arguments.profiles or f"{scratch}/round"
        subprocess.run(
            ["valgrind", "--quiet", "--tool=callgrind", "--fair-sched=yes",
             "--zero-before=counted_round", "--dump-after=counted_round", f"--callgrind-out-file={output}",
             *command(arguments, scratch, CYCLES[arguments.calls])], check=True)
        return [Path(f"{output}.{number + 1}").read_text(errors="replace") for number in range(ROUNDS)]


def instructions(profile: str) -> int:
    return sum(map(int, re.findall(r"^totals: (\d+)", profile, re.M)))


def allocations(profile: str) -> int:
    """A profile gives each function a number, and its name only where that number first appears."""
    numbers = re.findall(rf"^c?fn=\((\d+)\) (?:{ALLOCATORS})(?:[@'].*)?$", profile, re.M)
    calls = re.findall(r"^cfn=\((\d+)\).*\ncalls=(\d+)", profile, re.M)
    return sum(int(times) for number, times in calls if number in numbers)


def per_cycle(count: Callable[[str], int], profiles: list[str], cycles: int) -> float:
    """The cheapest round counts. Others include warming up or timers, which depend on the machine's load."""
    least = min(map(count, profiles))
    if least == 0:
        sys.exit(f"found no {count.__name__} in a round; has the format of the profile or trace changed?")
    return least / cycles


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the program built from life_cycles.cpp")
    parser.add_argument("way", choices=["node", "client"], help="Node::open or Client::open")
    parser.add_argument("durability", choices=["memory", "sync"])
    parser.add_argument("--calls", choices=CYCLES, default="single")
    parser.add_argument("--body-bytes", type=int, default=100)
    parser.add_argument("--idle-queues", type=int, default=0)
    parser.add_argument("--profiles", metavar="PREFIX", help="keep the profiles, for callgrind_annotate")
    parser.add_argument("--recorded", type=float, nargs=2, metavar=("INSTRUCTIONS", "ALLOCATIONS"),
                        default=[], help="fail if a count has grown by a tenth or more")
    parser.add_argument("--max-syncs", type=float, metavar="SYNCS",
                        help="count a consumer's syncs for a message instead, and fail if there are more")
    arguments = parser.parse_args()
    if arguments.max_syncs is not None:
        return check_syncs(arguments)

    profiles = profile_rounds(arguments)
    counts = {count.__name__: per_cycle(count, profiles, CYCLES[arguments.calls])
              for count in (instructions, allocations)}
    for name, value in counts.items():
        print(name, value, flush=True)
    for (name, value), recorded in zip(counts.items(), arguments.recorded):
        if value - recorded >= recorded * MAX_GROWTH:
            sys.exit(f"A life cycle takes {value:g} {name}, {value / recorded - 1:.0%} more than the "
                     f"recorded {recorded:g}. Use --profiles to find the new work.")


if __name__ == "__main__":
    main()
