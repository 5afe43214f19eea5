"""Generates the API reference, and checks that it describes the options and has every public call."""

import re
import subprocess
import tempfile
from pathlib import Path
from xml.etree import ElementTree

from pages import ROOT

STRUCT = re.compile(r"^struct (\w+Options|Credentials|DeliveryWindow|RetryPolicy|RateLimit) \{(.*?)^\};",
                    re.S | re.M)
FIELD = re.compile(r"^  (?!friend|using|static)\S.*? (\w+)(?: = .*|\{.*\})?;", re.M)
OPTION_HEADERS = ("*.hpp", "base/*.hpp", "transports/*.hpp")
# Classes and free functions that the libraries export.
EXPORTED = re.compile(r"^(?:class PEERQ_API (\w+)|PEERQ_API [^(;]*?(\w+)\()", re.M)
DETAIL = re.compile(r"^namespace ((?:peerq::)?detail[\w:]*) \{.*?^\}  // namespace \1$", re.S | re.M)
C_FUNCTION = re.compile(r"^\w[^(;{}]*?\b(peerq_\w+)\(", re.M)


def code_of(header):
    return re.sub(r"//[^\n]*|/\*.*?\*/", "", header.read_text(encoding="utf-8"), flags=re.S)


def api_headers(include):
    return [header for pattern in OPTION_HEADERS for header in sorted((include / "peerq").glob(pattern))]


def option_structs(include):
    for header in api_headers(include):
        for name, body in STRUCT.findall(code_of(header)):
            yield name, FIELD.findall(body)


def description_of(element):
    parts = (element.find(tag) for tag in ("briefdescription", "detaileddescription"))
    return " ".join("".join(part.itertext()) for part in parts).strip()


def generate(*settings):
    """Returns the description of each name in the reference, such as `peerq::SendOptions::delay`."""
    descriptions = {}
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([ROOT / "docs/api/generate.sh", directory, *settings], check=True)
        for path in Path(directory, "xml").glob("*.xml"):
            for compound in ElementTree.parse(path).iter("compounddef"):
                name = compound.findtext("compoundname")
                descriptions[name] = description_of(compound)
                scope = "" if compound.get("kind") == "file" else name + "::"
                for member in compound.iter("memberdef"):
                    key = scope + member.findtext("name")
                    descriptions[key] = descriptions.get(key) or description_of(member)
    return descriptions


def check_options(include, descriptions):
    for name, fields in option_structs(include):
        for field in fields:
            if len(descriptions.get(f"peerq::{name}::{field}", "").split()) < 3:
                yield f"the API reference does not describe {name}::{field}"


def check_declaration(include):
    """`QueueDeclaration` repeats the fields of `QueueOptions`, and refers to their descriptions."""
    text = code_of(include / "peerq/queue_declaration.hpp")
    declared = FIELD.findall(text[text.index("struct QueueDeclaration {"):])
    options = dict(option_structs(include))["QueueOptions"]
    options.remove("unknown_options")  # Only the library sets it.
    if declared != options:
        yield "QueueDeclaration does not have the fields of QueueOptions in their order"


def check_exports(include, descriptions):
    exported = [f"peerq::{kind or function}" for header in api_headers(include)
                for kind, function in EXPORTED.findall(DETAIL.sub("", header.read_text(encoding="utf-8")))]
    c_functions = C_FUNCTION.findall(code_of(include / "peerq.h"))
    if not exported or not c_functions:
        yield "the declarations of the C++ or the C interface were not found"
    for name in (*exported, *c_functions):
        if name not in descriptions:
            yield f"the API reference lacks {name}"


def check_api_reference():
    """Yields a message for each option without a description, and each exported name that is missing."""
    include, descriptions = ROOT / "include", generate()
    yield from check_options(include, descriptions)
    yield from check_declaration(include)
    yield from check_exports(include, descriptions)


def unreported_option():
    """Removes the comment of one option from a copy of its header, and expects exactly that finding."""
    text = (ROOT / "include/peerq/delivery.hpp").read_text(encoding="utf-8")
    with tempfile.TemporaryDirectory() as directory:
        header = Path(directory, "peerq/delivery.hpp")
        header.parent.mkdir()
        header.write_text(re.sub(r"(  ///.*\n)+(?=.* max_bytes =)", "", text), encoding="utf-8")
        found = list(check_options(Path(directory), generate(f'INPUT = "{header}"', "GENERATE_HTML = NO")))
    if found != ["the API reference does not describe ReceiveOptions::max_bytes"]:
        yield f"an option without a description should be reported, but gave {found}"
