"""Checks that the reference lists every field of the public option structs, in order."""

import re

from pages import ROOT

STRUCT = re.compile(r"^struct (\w+Options|Credentials|DeliveryWindow) \{(.*?)^\};", re.S | re.M)
FIELD = re.compile(r"^  (?!friend|using|static)\S.*? (\w+)(?: = .*|\{.*\})?;", re.M)
HEADERS = ("*.hpp", "base/queue_options.hpp", "transports/*.hpp")


def public_structs():
    for pattern in HEADERS:
        for header in sorted((ROOT / "include/peerq").glob(pattern)):
            for name, body in STRUCT.findall(re.sub(r"//.*", "", header.read_text(encoding="utf-8"))):
                yield name, FIELD.findall(body)


def check_declaration():
    """`QueueDeclaration` repeats the fields of `QueueOptions`."""
    text = re.sub(r"//.*", "", (ROOT / "include/peerq/queue_declaration.hpp").read_text(encoding="utf-8"))
    declared = FIELD.findall(text[text.index("struct QueueDeclaration {"):])
    if declared != dict(public_structs())["QueueOptions"]:
        yield 1, "QueueDeclaration does not have the fields of QueueOptions in their order"


def check_options(page):
    """Yields a line number and a message for each struct whose entry is missing or incomplete."""
    # An entry is a section or a table named for the struct, or a row with the unnamed rows below it.
    forms = (r"^## {0}\n(?s:.*?)(?=^## )", r"^\| `{0}` \| default .*\n(\|.*\n)*",
             r"^\| (`\w+`, )*`{0}`.*\n(\| \|.*\n)*")
    yield from check_declaration()
    for name, fields in public_structs():
        entries = (re.search(form.format(name), page.prose, re.M) for form in forms)
        entry = next(filter(None, entries), None)
        if not entry:
            yield 1, f"{name} is not described"
            continue
        words = iter(re.findall(r"`(\w+)[`.]", entry[0]))
        missing = next((field for field in fields if field not in words), None)  # `in` advances `words`
        if missing:
            yield page.prose.count("\n", 0, entry.start()) + 1, f"{name}::{missing} is missing or misplaced"
