#!/usr/bin/env python3
"""Counts the system calls of a lone blocking send, on all threads of the client and the server."""

import argparse
import math
import re
import statistics
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

ROUNDS = 21
SENDS = 20
BOUNDARY = "getppid"
# A busy journal looks up its paths by the clock (path_watch.hpp), so their number depends on the load.
LOOK_UP_SECONDS, LOOK_UP_CALLS = 0.1, 4
MAKE_CERTIFICATE = ("openssl req -x509 -newkey ed25519 -nodes -subj /CN=lone "
                    "-addext subjectAltName=IP:127.0.0.1 -keyout key -out certificate")


def trace_rounds(program: Path, way: str) -> list[Counter[str]]:
    """Runs the program under strace, and returns how often each round made each call."""
    with tempfile.TemporaryDirectory(prefix="peerq-count-") as scratch:
        if way == "tls":
            subprocess.run(MAKE_CERTIFICATE.split(), cwd=scratch, check=True, capture_output=True)
        subprocess.run(["strace", "-f", "-ttt", "-e", "raw=all", "-o", "trace", program.resolve(), way,
                        "data", str(ROUNDS * SENDS)], cwd=scratch, check=True, stdout=subprocess.DEVNULL)
        lines = re.findall(r"^\d+ +([\d.]+) (\w+)\(", Path(scratch, "trace").read_text(), re.M)
    calls = [call for _, call in lines]
    boundaries = [index for index, call in enumerate(calls) if call == BOUNDARY]
    if len(boundaries) != ROUNDS * SENDS + 1:
        sys.exit(f"found {len(boundaries)} calls of {BOUNDARY} in the trace, not {ROUNDS * SENDS + 1}")
    starts = boundaries[::SENDS]
    rounds = []
    for start, end in zip(starts, starts[1:]):
        intervals = math.ceil((float(lines[end][0]) - float(lines[start][0])) / LOOK_UP_SECONDS)
        rounds.append(Counter(calls[start:end]) - Counter(statx=LOOK_UP_CALLS * intervals))
    return rounds


def per_send(rounds: list[Counter[str]]) -> dict[str, int]:
    """The median round counts, in whole calls. That leaves out timers and other occasional work."""
    # Some machines need a system call to read a clock, and others do not.
    names = {name for calls in rounds for name in calls} - {BOUNDARY, "clock_gettime", "gettimeofday"}
    counts = {name: round(statistics.median(calls[name] for calls in rounds) / SENDS) for name in names}
    return {name: count for name, count in sorted(counts.items()) if count != 0}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the program built from lone_sends.cpp or bare_sends.cpp")
    parser.add_argument("way", choices=["node", "host", "tcp", "tls"])
    parser.add_argument("--recorded", type=int, metavar="CALLS",
                        help="fail if there are more calls than this, apart from futex")
    arguments = parser.parse_args()

    counts = per_send(trace_rounds(arguments.program, arguments.way))
    for name, count in counts.items():
        print(name, count)
    total = sum(counts.values())
    print("total", total, flush=True)
    # A thread spins before it sleeps, so the number of futex calls depends on the machine's load.
    steady = total - counts.get("futex", 0)
    if arguments.recorded is not None and steady > arguments.recorded:
        sys.exit(f"A lone send makes {steady} system calls apart from futex, "
                 f"more than the recorded {arguments.recorded}.")


if __name__ == "__main__":
    main()
