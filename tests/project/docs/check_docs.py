"""Checks the project's Markdown files. Usage: check_docs.py TOOL BUILD_DIRECTORY STEP

  check      links and anchors exist; so does everything named in a command; excerpts match their programs;
             docs/README.md leads to every page
             the tables of options match the source (see options.py)
  api        the generated API reference describes every option, and has every exported class and function
  run        the shell blocks below a line "<!-- run -->" succeed, and print what "# prints: TEXT" says
  mistakes   each kind of mistake is reported, on a page made for the purpose

A line "<!-- run: COMMAND -->" runs a preparatory command that readers do not see.
"""

import sys
import tempfile
from pathlib import Path

from api_reference import check_api_reference, unreported_option
from commands import CommandChecker
from options import check_option_tables, unreported_table_mistakes
from pages import ROOT, Page, all_pages, check_excerpts, check_links, unlisted_pages
from scripts import run_script

RUN = "<!-- run -->\n```sh\n{}\n```"
EXCERPT = "<!-- excerpt: {} -->\n```cpp\n{}\n```"
MISTAKES = {
    "[a](absent.md)": "there is no file absent.md",
    "[a](page.md#titel)": "page.md has no heading #titel",
    "`peerq\nrecieve q`": "lists no command recieve",
    "`peerq --server shm:///a queue craete q`": "`peerq queue --help` lists no command craete",
    "`peerq send q --learner`": "`peerq send --help` lists no option --learner",
    "`cluster staus`": "`peerq cluster --help` lists no command staus",
    "`drain PEER --ned`": "no command has the option --ned",
    "`--plain-tpc`": "no command has the option --plain-tpc",
    "```sh\nid=$(peerq cluster id data \\\n  --nope)\n```": "lists no option --nope",
    "```sh\necho a | peerk send q\n```": "unknown program peerk",
    "`lib/adapters/storage/absent.hpp`": "there is no file lib/adapters/storage/absent.hpp",
    "```sh\nopenssl req -newkey ed25519\n```": "browsers refuse",
    "`./run tset`": "lists no command tset",
    "`./run bench local --markdown`": "has no option --markdown",
    "`./run soak --only kil`": "has no name kil",
    "`./run example helo`": "there is no example helo",
    "`./run test S999999`": "no test matches S999999",
    "`cmake -B b -DPEERQ_WITH_UDP=OFF`": "there is no option PEERQ_WITH_UDP",
    "`cmake --preset fast`": "there is no preset fast",
    "`c++ a.cpp $(pkg-config --libs peerq-udp)`": "pkg-config failed",
    "`build/asan/bin/soak_model --nope 1`": "soak_model has no option --nope",
    EXCERPT.format("absent.md", "return 1;"): "there is no file absent.md",
    EXCERPT.format("README.md", "int main() try {\n// ...\nreturn 7;"): "does not continue with: return 7;",
    EXCERPT.format("README.md", "return 1;\nint main() try {"): "does not continue with: int main",
    RUN.format("peerq send"): "the block exited with 2",
    RUN.format("echo one # prints: two"): 'did not print "two"',
    RUN.format("echo tcp://a.example:7400"): "cannot run a block that uses tcp://a.example:7400",
}


def unreported_mistakes(checker, tool):
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "page.md")
        for text, expected in MISTAKES.items():
            path.write_text(f"# Title\n\n[Correct](#title): `peerq send q --group g`.\n\n{text}\n")
            page = Page(path)
            found = [*check_links(page), *check_excerpts(page), *checker.check(page),
                     *run_script(page, tool, directory)]
            if len(found) != 1 or found[0][0] < 5 or expected not in found[0][1]:
                yield f"{text!r} should be reported once, as {expected!r}, but gave {found}"
    yield from unreported_option()
    yield from unreported_table_mistakes(checker.helps)


def findings(tool, build_directory, step):
    if step == "api":
        yield from check_api_reference()
        return
    checker = None if step == "run" else CommandChecker(tool, build_directory)
    if step == "mistakes":
        yield from unreported_mistakes(checker, tool)
        return
    pages = all_pages()
    if not any(page.script for page in pages):
        yield "no page with a runnable block was found"
    if step == "check":
        yield from check_option_tables(checker.helps)
        yield from (f"docs/README.md: no link to {name}" for name in unlisted_pages(pages))
    for page in pages:
        name = page.path.relative_to(ROOT)
        found = (run_script(page, tool, build_directory / "tests/project/docs/programs") if step == "run"
                 else [*check_links(page), *check_excerpts(page), *checker.check(page)])
        yield from (f"{name}:{line}: {message}" for line, message in found)


def main():
    if len(sys.argv) != 4 or sys.argv[3] not in ("check", "api", "run", "mistakes"):
        sys.exit(__doc__)
    problems = list(findings(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), sys.argv[3]))
    print("\n".join([*problems, f"problems: {len(problems)}"]))
    sys.exit(1 if problems else 0)


main()
