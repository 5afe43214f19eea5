"""Runs clang-tidy on the project in the current directory, and prints one line for each finding.

Most translation units join several sources (PEERQ_UNITY). A unit that passed is skipped until its command,
one of its files or the configuration changes. With --since, only the files that differ from a commit are
checked, and a file that passed is skipped until it or the configuration changes. What a commit listed in
.git-blame-ignore-revs changed does not count as a difference.
"""
import argparse
import hashlib
import json
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Iterable

ROOT = Path.cwd()
SUPPRESSIONS = Path(__file__).resolve().with_name("tidy_suppressions.txt")
INCLUDE_ROOTS = ("", "include", "lib", "lib/adapters/wire", "lib/adapters/wire/compat", "tests", "benchmarks")
INCLUDE = re.compile(r'^\s*#\s*include\s*[<"]([^>"]+)', re.MULTILINE)
FINDING = re.compile(r"^.+:\d+:\d+: (?:error|warning): .*", re.MULTILINE)

# In a diff of .clang-tidy: a comment, or a check that is switched off.
HARMLESS_EDIT = re.compile(r"[+-]#.*|\+ +-[\w-]+,")


@dataclass
class Unit:
    file: Path
    directory: str
    command: str
    sources: list[Path]


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", "-c", f"safe.directory={ROOT}", *arguments], text=True)


def git_files(*arguments: str) -> set[Path]:
    return {ROOT / name for name in git(*arguments).split("\0") if (ROOT / name).is_file()}


@cache
def project_files() -> set[Path]:
    return git_files("ls-files", "-zco", "--exclude-standard")


@cache
def includes(file: Path) -> list[Path]:
    """The project's files that this one includes. A schema stands for the header that is made from it."""
    found = []
    for name in INCLUDE.findall(file.read_text(errors="replace")):
        name = name.replace(".capnp.h", ".capnp")
        for folder in (str(file.parent), *INCLUDE_ROOTS):
            candidate = Path(os.path.normpath(os.path.join(ROOT, folder, name)))
            if candidate.is_file() and candidate.resolve() in project_files():
                found.append(candidate.resolve())
                break
    return found


def with_includes(files: Iterable[Path]) -> set[Path]:
    found = set(files)
    pending = list(found)
    while pending:
        new = set(includes(pending.pop())) - found
        found |= new
        pending.extend(new)
    return found


def read_units(tree: Path) -> list[Unit]:
    units = {}
    for entry in json.loads((tree / "compile_commands.json").read_text()):
        file = Path(entry["file"])
        if file.parent.name == "Unity":
            units[file] = Unit(file, entry["directory"], entry["command"], includes(file))
        elif file.resolve() in project_files():
            units[file] = Unit(file, entry["directory"], entry["command"], [file.resolve()])
    return list(units.values())


def edited_since(commit: str) -> set[Path]:
    """The files that were changed after a commit, other than by the commits that a script made."""
    ignored = ROOT / ".git-blame-ignore-revs"
    scripted = ignored.read_text().splitlines() if ignored.exists() else []
    names: set[str] = set()
    for one in git("rev-list", "--reverse", "--topo-order", f"{commit}...HEAD").split():
        if one in scripted:
            moves = git("show", "-z", "-M", "--diff-filter=R", "--name-status", "--format=", one).split("\0")
            names |= {new for old, new in zip(moves[1::3], moves[2::3]) if old in names}
        else:
            # Of a merge, -c lists the files that differ from every parent.
            names.update(git("show", "-z", "-c", "--name-only", "--format=", one).split("\0"))
    return {ROOT / name for name in names} | git_files("diff", "-z", "--name-only", "HEAD", "--")


def may_be_stricter(commit: str) -> bool:
    """Whether the configuration may find something in a file that passed with that of a commit."""
    diff = git("diff", "-U0", "--no-color", "--no-ext-diff", commit, "--", "*.clang-tidy")
    edits = re.findall(r"^[+-].*", diff.partition("\n@@")[2], re.MULTILINE)
    return not all(map(HARMLESS_EDIT.fullmatch, edits))


def changed_since(commit: str) -> set[Path]:
    """The files that differ from a commit. All count if it is unknown, or if the checks may be stricter."""
    try:
        changed = git_files("diff", "-z", "--name-only", commit, "--") & edited_since(commit)
    except subprocess.CalledProcessError:
        print(f"check: {commit} is not in the history, so every source counts as changed", file=sys.stderr)
        return project_files()
    changed |= git_files("ls-files", "-zo", "--exclude-standard")
    return project_files() if may_be_stricter(commit) else changed


def sources_covering(changed: set[Path], units: list[Unit]) -> set[Path]:
    """The changed sources, and one more for each changed header that those do not include."""
    sources = [source for unit in units for source in unit.sources]
    chosen = changed.intersection(sources)
    missing = changed - with_includes(chosen)
    for source in sources:
        covered = missing & with_includes([source])
        if covered:
            chosen.add(source)
            missing -= covered
    return chosen


def narrow(unit: Unit, chosen: set[Path]) -> Unit:
    sources = [source for source in unit.sources if source in chosen]
    file = unit.file
    if sources and sources != unit.sources:
        file = file.with_suffix(".changed.cxx")
        file.write_text("".join(f'#include "{source}"\n' for source in sources))
    return Unit(file, unit.directory, unit.command.replace(str(unit.file), str(file)), sources)


def key_of(unit: Unit, configuration: bytes) -> str:
    command = unit.command.replace(str(ROOT), "")  # one result for all clones
    digest = hashlib.sha256(configuration + command.encode())
    for file in sorted(with_includes(unit.sources)):
        digest.update(hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()


def key_of_file(file: Path, configuration: bytes) -> str:
    return hashlib.sha256(configuration + bytes(file.relative_to(ROOT)) + file.read_bytes()).hexdigest()


def passed_files(units: list[Unit], findings: list[list[str]]) -> set[Path]:
    """A header counts only if all its units passed, because only one of them may instantiate a template."""
    checked = [source for unit in units for source in unit.sources]
    failed = [source for unit, found in zip(units, findings) if found for source in unit.sources]
    return with_includes(checked) - with_includes(failed)


def write_database(folder: Path, units: list[Unit]) -> None:
    entries = [{"file": str(unit.file), "directory": unit.directory, "command": unit.command}
               for unit in units]
    folder.mkdir(exist_ok=True)
    (folder / "compile_commands.json").write_text(json.dumps(entries))


def lint(tidy: str, database: Path, unit: Unit, stamp: Path) -> list[str]:
    if stamp.exists():
        return []
    run = subprocess.run(["nice", tidy, "--quiet", "-p", str(database), str(unit.file),
                          f"--extra-arg=--warning-suppression-mappings={SUPPRESSIONS}"],
                         stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    findings = FINDING.findall(run.stdout)
    if findings:
        return findings
    if run.returncode != 0:
        return [f"clang-tidy failed without a finding on {unit.file}"]
    stamp.touch()
    return []


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tree", type=Path, help="a CMake tree with its generated headers")
    parser.add_argument("tidy", help="the clang-tidy program")
    parser.add_argument("cache", type=Path, help="the folder that records the units and files that passed")
    parser.add_argument("jobs", type=int)
    parser.add_argument("--since", metavar="COMMIT", help="check only what differs from this commit")
    options = parser.parse_args()

    units = read_units(options.tree)
    if not units:
        print(f"clang-tidy found no translation unit in {options.tree}")
    configuration = subprocess.check_output([options.tidy, "--version"]) + (ROOT / ".clang-tidy").read_bytes()
    configuration += SUPPRESSIONS.read_bytes()
    # Read before clang-tidy starts, so that an edit during its run is not recorded as passed.
    stamps = {file: options.cache / key_of_file(file, configuration) for file in project_files()}
    if options.since:
        changed = changed_since(options.since) - {file for file, stamp in stamps.items() if stamp.exists()}
        chosen = sources_covering(changed, units)
        units = [narrow(unit, chosen) for unit in units]
    units = sorted((unit for unit in units if unit.sources), key=lambda unit: -len(unit.sources))

    database = options.tree / "tidy"
    write_database(database, units)
    options.cache.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(options.jobs) as pool:
        runs = [pool.submit(lint, options.tidy, database, unit, options.cache / key_of(unit, configuration))
                for unit in units]
    findings = [run.result() for run in runs]
    for file in passed_files(units, findings):
        stamps[file].touch()
    for finding in sorted({finding for found in findings for finding in found}):
        print(finding.replace(f"{ROOT}/", ""))


if __name__ == "__main__":
    main()
