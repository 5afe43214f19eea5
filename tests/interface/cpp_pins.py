"""Prints C++ source that uses each public declaration of a release in the forms of forms.inc.

Usage: cpp_pins.py INCLUDE_DIRECTORY

It reads the syntax tree of clang 16 or newer; the variable CLANG names the program. Operators are left out,
and of a function template only the name is pinned.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Node = dict[str, Any]

HEADERS = ["*.hpp", "base/*.hpp", "transports/*.hpp", "testkit/*.hpp", "port/observer.hpp",
           "port/host_executor.hpp", "port/transport.hpp", "port/framing.hpp"]
# These are not part of the API, or have only templates and need another library.
SKIPPED_HEADERS = {"plant.hpp", "queue_counters.hpp", "queue_option_table.hpp", "option_error.hpp",
                   "asio.hpp", "fmt.hpp"}
# A program fills these structs, so they may get more fields at their end. It may bind any other struct.
OPTION_STRUCT = re.compile(r"Options$|Declaration$|Filter$|^(Credentials|UserChanges|SimLinks)$")
# The class templates that are pinned, with their arguments.
INSTANCES = {"Result": {"T": "int"}, "TypedDelivery": {"T": "int"},
             "TypedQueue": {"T": "int", "Codec": "IntCodec"}, "TypedTopic": {"T": "int", "Codec": "IntCodec"}}
FUNCTIONS = ("FunctionDecl", "CXXMethodDecl", "FunctionTemplateDecl")
TYPES = ("CXXRecordDecl", "EnumDecl", "TypeAliasDecl")


def read_namespaces(include: Path, source: str) -> Iterator[Node]:
    """Yields each block of the namespace peerq. Clang names a file only when it changes; this fills it in."""
    command = [os.environ.get("CLANG", "clang++"), "-std=c++20", "-fsyntax-only", f"-I{include}", "-Xclang",
               "-ast-dump=json", "-Xclang", "-ast-dump-filter=peerq", "-xc++", "-"]
    text = subprocess.run(command, input=source, stdout=subprocess.PIPE, text=True, check=True).stdout
    file = ""

    def add_file(node: Node) -> Node:
        nonlocal file
        if "offset" in node:
            file = node.setdefault("file", file)
        return node

    decoder = json.JSONDecoder(object_hook=add_file)
    end = 0
    while (start := text.find("{", end)) >= 0:
        node, end = decoder.raw_decode(text, start)
        if node["kind"] == "NamespaceDecl":
            yield node


def children(node: Node, *kinds: str) -> list[Node]:
    return [child for child in node.get("inner", []) if child.get("kind") in kinds]


def type_of(node: Node) -> str:
    return str(node["type"]["qualType"])


def required_arguments(function: Node) -> str:
    return ", ".join(f"some<{type_of(one)}>()" for one in children(function, "ParmVarDecl")
                     if "init" not in one)


def is_usable(node: Node) -> bool:
    """Whether a program may name it, and this is its first declaration or the definition of a type."""
    if "name" not in node or node["name"].startswith("operator"):
        return False
    if node.get("isImplicit") or node.get("explicitlyDeleted"):
        return False
    if node["kind"] == "CXXRecordDecl":
        return "completeDefinition" in node
    if node["kind"] == "ClassTemplateDecl" and node["name"] in INSTANCES:
        return is_usable(children(node, "CXXRecordDecl")[0])
    return "previousDecl" not in node and "detail::" not in node.get("type", {}).get("qualType", "")


def public_members(record: Node) -> list[Node]:
    is_public = record["tagUsed"] == "struct"
    members = []
    for member in record["inner"]:
        if member["kind"] == "AccessSpecDecl":
            is_public = member["access"] == "public"
        elif is_public:
            members.append(member)
    return members


def overloads(name: str, scope: list[Node]) -> int:
    return sum(one["kind"] in (*FUNCTIONS, "UsingDecl") and one["name"].split("::")[-1] == name
               and "previousDecl" not in one for one in scope)


def function_pins(function: Node, owner: str, scope: list[Node]) -> Iterator[str]:
    name = f"{owner}::{function['name']}"
    is_member = function["kind"] == "CXXMethodDecl" and function.get("storageClass") != "static"
    if overloads(function["name"], scope) == 1:
        yield f"ADDRESS({name})"
    yield f"{'CAST_MEMBER' if is_member else 'CAST'}({name}, {type_of(function)})"
    if any("init" in one for one in children(function, "ParmVarDecl")):
        callee = f"some<Self&>().{function['name']}" if is_member else name
        yield f"COMPILES((void){callee}({required_arguments(function)}))"


def field_pins(record: Node, fields: list[Node]) -> Iterator[str]:
    names = [field["name"] for field in fields]
    if OPTION_STRUCT.search(record["name"]):
        yield "struct Released {"
        yield from (f"  {type_of(field)} {field['name']};" for field in fields)
        yield "};"
        yield " ".join(f"OPTION({name})" for name in names)
    else:
        yield from (f"FIELD({field['name']}, {type_of(field)})" for field in fields)
        if len(fields) == len(children(record, "FieldDecl")) and "bases" not in record:
            yield f"BIND({', '.join(names)})"
    if record["definitionData"].get("isAggregate") and "bases" not in record:
        yield f"INITIALISE({', '.join(f'VALUE({name})' for name in names)})"
        yield f"INITIALISE({', '.join(f'.{name} = VALUE({name})' for name in names)})"


def subclass_pins(record: Node, public: list[Node]) -> Iterator[str]:
    methods = [one for one in public if one["kind"] == "CXXMethodDecl" and is_usable(one)]
    for name in dict.fromkeys(method["name"] for method in methods):
        if overloads(name, public) == overloads(name, record["inner"]):
            yield f"INHERIT({name})"
    if record["definitionData"].get("isAbstract") and "bases" not in record:
        yield "struct Implementation : Self {"
        for method in children(record, "CXXMethodDecl"):
            if method.get("pure"):
                yield f"  OVERRIDE({method['name']}, {type_of(method)})"
        yield "};"
        yield "static_assert(!std::is_abstract_v<Implementation>);"


def class_pins(record: Node, owner: str) -> Iterator[str]:
    name = record["name"]
    arguments = INSTANCES.get(name, {})
    full_name = f"{owner}::{name}" + (f"<{', '.join(arguments.values())}>" if arguments else "")
    public = public_members(record)
    members = [member for member in public if is_usable(member)]
    yield f"namespace of_{name} {{"
    yield f"using Self = {full_name};"
    yield from (f"using {parameter} = {argument};" for parameter, argument in arguments.items())
    yield from (f"using {one['name']} = Self::{one['name']};" for one in members if one["kind"] in TYPES)
    for member in members:
        if member["kind"] == "VarDecl":
            yield f"constexpr auto& {member['name']} = Self::{member['name']};"
    is_abstract = record["definitionData"].get("isAbstract")
    can_exist = not is_abstract and all(one in public or one.get("isImplicit")
                                        for one in children(record, "CXXDestructorDecl"))
    if record["definitionData"].get("isLiteral") and can_exist and not arguments:
        yield "LITERAL"
    if fields := [member for member in members if member["kind"] == "FieldDecl"]:
        yield from field_pins(record, fields)
    for member in members:
        if member["kind"] == "CXXConstructorDecl" and can_exist:
            types = [type_of(one) for one in children(member, "ParmVarDecl")]
            required = sum("init" not in one for one in children(member, "ParmVarDecl"))
            for count in sorted({required, len(types)}):
                yield f"static_assert(std::is_constructible_v<{', '.join(['Self', *types[:count]])}>);"
        yield from declaration_pins(member, "Self", record["inner"])
    if not children(record, "FinalAttr"):
        yield from subclass_pins(record, public)
    yield "}"


def enum_pins(enum: Node, owner: str) -> Iterator[str]:
    value = -1
    for constant in children(enum, "EnumConstantDecl"):
        given = constant
        while "value" not in given and (inner := children(given, "ImplicitCastExpr", "ConstantExpr")):
            given = inner[0]
        value = int(given.get("value", value + 1))
        yield f"static_assert(static_cast<int>({owner}::{enum['name']}::{constant['name']}) == {value});"


def declaration_pins(node: Node, owner: str, scope: list[Node]) -> Iterator[str]:
    kind, name = node["kind"], node["name"]
    if kind == "CXXRecordDecl":
        yield from class_pins(node, owner)
    elif kind == "ClassTemplateDecl" and name in INSTANCES:
        yield from class_pins(children(node, "CXXRecordDecl")[0], owner)
    elif kind == "EnumDecl":
        yield from enum_pins(node, owner)
    elif kind == "FunctionDecl" or (kind == "CXXMethodDecl" and owner == "Self"):
        yield from function_pins(node, owner, scope)
    elif kind == "VarDecl":
        yield f"ADDRESS({owner}::{name})"
    elif owner != "Self" and kind.endswith(("TemplateDecl", "AliasDecl", "ConceptDecl")):
        yield f"COMPILES(using {owner}::{name})"


def collect(block: Node, namespace: str, scopes: dict[str, list[Node]]) -> None:
    for node in block.get("inner", []):
        if node["kind"] != "NamespaceDecl":
            scopes.setdefault(namespace, []).append(node)
        elif node.get("isInline"):
            collect(node, namespace, scopes)
        elif node["name"] != "detail":
            collect(node, f"{namespace}::{node['name']}", scopes)


def main(include: Path) -> None:
    headers = [path for pattern in HEADERS for path in sorted((include / "peerq").glob(pattern))
               if path.name not in SKIPPED_HEADERS]
    source = "".join(f'#include "{path.relative_to(include)}"\n' for path in headers)
    scopes: dict[str, list[Node]] = {}
    for block in read_namespaces(include, source):
        collect(block, "peerq", scopes)
    print(f"// Generated by cpp_pins.py from the headers of a release. Do not edit.\n\n{source}", end="")
    for namespace, scope in scopes.items():
        pinned = [node for node in scope if is_usable(node) and Path(node["loc"].get("file", "")) in headers]
        if pinned:
            print(f"\nnamespace {namespace}::pins {{")
            for node in pinned:
                sys.stdout.writelines(f"{line}\n" for line in declaration_pins(node, namespace, scope))
            print("}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve())
