"""Reads Markdown files: their links, anchors, code spans and shell blocks."""

import os
import re
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parents[3]
SHELL_LANGUAGES = {"sh", "bash", "shell", "console"}
CODE_SPAN = re.compile(r"(`+)((?:(?!\n\n).)+?)\1", re.S)
LINK = re.compile(r"\]\(<?([^)\s>]+)|^\[[^]]+\]: +(\S+)", re.M)


class Page:
    """A Markdown file. Every list holds tuples that begin with a line number and end with text."""

    def __init__(self, path):
        self.path = path
        self.shell_blocks = []
        self.cpp_blocks = []  # each with the text of the comment above it, if any
        self.script = []  # the blocks below "<!-- run -->", and the commands of "<!-- run: COMMAND -->"
        self.prose = self._take_blocks(path.read_text(encoding="utf-8").split("\n"))

    def _take_blocks(self, lines):
        """Collects the shell blocks, and returns the page with all fenced blocks blanked out."""
        prose, start = list(lines), None
        for index, line in enumerate(lines):
            is_fence = line.lstrip().startswith("```")
            if start is None and not is_fence:
                if hidden := re.fullmatch(r"<!-- run: (.*) -->", line):
                    self.script.append((index + 1, hidden[1]))
                continue
            prose[index] = ""
            if start is None:
                start = index
            elif is_fence:
                self._add_block(lines, start, index)
                start = None
        return "\n".join(prose)

    def _add_block(self, lines, start, end):
        language, body = lines[start].strip(" `"), lines[start + 1:end]
        if language == "console":  # lines without a prompt are output
            body = [line[2:] if line.startswith(("$ ", "> ")) else "" for line in body]
        if language in SHELL_LANGUAGES:
            self.shell_blocks.append((start + 2, "\n".join(body)))
        if language == "cpp":
            marker = re.fullmatch(r"<!-- (.*) -->", lines[start - 1])
            self.cpp_blocks.append((start + 2, marker[1] if marker else "", "\n".join(body)))
        if lines[start - 1] == "<!-- run -->":
            self.script.append((start + 2, "\n".join(body)))

    def _line_of(self, match):
        return self.prose.count("\n", 0, match.start()) + 1

    def code_spans(self):
        return [(self._line_of(span), " ".join(span[2].replace("\\|", "|").split()))
                for span in CODE_SPAN.finditer(self.prose)]

    def links(self):
        text = CODE_SPAN.sub(lambda span: " " * len(span[0]), self.prose)
        return [(self._line_of(link), link[1] or link[2]) for link in LINK.finditer(text)]

    def anchors(self):
        """Returns the anchors that GitHub gives the headings, and those of `<a id="...">`."""
        anchors = set(re.findall(r'<a id="([^"]+)">', self.prose))
        for heading in re.findall(r"^#+ +(.*)", self.prose, re.M):
            name = re.sub(r"</?a\b[^>]*>|\]\([^)]*\)|[^\w -]", "", heading.strip().lower()).replace(" ", "-")
            anchor, repeats = name, 0
            while anchor in anchors:
                repeats += 1
                anchor = f"{name}-{repeats}"
            anchors.add(anchor)
        return anchors


def all_pages():
    """Returns the project's Markdown files, outside hidden directories and build trees."""
    pages = []
    for directory, children, files in os.walk(ROOT):
        children[:] = sorted(name for name in children if name != "build" and not name.startswith(".")
                             and not Path(directory, name, "CMakeCache.txt").exists())
        pages += [Page(Path(directory, name)) for name in sorted(files) if name.endswith(".md")]
    return pages


def check_links(page):
    """Yields a line number and a message for each broken relative link."""
    for line, link in page.links():
        if re.match(r"[a-z]+:", link):
            continue
        name, _, anchor = unquote(link).partition("#")
        target = page.path.parent / name if name else page.path
        if not target.exists():
            yield line, f"link to {link}: there is no file {name}"
        elif anchor and (target.suffix != ".md" or anchor not in Page(target).anchors()):
            yield line, f"link to {link}: {target.name} has no heading #{anchor}"


def check_excerpts(page):
    """Yields a line number and a message for each C++ excerpt that differs from its program.

    Below "<!-- excerpt: PAGE -->", the lines must occur in the same order in the blocks of PAGE that are
    built as files, or in PAGE itself if it is a C++ source. Indentation does not count, and a line that
    begins with "// ..." marks an omission.
    """
    for first_line, marker, block in page.cpp_blocks:
        if not marker.startswith("excerpt: "):
            continue
        name = marker.removeprefix("excerpt: ")
        if not (ROOT / name).is_file():
            yield first_line, f"excerpt: there is no file {name}"
            continue
        if name.endswith(".cpp"):
            programs = [(ROOT / name).read_text()]
        else:
            programs = [code for _, kind, code in Page(ROOT / name).cpp_blocks if kind.startswith("file: ")]
        remaining = map(str.strip, "\n".join(programs).split("\n"))  # a search consumes it up to the match
        for line, text in enumerate(map(str.strip, block.split("\n")), first_line):
            if text and not text.startswith("// ...") and text not in remaining:
                yield line, f"the program of {name} does not continue with: {text}"
                break


def unlisted_pages(pages):
    """Returns the pages below docs/ to which the table of contents has no link."""
    contents = ROOT / "docs/README.md"
    linked = {contents, *(contents.parent / link.partition("#")[0] for _, link in Page(contents).links())}
    return [page.path.relative_to(ROOT) for page in pages
            if ROOT / "docs" in page.path.parents and page.path not in linked]
