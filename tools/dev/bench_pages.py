#!/usr/bin/env python3
"""Copies the figures of benchmarks/results.jsonl into the README, benchmarks/RESULTS.md and their charts."""

import argparse
import json
import math
import sys
from dataclasses import dataclass
from html import escape
from pathlib import Path
from typing import Any

# A line of the benchmark's JSON output, and all of them by "suite/case".
Result = dict[str, Any]
Results = dict[str, Result]

ROOT = Path(__file__).resolve().parents[2]
BEGIN, END = "<!-- headline: begin -->", "<!-- headline: end -->"

# The bars of a chart: case, deployment, workload, and what it is compared with. That system's version is put
# before the first comma.
HEADLINE_BARS = [
    ("first/consumer/0us/sqlite-128", "Client::open", "a Consumer, empty jobs", "SQLite, 128 rows"),
    ("first/consumer/10us/sqlite-128", "Client::open", "a Consumer, jobs of 10 µs", "SQLite, 128 rows"),
    ("first/consumer/10us/sqlite-1", "Client::open", "a Consumer, jobs of 10 µs", "SQLite, 1 row"),
    ("first/sqlite/senders-1", "Client::open", "blocking sends, 1 thread", "SQLite, 1 row"),
    ("first/simulated-disk/sqlite/senders-1", "Client::open", "the same on a simulated ordinary disk",
     "SQLite, 1 row"),
    ("first/python/worker/sqlite-128", "Python", "a worker, empty jobs", "SQLite, 128 rows"),
    ("first/python/worker/sqlite-1", "Python", "a worker, empty jobs", "SQLite, 1 row"),
    ("first/threads/client/consumer", "Two threads", "a memory queue, empty jobs", "std::deque"),
    ("first/threads/client/10us/consumer", "Two threads", "a memory queue, jobs of 10 µs", "std::deque"),
    ("everyday/plain/redis/consumer", "Over TCP", "a Consumer, empty jobs", "Redis, batches of 128"),
    ("everyday/plain/redis/senders-8", "Over TCP", "blocking sends, 8 threads", "Redis"),
    ("everyday/plain/rabbitmq/consumer", "Three peers", "a Consumer, empty jobs", "RabbitMQ, prefetch 256"),
    ("everyday/plain/rabbitmq/senders-8", "Three peers", "blocking sends, 8 threads", "RabbitMQ"),
]
SCALE_BARS = [
    (f"scale/{case}/{peers}-peers", queues, f"{peers} peers", "3 peers")
    for case, queues in [("queues/spread", "Many spread queues"),
                         ("one-queue/standard", "One spread standard queue"),
                         ("one-queue/fifo", "One spread FIFO queue")]
    for peers in (6, 9)
]

# The chart brings its own background, so it stays readable on a page whose theme differs from the browser's.
STYLE = """
svg { font: 14px system-ui, "Segoe UI", Helvetica, Arial, sans-serif; }
.page { fill: #ffffff; } text { fill: #1f2328; } .note { fill: #59636e; } .strong { font-weight: 600; }
.faster { fill: #0969da; } .slower { fill: #bc4c00; } .parity { stroke: #1f2328; }
@media (prefers-color-scheme: dark) {
  .page { fill: #0d1117; } text { fill: #f0f6fc; } .note { fill: #9198a1; }
  .faster { fill: #4493f8; } .slower { fill: #db6d28; } .parity { stroke: #f0f6fc; }
}
"""
HEADLINE_TITLE = "Speed of peerq relative to other queues"
SCALE_TITLE = "Throughput relative to three peers, when their disks are the limit"
SUBTITLE = "Longer is better; the vertical line is equal speed."
WIDTH, MARGIN, ROW_HEIGHT = 900, 20, 26
OTHER_X, BAR_X, BAR_WIDTH = 280, 510, 310


@dataclass
class Comparison:
    deployment: str
    workload: str
    other: str
    value: str
    ratio: float


def format_value(value: float, unit: str) -> str:
    """Three significant digits and the unit, without a remark such as "(p50)"."""
    if unit.endswith(" + 1"):  # The benchmark adds 1 where the floor is 0, to get a ratio.
        return format_value(value - 1, unit.removesuffix(" + 1"))
    number = f"{float(f'{value:.3g}'):,.12g}"
    if unit.endswith("/s"):
        return f"{number}/s"
    return f"{number} {unit.partition(' (')[0]}".replace(" us", " µs")


def format_ratio(ratio: float) -> str:
    """Truncated like the benchmark's own output, so that it never overstates."""
    return f"{math.floor(ratio * 100 + 1e-6) / 100:.2f}×"


def read_lines(path: Path) -> list[str]:
    return [line for line in path.read_text(encoding="utf-8").splitlines() if line.strip()]


def replace_suites(published: list[str], new: list[str]) -> list[str]:
    """A suite's results all come from one run, so a case that the new run lacks is dropped."""
    suites = {json.loads(line)["suite"] for line in new}
    return new + [line for line in published if json.loads(line)["suite"] not in suites]


def parse_results(lines: list[str]) -> Results:
    """Of a repeated case, the last one counts."""
    return {f"{result['suite']}/{result['case']}": result for result in map(json.loads, lines)}


def find_result(results: Results, case: str) -> Result:
    if case not in results:
        raise ValueError(f"the results lack the case {case}")
    return results[case]


def compare(results: Results, bars: list[tuple[str, str, str, str]]) -> list[Comparison]:
    comparisons = []
    for case, deployment, workload, other in bars:
        result = find_result(results, case)
        if "floor_version" in result:
            name, comma, usage = other.partition(",")
            other = f"{name} {result['floor_version']}{comma}{usage}"
        value = format_value(result["value"], result["unit"])
        comparisons.append(Comparison(deployment, workload, other, value, result["ratio"]))
    return comparisons


def make_table(comparisons: list[Comparison]) -> str:
    lines = ["| case | peerq | compared with | peerq's speed |", "| --- | ---: | --- | ---: |"]
    for row in comparisons:
        lines.append(f"| {row.deployment}: {row.workload} | {row.value} | {row.other} "
                     f"| {format_ratio(row.ratio)} |")
    return "\n".join(lines)


def fill_tables(page: str, results: Results) -> str:
    """Rewrites the columns "peerq", "baseline" and "speed" of every table whose last column is "case"."""
    lines = page.split("\n")
    columns: list[str] = []
    for number, line in enumerate(lines):
        cells = [cell.strip() for cell in line.strip("|").split("|")]
        if not line.startswith("|"):
            columns = []
        elif cells[-1] == "case":
            columns = cells
        elif columns and cells[-1].strip(":-"):
            if len(cells) != len(columns):
                raise ValueError(f"the row of {cells[-1]} has {len(cells)} cells instead of {len(columns)}")
            result = find_result(results, cells[-1].strip("`"))
            figures = {"peerq": format_value(result["value"], result["unit"]),
                       "baseline": format_value(result["floor_value"], result["unit"]),
                       "speed": format_ratio(result["ratio"])}
            filled = [figures.get(column, cell) for column, cell in zip(columns, cells)]
            lines[number] = f"| {' | '.join(filled)} |"
    return "\n".join(lines)


def svg_text(x: float, y: int, text: str, style: str = "plain") -> str:
    return f'<text x="{x:.0f}" y="{y}" class="{style}">{escape(text)}</text>'


def make_chart(title: str, comparisons: list[Comparison]) -> str:
    """One bar per comparison, on a linear scale from 0, with a mark where both systems are equally fast."""
    scale = BAR_WIDTH / max(1, *(row.ratio for row in comparisons))
    parity = BAR_X + scale
    parts = [svg_text(MARGIN, 30, title, "strong"),
             svg_text(MARGIN, 50, SUBTITLE, "note")]
    y, deployment = 56, None
    for row in comparisons:
        if row.deployment != deployment:
            deployment = row.deployment
            y += ROW_HEIGHT + 6
            parts.append(svg_text(MARGIN, y, deployment, "strong"))
        y += ROW_HEIGHT
        length = row.ratio * scale
        parts += [svg_text(MARGIN, y, row.workload),
                  svg_text(OTHER_X, y, row.other, "note"),
                  f'<rect x="{BAR_X}" y="{y - 13}" width="{length:.1f}" height="16" '
                  f'class="{"faster" if row.ratio >= 1 else "slower"}"/>',
                  f'<path d="M{parity:.1f} {y - 18}v{ROW_HEIGHT}" class="parity"/>',
                  svg_text(max(BAR_X + length, parity) + 8, y, format_ratio(row.ratio), "strong")]
    height = y + MARGIN
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" '
        f'viewBox="0 0 {WIDTH} {height}" role="img">',
        f"<title>{title}</title>", f"<style>{STYLE}</style>",
        f'<rect width="{WIDTH}" height="{height}" rx="6" class="page"/>', *parts, "</svg>", ""])


def replace_between_markers(page: str, text: str) -> str:
    before, _, rest = page.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise ValueError(f"the README needs the line {BEGIN} and, after it, {END}")
    return f"{before}{BEGIN}\n{text}\n{END}{after}"


def make_files(root: Path, runs: list[Path]) -> dict[Path, str]:
    """The new text of each file. Nothing is written yet, so an error leaves them all as they are."""
    data = root / "benchmarks/results.jsonl"
    lines = replace_suites(read_lines(data), [line for run in runs for line in read_lines(run)])
    results = parse_results(lines)
    headline = compare(results, HEADLINE_BARS)
    summary = f"{make_table(headline)}\n\n![{HEADLINE_TITLE}](benchmarks/peers.svg)"
    readme, page = root / "README.md", root / "benchmarks/RESULTS.md"
    return {data: "".join(f"{line}\n" for line in lines),
            readme: replace_between_markers(readme.read_text(encoding="utf-8"), summary),
            page: fill_tables(page.read_text(encoding="utf-8"), results),
            root / "benchmarks/peers.svg": make_chart(HEADLINE_TITLE, headline),
            root / "benchmarks/scale.svg": make_chart(SCALE_TITLE, compare(results, SCALE_BARS))}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", nargs="*", type=Path, metavar="FILE",
                        help="the --json output of a new run, which replaces the results of its suites")
    parser.add_argument("--root", type=Path, default=ROOT, help="the checkout to update")
    arguments = parser.parse_args()
    try:
        for path, text in make_files(arguments.root, arguments.runs).items():
            path.write_text(text, encoding="utf-8")
    except KeyError as error:
        sys.exit(f"bench_pages: a line of the results has no field {error}")
    except json.JSONDecodeError as error:
        sys.exit(f"bench_pages: a line of the results is not JSON: {error.msg}")
    except (OSError, ValueError) as error:
        sys.exit(f"bench_pages: {error}")


if __name__ == "__main__":
    main()
