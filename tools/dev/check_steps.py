"""Finds statements that hide in a ?:, behind a comma operator or in a cast to void.

Usage: check_steps.py FILE...; prints one line per finding.

It reads tokens, not types, and relies on clang-format's spacing to tell a template's brackets from a
comparison. It skips macro definitions, and cannot see that a lambda without a return type returns void.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

TOKEN = re.compile(
    r"""(?P<skipped>//[^\n]*|/\*.*?\*/|\#(?:\\\n|[^\n])*)
    |R"(?P<delimiter>\w*)\(.*?\)(?P=delimiter)"|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'
    |\d[\w.']*|operator(?:\(\)|[^\w\s(]+)|\w+
    |\.\.\.|::|->|<=>|<<=?|>>=|&&|\|\||[-+*/%&|^<>=!]=|\S""",
    re.DOTALL | re.VERBOSE,
)
ASSIGNMENTS = {"=", "+=", "-=", "*=", "/=", "%=", "&=", "|=", "^=", "<<=", ">>="}
CONTROLS = {"if", "for", "while", "switch", "catch"}
RETURNS = {"return", "co_return"}
# After one of these, a parenthesis holds an expression, not arguments.
BEFORE_EXPRESSION = ASSIGNMENTS | RETURNS | {"", ";", ",", "?", ":", "&&", "||", "!", "==", "!=", "+", "-"}

COMMA = "a statement hides behind a comma operator"
CONDITIONAL = "a ?: stands in for an if"
VOID = "a statement hides in a cast to void"


@dataclass
class Node:
    """A token, or a pair of brackets such as "()" with its contents."""

    text: str
    start: int
    end: int
    children: list[Node] = field(default_factory=list)


Finding = tuple[str, list[Node]]


def close_template(nodes: list[Node], source: str, end: int) -> bool:
    """Groups the template arguments that the nodes end with, if there are any."""
    for index in range(len(nodes) - 1, 0, -1):
        node = nodes[index]
        if node.text == ";":
            break
        if node.text == "<" and (source[node.start - 1] != " " or nodes[index - 1].text == "template"):
            nodes[index:] = [Node("<>", node.start, end)]
            return True
    return False


def parse(source: str) -> Node:
    stack = [Node("{}", 0, len(source))]
    for match in TOKEN.finditer(source):
        text = match[0]
        if match["skipped"]:
            continue
        if text in (")", "]", "}") and len(stack) > 1:
            group = stack.pop()
            group.text += text
            group.end = match.end()
        elif text != ">" or not close_template(stack[-1].children, source, match.end()):
            node = Node(text, match.start(), match.end())
            stack[-1].children.append(node)
            if text in ("(", "[", "{"):
                stack.append(node)
    return stack[0]


def texts_of(nodes: list[Node]) -> list[str]:
    return [node.text for node in nodes]


def statements(nodes: list[Node]) -> Iterator[list[Node]]:
    """Yields what each semicolon ends, without the labels, conditions and blocks before it."""
    current: list[Node] = []
    for node in nodes:
        if current and current[-1].text == "{}" and (node.text.isidentifier() or node.text == "~"):
            current = []
        first = current[0].text if current else ""
        if node.text == ";":
            yield current
            current = []
        elif first in CONTROLS and node.text == "()":
            current = []
        elif node.text == ":" and (first == "case" or len(current) == 1):
            current = []
        elif current or node.text not in ("else", "do", "{}", "[]"):
            current.append(node)


def is_declaration(texts: list[str]) -> bool:
    if texts[0] in RETURNS or texts[0] == "delete":
        return False
    # A type followed by a name, or a constructor with its initializers.
    pattern = r"(:: )?\w+( <>| :: \w+)*( [*&]+)* \w|\w+ \(\) (noexcept )?: "
    return re.match(pattern, " ".join(texts)) is not None


def check_statement(nodes: list[Node], in_void_function: bool) -> Iterator[Finding]:
    texts = texts_of(nodes)
    if "," in texts and not is_declaration(texts):
        yield COMMA, nodes
    elif "?" in texts and texts[0] != "throw":
        if texts[0] in RETURNS:
            if in_void_function:
                yield CONDITIONAL, nodes
        elif ASSIGNMENTS.isdisjoint(texts[: texts.index("?")]):
            yield CONDITIONAL, nodes


def returns_void(head: list[str], outer: bool) -> bool:
    """Whether the block after these tokens is in a function that is declared to return void."""
    if not head or head[0] in CONTROLS or head[0] in ("else", "do", "try", "case", "default"):
        return outer and "[]" not in head
    return re.search(r"\bvoid( \w|$)", " ".join(head)) is not None


def check(group: Node, source: str, in_void_function: bool = False) -> Iterator[Finding]:
    nodes = group.children
    texts = texts_of(nodes)
    if group.text == "{}":
        for statement in statements(nodes):
            yield from check_statement(statement, in_void_function)
    head = 0
    for index, node in enumerate(nodes):
        before = texts[index - 1] if index else ""
        is_operand = before in RETURNS or before == "?" or (before == ":" and "?" in texts[head:index])
        if is_operand and source.startswith(("void(", "(void)", "static_cast<void>("), node.start):
            yield VOID, [node]
        if node.text == "()" and (before in BEFORE_EXPRESSION or before in ("if", "while")):
            inner = texts_of(node.children)
            if "," in inner and "..." not in inner and not is_declaration(inner):
                yield COMMA, [node]
        if node.children:
            is_void = node.text == "{}" and returns_void(texts[head:index], in_void_function)
            yield from check(node, source, is_void)
        if node.text in (";", "{}"):
            head = index + 1


def main() -> None:
    for path in sys.argv[1:]:
        source = Path(path).read_text(encoding="utf-8")
        findings = check(parse(source), source)
        by_line = {source.count("\n", 0, nodes[0].start) + 1: message for message, nodes in findings}
        for line, message in sorted(by_line.items()):
            print(f"{path}:{line}: {message}; write one step to a line")


if __name__ == "__main__":
    main()
