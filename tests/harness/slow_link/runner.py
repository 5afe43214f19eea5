"""Runs cases side by side, each on a site of its own, because they mostly wait."""

from __future__ import annotations

import argparse
import multiprocessing
import random
import re
import select
import shutil
import signal
import sys
import tempfile
import time
from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path

from .network import Shape, check_call, enter_sandbox, libc
from .site import Site

Figures = dict[str, float]
# Setting up a site takes processor time, so the cases start this many seconds apart.
START_INTERVAL = 0.5
PR_SET_PDEATHSIG = 1


@dataclass(frozen=True)
class Case:
    shape: Shape
    scenario: Callable[[Site], Figures]
    peers: int = 1
    congestion: str = ""


@dataclass(frozen=True)
class Outcome:
    name: str
    figures: Figures
    failure: str = ""

    def __str__(self) -> str:
        if self.failure:
            return f"{self.name}: FAILED: {self.failure}"
        return f"{self.name}: " + " ".join(f"{key} {round(value, 2)}" for key, value in self.figures.items())


def add_options(parser: argparse.ArgumentParser, has_links: bool = True) -> None:
    parser.add_argument("--tool", required=True, help="the program peerq, of any build")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32),
                        help="fixes the random choices, but not the timing of processes")
    if has_links:
        parser.add_argument("--congestion", default="", help="TCP's algorithm (default: the machine's)")


def soak(name: str, parser: argparse.ArgumentParser, known: Callable[[bool], Collection[str]],
         run: Callable[[list[str], argparse.Namespace], Iterator[Outcome]], needs_tun: bool) -> int:
    """The main function of a soak. `known` names the cases of the short or the long form."""
    parser.add_argument("--runs", type=int, default=1, help="how often each case runs, with the next seed")
    parser.add_argument("--short", type=int, choices=[0, 1], default=0, help="1 takes about a minute at most")
    parser.add_argument("--cases", default="", help="a regular expression that selects cases by name")
    options = parser.parse_args()
    names = [case for case in known(options.short) if re.search(options.cases, case)]
    if not names:
        parser.error(f"--cases matches none of {', '.join(known(options.short))}")
    if options.runs < 1:
        parser.error("--runs must be at least 1")
    try:
        enter_sandbox(needs_tun)
    except OSError as error:
        sys.exit(f"{name}: {error}")

    began = time.monotonic()
    first_seed = options.seed
    violations = 0
    for options.seed in range(first_seed, first_seed + options.runs):
        print(f"starting {len(names)} cases with --seed {options.seed}", flush=True)
        for outcome in run(names, options):
            print(outcome, flush=True)
            violations += bool(outcome.failure)
    print(f"{name}: cases {len(names) * options.runs} violations {violations} seed {first_seed} "
          f"seconds {time.monotonic() - began:.0f}")
    return 1 if violations else 0


def run_job(name: str, job: Callable[[Path], Figures], directory: Path, results: Connection) -> None:
    check_call(libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL), "tie a case to the program")
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    try:
        outcome = Outcome(name, job(directory))
        shutil.rmtree(directory)
    except Exception as error:
        outcome = Outcome(name, {}, f"{type(error).__name__}: {error} (logs and data: {directory})")
    results.send(outcome)


def run_case(case: Case, options: argparse.Namespace, directory: Path) -> Figures:
    congestion = case.congestion or options.congestion
    with Site(options.tool, directory, case.shape, case.peers, options.seed, congestion) as site:
        figures = case.scenario(site)
    return figures


def run_cases(cases: Mapping[str, Case], options: argparse.Namespace) -> Iterator[Outcome]:
    jobs = {name: partial(run_case, case, options) for name, case in cases.items()}
    return run_side_by_side(jobs, "peerq-links-", START_INTERVAL, len(jobs))


def run_side_by_side(jobs: Mapping[str, Callable[[Path], Figures]], prefix: str,
                     interval: float, at_once: int) -> Iterator[Outcome]:
    """Runs up to `at_once` jobs, started `interval` seconds apart, and yields their outcomes as they end.

    Each gets a process, and the path of a directory to create. The directory of a failed job is kept.
    """
    directory = Path(tempfile.mkdtemp(prefix=prefix))
    # With threads, each relay would have to wait for the others to release the interpreter's lock.
    processes = multiprocessing.get_context("fork")
    waiting = deque(jobs.items())
    running: dict[Connection, str] = {}
    while waiting or running:
        if waiting and len(running) < at_once:
            name, job = waiting.popleft()
            reader, writer = processes.Pipe(duplex=False)
            with writer:
                arguments = (name, job, directory / name, writer)
                processes.Process(target=run_job, args=arguments, daemon=True).start()
            running[reader] = name
            time.sleep(interval if waiting else 0)
            continue
        reader = select.select(list(running), [], [])[0][0]
        name = running.pop(reader)
        try:
            yield reader.recv()
        except EOFError:
            yield Outcome(name, {}, "its process has died")
    if not any(directory.iterdir()):
        directory.rmdir()
