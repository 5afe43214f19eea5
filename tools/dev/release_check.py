"""./run release-check: runs a list of steps, records their results, and prints the table."""

import argparse
import fcntl
import json
import os
import random
import re
import signal
import subprocess
import sys
import time
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Optional

ROOT = Path(__file__).resolve().parents[2]
STEP_SCRIPT = str(ROOT / "tools/dev/release_step.sh")
CORES = 2
DIRTY = "-dirty"
# How ctest and unittest report skipped tests. Both exit with 0 all the same.
SKIPPED = re.compile(r"The following tests did not run|OK \(.*skipped=")
# The kernel ends every process of a PID namespace with the first one, even if this program is killed.
CONFINED = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--kill-child", "--mount-proc"]


class Refusal(Exception):
    """A reason not to do what was asked, for the user."""


@dataclass
class Step:
    """A line of release_steps.txt or release_steps_short.txt."""

    name: str
    minutes: int
    cores: int
    gib: int
    needs: list[str]
    command: str


@dataclass
class Result:
    """The latest run of a step."""

    outcome: str = "not run"
    commit: str = ""
    seed: Optional[int] = None
    minutes: float = 0
    counts: str = ""
    # How often the step failed on this commit before this run.
    failures: int = 0
    # The later commit for which the user has accepted this result.
    kept_for: str = ""

    def verdict(self, commit: str) -> str:
        """What this result says about that commit. Only "passed" and "kept" count."""
        if self.outcome != "passed":
            return self.outcome.upper()
        if self.kept_for == commit:
            return "kept"
        if self.commit.endswith(DIRTY):
            return "DIRTY"
        return "passed" if self.commit == commit else "OUTDATED"

    def holds_for(self, commit: str) -> bool:
        return self.verdict(commit) in ("passed", "kept")


class Results:
    """A directory with one small file for each step that has started."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory.resolve()

    def read(self, step: Step) -> Result:
        path = self.directory / f"{step.name}.json"
        try:
            return Result(**json.loads(path.read_text()))
        except FileNotFoundError:
            return Result()
        except (ValueError, TypeError):
            return Result("unreadable")

    def write(self, step: Step, result: Result) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        partial = self.directory / f"{step.name}.partial"
        partial.write_text(json.dumps(asdict(result)) + "\n")
        partial.replace(partial.with_suffix(".json"))


def read_steps(is_short: bool) -> list[Step]:
    file = "release_steps_short.txt" if is_short else "release_steps.txt"
    steps = []
    for line in (ROOT / "tools/dev" / file).read_text().splitlines():
        if line and not line.startswith("#"):
            name, minutes, cores, gib, needs, command = (field.strip() for field in line.split("|", 5))
            steps.append(Step(name, int(minutes), int(cores), int(gib), needs.split(), command))
    return steps


def current_commit() -> str:
    """The abbreviated commit, followed by DIRTY if the files differ from it."""
    git = ["git", "-c", f"safe.directory={ROOT}", "--no-optional-locks", "-C", str(ROOT)]
    try:
        commit = subprocess.check_output([*git, "rev-parse", "HEAD"], text=True)[:8]
        changes = subprocess.check_output([*git, "status", "--porcelain", "--untracked-files=normal"])
    except subprocess.CalledProcessError:
        raise Refusal(f"git cannot tell the commit of {ROOT}") from None
    return commit + DIRTY if changes else commit


def say(text: str) -> None:
    print(f"release-check: {text}", file=sys.stderr, flush=True)


class RunningStep:
    """Starts a step. Its result reads "interrupted" until it has ended."""

    def __init__(self, step: Step, results: Results, logs: Path, seed: Optional[int]) -> None:
        self.step = step
        self.results = results
        self.log = logs / f"{step.name}.log"
        self.result = Result("interrupted", current_commit())
        previous = results.read(step)
        has_failed = previous.outcome == "failed"
        if previous.commit == self.result.commit:
            self.result.failures = previous.failures + int(has_failed)
        if has_failed and self.log.exists():
            self.log.replace(self.log.with_suffix(".failed.log"))
        if "$seed" in step.command:
            # A step keeps its seed until it passes, so that a luckier one cannot hide a failure.
            unproven = None if previous.outcome == "passed" else previous.seed
            self.result.seed = seed or unproven or random.randrange(100_000, 1_000_000)
        results.write(step, self.result)
        say(f"{step.name} starts: about {step.minutes} min, seed {self.result.seed or '-'}, log {self.log}")
        self.began = time.monotonic()
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [*CONFINED, STEP_SCRIPT, step.command, str(self.result.seed or "")],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def minutes(self) -> float:
        return (time.monotonic() - self.began) / 60

    def poll(self, limit: float) -> bool:
        """Returns whether the step has ended, and then records its result."""
        if self.process.poll() is not None:
            self._record(self._judge())
        elif self.minutes() > limit:
            self.stop("timed out")
        return self.process.returncode is not None

    def stop(self, outcome: str) -> None:
        self.process.kill()
        self.process.wait()
        self._record(outcome)

    def _judge(self) -> str:
        output = self.log.read_text(errors="replace")
        last_line = output.rstrip().rpartition("\n")[2]
        summary = re.fullmatch(r"(?!run:)[a-z]+: ([\w .,]+?)(?: seed (\d+))?(?: seconds \d+)?", last_line)
        self.result.counts = summary[1] if summary else "no counts in the last line of its log"
        if self.process.returncode != 0 or not summary:
            return "failed"
        if self.result.seed and summary[2] != str(self.result.seed):
            self.result.counts = "it did not report its seed"
            return "failed"
        return "skipped tests" if SKIPPED.search(output) else "passed"

    def _record(self, outcome: str) -> None:
        self.result.outcome = outcome
        self.result.minutes = round(self.minutes(), 1)
        if current_commit() != self.result.commit:
            self.result.commit = self.result.commit.removesuffix(DIRTY) + DIRTY
        self.results.write(self.step, self.result)
        say(f"{self.step.name} {outcome} after {self.result.minutes} min")


def run_steps(steps: list[Step], results: Results, logs: Path, options: argparse.Namespace) -> None:
    """Runs the steps in their order, as many at once as the cores allow, until a signal arrives."""
    signals: list[int] = []
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # respect nohup
            signal.signal(number, lambda received, _: signals.append(received))
    # A shell starts background jobs with this signal ignored, which the tests must not inherit.
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
    waiting = list(steps)
    running: list[RunningStep] = []
    while (waiting or running) and not signals:
        if waiting and waiting[0].cores + sum(one.step.cores for one in running) <= CORES:
            running.append(RunningStep(waiting.pop(0), results, logs, options.seed))
        time.sleep(0.05)
        running = [one for one in running if not one.poll(options.limit)]
    for one in running:
        one.stop("interrupted")


def prepare(steps: list[Step], logs: Path) -> None:
    """Names or installs all that these steps lack."""
    needs = " ".join(sorted({need for step in steps for need in step.needs}))
    # A step with a log has run here before, so its builds already take their space.
    gib = 1 + sum(step.gib for step in steps if not (logs / f"{step.name}.log").exists())
    if subprocess.call([STEP_SCRIPT, f"prepare {gib} {needs}"]) != 0:
        raise Refusal("no step was started")


def pending(chosen: list[Step], results: Results, options: argparse.Namespace) -> list[Step]:
    """The steps to run. Naming a step repeats a kept result, and giving a seed repeats any."""
    if options.seed:
        return chosen
    done = ("passed",) if options.only else ("passed", "kept")
    commit = current_commit()
    return [step for step in chosen if results.read(step).verdict(commit) not in done]


def run_pending(steps: list[Step], results: Results, logs: Path, options: argparse.Namespace) -> None:
    builds = Path(os.environ["PEERQ_BUILD_DIR"])
    with (builds / "release_check/lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Refusal(f"another release check is using {builds}") from None
        prepare(steps, logs)
        if current_commit().endswith(DIRTY):
            say("the checkout has uncommitted changes, so these results count only if you --keep them")
        say(estimate(steps))
        run_steps(steps, results, logs, options)


def keep(steps: list[Step], results: Results) -> None:
    """Accepts earlier results of these steps for the current commit."""
    commit = current_commit()
    if commit.endswith(DIRTY):
        raise Refusal("results are kept for a commit, so commit the changes first")
    for step in steps:
        if results.read(step).outcome != "passed":
            raise Refusal(f"{step.name} has not passed, so nothing was kept")
    for step in steps:
        result = results.read(step)
        if not result.holds_for(commit):
            result.kept_for = commit
            results.write(step, result)


def estimate(steps: list[Step]) -> str:
    minutes = sum(step.minutes * step.cores for step in steps) // CORES
    return f"{len(steps)} steps, about {minutes} minutes and {sum(step.gib for step in steps)} GiB"


def print_rows(rows: list[list[str]]) -> None:
    widths = [max(len(cell) for cell in column) for column in zip(*rows)]
    for row in rows:
        print("  ".join(cell.ljust(width) for cell, width in zip(row, widths)).rstrip())


def print_list(steps: list[Step]) -> None:
    rows = [[step.name, str(step.minutes), str(step.cores), step.command] for step in steps]
    print_rows([["step", "minutes", "cores", "command"], *rows])
    print(f"release-check: {estimate(steps)}")


def print_table(steps: list[Step], results: Results, commit: str, is_short: bool) -> None:
    rows = []
    for step in steps:
        result = results.read(step)
        note = f" (earlier failures: {result.failures})" if result.failures else ""
        rows.append([step.name, result.verdict(commit), result.commit or "-", str(result.seed or "-"),
                     f"{result.minutes:.1f}" if result.commit else "-", result.counts + note])
    print_rows([["step", "result", "commit", "seed", "minutes", "counts"], *rows])
    verdicts = [row[1] for row in rows]
    passed, kept = verdicts.count("passed"), verdicts.count("kept")
    title = "release-check --short" if is_short else "release-check"
    print(f"{title}: commit {commit} passed {passed} kept {kept} failed {len(rows) - passed - kept}")


def parse_options() -> argparse.Namespace:
    # The names in the other options depend on --short, which may come after them.
    by_name = {step.name: step for step in read_steps("--short" in sys.argv)}

    def named(text: str) -> list[Step]:
        names = dict.fromkeys(name.strip() for name in text.split(","))
        for name in names:
            if name not in by_name:
                raise argparse.ArgumentTypeError(f"there is no step '{name}'; --list shows the steps")
        return [by_name[name] for name in names]

    parser = argparse.ArgumentParser(prog="./run release-check", allow_abbrev=False,
                                     description="Runs what CI leaves out (docs/contributing/releasing.md).")
    parser.add_argument("--short", action="store_true",
                        help="only the packages, Debian 13, the last upgrade and short soaks: two hours")
    parser.add_argument("--only", type=named, metavar="STEPS", help="these steps, separated by commas")
    parser.add_argument("--seed", type=int, metavar="N", help="repeat the steps of --only with this seed")
    parser.add_argument("--limit", type=float, default=90, metavar="MINUTES",
                        help="the time limit of each step (default: %(default)s)")
    parser.add_argument("--results", type=Path, metavar="DIR",
                        help="where the results are kept (default: build/release_check)")
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--list", action="store_true", help="list the steps with their estimates")
    action.add_argument("--prepare", action="store_true", help="only name or install what is missing")
    action.add_argument("--table", action="store_true", help="only print the table")
    action.add_argument("--keep", type=lambda text: text if text == "all" else named(text), metavar="STEPS",
                        help="count these steps' earlier passes for this commit; 'all' means every pass")
    options = parser.parse_args()
    if options.seed is not None and (options.seed < 1 or not options.only):
        parser.error("--seed needs a positive number, and --only")
    if not options.limit > 0:
        parser.error("--limit needs a positive number")
    if options.keep and options.only:
        parser.error("--keep runs no step, so it takes no --only")
    return options


def main() -> int:
    options = parse_options()
    steps = read_steps(options.short)
    chosen = options.only or steps
    if options.list:
        print_list(chosen)
        return 0
    builds = Path(os.environ["PEERQ_BUILD_DIR"]).resolve()
    os.environ["PEERQ_BUILD_DIR"] = str(builds)
    # The steps of both checks have equal names, but a short run must not count as a full one.
    folder = "short" if options.short else "."
    logs = builds / "release_check" / folder
    logs.mkdir(parents=True, exist_ok=True)
    results = Results(options.results / folder if options.results else logs)
    if options.prepare:
        prepare(pending(chosen, results, options), logs)
        say("nothing is missing")
        return 0
    if options.keep:
        passes = [step for step in steps if results.read(step).outcome == "passed"]
        chosen = passes if options.keep == "all" else options.keep
        keep(chosen, results)
    elif not options.table and (remaining := pending(chosen, results, options)):
        run_pending(remaining, results, logs, options)
    commit = current_commit()
    print_table(steps, results, commit, options.short)
    return 0 if all(results.read(step).holds_for(commit) for step in chosen) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Refusal, OSError) as error:
        sys.exit(f"release-check: {error}")
    except KeyboardInterrupt:
        sys.exit("release-check: interrupted")
