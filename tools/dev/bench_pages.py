#!/usr/bin/env python3
"""Makes the README's performance table and chart from the JSON of `./run bench first` and `everyday`."""

import argparse
import json
import math
import os
import sys
from dataclasses import dataclass
from html import escape
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BEGIN, END = "<!-- headline: begin -->", "<!-- headline: end -->"

# The rows of the table: suite, case, deployment, workload, and the other system.
ROWS = [
    ("first", "sqlite/senders-1", "Client::open", "blocking sends, 1 thread", "SQLite"),
    ("first", "sqlite/senders-8", "Client::open", "blocking sends, 8 threads", "SQLite"),
    ("first", "sqlite/consumer", "Client::open", "a Consumer with default options", "SQLite"),
    ("first", "sqlite/pipelined", "Client::open", "pipelined send, receive and delete", "SQLite"),
    ("first", "python/send", "Python", "blocking sends", "SQLite"),
    ("first", "python/consume", "Python", "consume and delete", "SQLite"),
    ("first", "threads/memory/consumer", "Two threads", "a Node's memory queue, 100 B", "std::deque"),
    ("everyday", "plain/redis/senders-8", "Over TCP", "blocking sends, 8 threads", "Redis"),
    ("everyday", "plain/redis/consumer", "Over TCP", "a Consumer with default options", "Redis"),
    ("everyday", "plain/rabbitmq/senders-8", "Three peers", "blocking sends, 8 threads", "RabbitMQ"),
    ("everyday", "plain/rabbitmq/consumer", "Three peers", "a Consumer with default options", "RabbitMQ"),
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
TITLE = "Speed of peerq relative to other queues"
SUBTITLE = "Longer is better; the vertical line is equal speed."
WIDTH, MARGIN, ROW_HEIGHT = 800, 20, 26
OTHER_X, BAR_X, BAR_WIDTH = 280, 410, 310


@dataclass
class Comparison:
    deployment: str
    workload: str
    other: str
    value: str
    ratio: float


def format_rate(value: float) -> str:
    """Three significant digits."""
    return f"{float(f'{value:.3g}'):,.0f}/s"


def format_ratio(ratio: float) -> str:
    """Truncated like the benchmark's own output, so that it never overstates."""
    return f"{math.floor(ratio * 100 + 1e-6) / 100:.2f}×"


def read_comparisons(paths: list[Path]) -> list[Comparison]:
    """Returns the rows of the table. Of a repeated case, the last one counts."""
    lines = [line for path in paths for line in path.read_text(encoding="utf-8").splitlines() if line.strip()]
    cases = {(row["suite"], row["case"]): row for row in map(json.loads, lines)}
    comparisons = []
    for suite, case, deployment, workload, other in ROWS:
        row = cases.get((suite, case))
        if row is None:
            raise ValueError(f"the results lack the case {case} of the suite {suite}")
        if "floor_version" in row:
            other += f" {row['floor_version']}"
        comparisons.append(Comparison(deployment, workload, other, format_rate(row["value"]), row["ratio"]))
    return comparisons


def make_table(comparisons: list[Comparison]) -> str:
    lines = ["| case | peerq | compared with | peerq's speed |", "| --- | ---: | --- | ---: |"]
    for row in comparisons:
        lines.append(f"| {row.deployment}: {row.workload} | {row.value} | {row.other} "
                     f"| {format_ratio(row.ratio)} |")
    return "\n".join(lines)


def svg_text(x: float, y: int, text: str, style: str = "plain") -> str:
    return f'<text x="{x:.0f}" y="{y}" class="{style}">{escape(text)}</text>'


def make_chart(comparisons: list[Comparison]) -> str:
    """One bar per comparison, on a linear scale from 0, with a mark where both systems are equally fast."""
    scale = BAR_WIDTH / max(1, *(row.ratio for row in comparisons))
    parity = BAR_X + scale
    parts = [svg_text(MARGIN, 30, TITLE, "strong"),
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
        f"<title>{TITLE}</title>", f"<style>{STYLE}</style>",
        f'<rect width="{WIDTH}" height="{height}" rx="6" class="page"/>', *parts, "</svg>", ""])


def replace_between_markers(page: str, text: str) -> str:
    before, _, rest = page.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise ValueError(f"the README needs the line {BEGIN} and, after it, {END}")
    return f"{before}{BEGIN}\n{text}\n{END}{after}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("json", type=Path, nargs="+", help="the results of both suites")
    parser.add_argument("--readme", type=Path, default=ROOT / "README.md", help="the page to update")
    parser.add_argument("--chart", type=Path, default=ROOT / "benchmarks/peers.svg", help="the file to write")
    arguments = parser.parse_args()
    try:
        comparisons = read_comparisons(arguments.json)
        image = f"![{TITLE}]({os.path.relpath(arguments.chart, arguments.readme.parent)})"
        page = replace_between_markers(arguments.readme.read_text(encoding="utf-8"),
                                       f"{make_table(comparisons)}\n\n{image}")
        arguments.chart.write_text(make_chart(comparisons), encoding="utf-8")
        arguments.readme.write_text(page, encoding="utf-8")
    except KeyError as error:
        sys.exit(f"headline: a line of the results has no field {error}")
    except json.JSONDecodeError as error:
        sys.exit(f"headline: a line of the results is not JSON: {error.msg}")
    except (OSError, ValueError) as error:
        sys.exit(f"headline: {error}")


if __name__ == "__main__":
    main()
