"""Compares the facts about an interface with those of the releases. A fact is a line of text."""

import sys
from collections.abc import Iterable
from pathlib import Path


def print_or_check(facts: Iterable[str], pin_files: list[str]) -> None:
    """Without files, prints the facts as a new pin file. Otherwise fails if a pinned fact no longer holds."""
    current = set(facts)
    if not pin_files:
        print("\n".join(sorted(current)))
        return
    pinned = {line for file in pin_files for line in Path(file).read_text().splitlines()}
    assert pinned, "the pin files are empty"
    if broken := sorted(pinned - current):
        sys.exit("A release had these, and this version does not:\n" + "\n".join(broken))
    print(f"all {len(pinned)} pins hold")
