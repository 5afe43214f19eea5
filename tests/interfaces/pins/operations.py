"""Checks that each C++ operation exists in C and in Python, or that operations.ini says why not.

Usage: operations.py INCLUDE_DIRECTORY TOOL

PYTHONPATH and PEERQ_LIBRARY select the package and the C library.
Names are compared, not overloads or options.
"""

import configparser
import ctypes
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import peerq
from peerq import _native

# For each C++ class: the prefixes of its operations in C, and in Python. "peerq" has the free functions.
# "PEERQ_" is for the actions of peerq_settle, and "field." for the names in peerq_message_fields.
PREFIXES = {
    "Queue": (["peerq_queue_", "peerq_", "PEERQ_"], ["Queue."]),
    "Topic": (["peerq_topic_", "peerq_"], ["Topic."]),
    "Bridge": (["peerq_bridge_"], ["Bridge."]),
    "QueueService": (["peerq_"], ["Service."]),
    "Node": (["peerq_"], ["Service.", "peerq."]),
    "Client": (["peerq_"], ["Service.", "peerq."]),
    "Delivery": (["peerq_message_", "peerq_", "PEERQ_", "field."], ["Message."]),
    "Transaction": (["peerq_transaction_"], ["Transaction."]),
    "Session": (["peerq_session_"], ["Session."]),
    "peerq": (["peerq_queue_"], ["Queue.", "peerq."]),
}
TOKEN = re.compile(r"""//.*|^#.*|"(?:\\.|[^"\\\n])*"|\w[\w']*|'(?:\\.|[^'\\])'|::|\S""", re.MULTILINE)


def declarations(source: str) -> Iterator[tuple[list[str], str]]:
    """Yields each public declaration, after those of the blocks around it. Tokens are separated by spaces."""
    scopes: list[str] = []
    is_public = [True]
    words: list[str] = []
    for token in TOKEN.findall(source):
        if token.startswith(("//", "#")):
            continue
        if token == ":" and words in (["public"], ["protected"], ["private"]):
            is_public[-1] = words.pop() == "public"
            continue
        if token not in ("{", "}", ";") or words.count("(") > words.count(")"):
            words.append(token)
            continue
        text = " ".join(words)
        words = []
        if all(is_public):
            yield scopes, text
        if token == "{":
            scopes.append(text)
            is_public.append(not text.startswith("class "))
        elif token == "}":
            scopes.pop()
            is_public.pop()
    assert not scopes, f"unbalanced braces in {scopes}"


def cpp_operations(source: str) -> Iterator[str]:
    """Yields the methods of the compared classes, and the exported functions that can fail or use one."""
    for scopes, text in declarations(source):
        signature = text.partition(" ) : ")[0]  # A constructor's initializers may call private functions.
        function = re.search(r"\b(?!void\b|operator\b|requires\b)([a-z]\w*) \(", signature)
        if not function or scopes[:1] != ["namespace peerq"] or text.endswith("= delete"):
            continue
        if len(scopes) == 1:
            if "PEERQ_API" in text and set(text.split()) & {"Result", *PREFIXES}:
                yield f"peerq::{function[1]}"
            continue
        owner = re.match(r"class (?:PEERQ_API )?(\w+)", scopes[-1])
        if len(scopes) == 2 and owner and owner[1] in PREFIXES:
            yield f"{owner[1]}::{function[1]}"


def c_names(header: str, message: peerq.Message) -> set[str]:
    code = re.sub(r"/\*.*?\*/", "", header, flags=re.DOTALL)
    library = ctypes.CDLL(os.environ["PEERQ_LIBRARY"])
    functions = {name for name in re.findall(r"\b(peerq_\w+)\(", code) if hasattr(library, name)}
    (actions,) = re.findall(r"\{[^{}]*\bPEERQ_ACK\b[^{}]*\}", code)
    fields = _native.record_items(_native.library.peerq_message_fields(message._handle))
    return {*functions, *re.findall(r"PEERQ_\w+", actions), *(f"field.{name}" for name, _ in fields)}


def python_names(*samples: object) -> set[str]:
    """Also looks at objects, because classes do not show the attributes that a constructor sets."""
    names = {f"peerq.{name}" for name in peerq.__all__}
    for name in peerq.__all__:
        names.update(f"{name}.{member}" for member in dir(getattr(peerq, name)))
    for sample in samples:
        names.update(f"{type(sample).__name__}.{member}" for member in dir(sample))
    return names


@dataclass(frozen=True)
class Binding:
    language: str
    names: set[str]
    # From operations to the names that they have instead, and to the reasons for their absence.
    renamed: dict[str, str]
    reasons: dict[str, str]

    def has_same_name(self, operation: str) -> bool:
        owner, name = operation.split("::")
        in_c, in_python = PREFIXES[owner]
        if self.language == "Python":
            return any(prefix + name in self.names for prefix in in_python)
        name = re.sub("_async$", "_start", name)
        return any(prefix + (name.upper() if prefix.isupper() else name) in self.names for prefix in in_c)

    def problems(self, operations: set[str]) -> Iterator[str]:
        listed = {*self.renamed, *self.reasons}
        for operation in sorted(operations | listed):
            if operation not in operations:
                yield f"{operation} is listed for {self.language}, but C++ does not have it"
            elif self.has_same_name(operation):
                if operation in listed:
                    yield f"{operation} is listed, but {self.language} has it"
            elif operation in self.renamed:
                if self.renamed[operation] not in self.names:
                    yield f"{operation} is listed as {self.renamed[operation]}, which {self.language} lacks"
            elif not self.reasons.get(operation):
                yield f"{operation} is missing from {self.language} without a reason"


def read_binding(table: configparser.ConfigParser, language: str, names: set[str]) -> Binding:
    binding = Binding(language, names, {}, {})
    for title in table.sections():
        entry = table[title]
        for operation in entry["operations"].split():
            assert language not in entry or operation not in {*binding.renamed, *binding.reasons}, operation
            if entry.get(language) == "missing":
                binding.reasons[operation] = entry.get("reason", "")
            elif language in entry:
                binding.renamed[operation] = entry[language]
    return binding


def false_claims(reason: str, names: set[str], tool: str) -> Iterator[str]:
    """What a reason puts in backticks must be a command of the tool, or a name in C or Python."""
    for claim in re.findall("`(.*?)`", " ".join(reason.split())):
        exists = claim in names
        if claim.startswith("peerq "):
            shown = subprocess.run([tool, *claim.split()[1:], "--help"], capture_output=True, text=True)
            exists = f"Usage: {claim} " in shown.stdout
        if not exists:
            yield f"a reason names `{claim}`, which does not exist"


def check_detection(binding: Binding, operations: set[str]) -> None:
    """Each kind of mistake must be reported, so that a fault of this script cannot pass for agreement."""
    added = set(cpp_operations("""namespace peerq {
        class PEERQ_API Queue { void hidden(); public: Result<void> novel(Options = {}) { return call(); } };
        PEERQ_API Result<void> unbound(const Queue& queue); }"""))
    assert added == {"Queue::novel", "peerq::unbound"}, added
    assert len(list(binding.problems(operations | added))) == 2
    for mistaken in (replace(binding, names={name for name in binding.names if "purge" not in name}),
                     replace(binding, reasons={**binding.reasons, "Queue::purge": "It exists."}),
                     replace(binding, reasons={**binding.reasons, "Queue::gone": "C++ lacks it."}),
                     replace(binding, reasons={**binding.reasons, "Queue::in": ""}),
                     replace(binding, renamed={**binding.renamed, "Delivery::erase": "unknown"})):
        assert len(list(mistaken.problems(operations))) == 1


def main(include: Path, tool: str) -> None:
    paths = [*include.glob("peerq/*.hpp"), *include.glob("peerq/transports/*.hpp")]
    headers = [path.read_text(encoding="utf-8") for path in paths]
    operations = {operation for header in headers for operation in cpp_operations(header)}
    assert {operation.split("::")[0] for operation in operations} == set(PREFIXES)
    table = configparser.ConfigParser()
    table.read_string(Path(__file__).with_suffix(".ini").read_text(encoding="utf-8"))
    with tempfile.TemporaryDirectory() as directory, peerq.open(directory) as service:
        queue = service.queue("jobs")
        queue.send("job")
        message = queue.receive()
        assert message is not None
        c = read_binding(table, "C", c_names((include / "peerq.h").read_text(encoding="utf-8"), message))
        python = read_binding(table, "Python", python_names(service, queue, service.topic("news"), message))
        message.ack()
    problems = [*c.problems(operations), *python.problems(operations)]
    for entry in table.values():
        problems += false_claims(entry.get("reason", ""), c.names | python.names, tool)
    if problems:
        sys.exit("\n".join([*problems,
                            "Add the operation, or correct tests/interfaces/pins/operations.ini."]))
    assert len(list(false_claims("`peerq user unknown`, `peerq_unknown`", c.names, tool))) == 2
    for binding in (c, python):
        check_detection(binding, operations)
        print(f"{binding.language} omits {len(binding.reasons)} of {len(operations)} operations")


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
