"""Checks that the core of the Python package imports no subpackage, and that no subpackage imports another.

Usage: check_imports.py PACKAGE_DIRECTORY; prints one line per finding.

Imports in functions and imports for the type checker count too.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

# The file, the function and the subpackage of each permitted import. No module imports `__main__.py`.
ENTRY_POINTS = {("_queue.py", "work", "_worker"), ("_queue.py", "work_async", "_worker"),
                ("__main__.py", "", "_worker")}
IMPORTING_CALLS = ("import_module", "__import__")


def imported_names(node: ast.AST, package: str) -> list[str]:
    """Returns the absolute names that a node imports. `package` contains the node's file."""
    if isinstance(node, ast.Import):
        return [alias.name for alias in node.names]
    if isinstance(node, ast.ImportFrom):
        module = resolve_name("." * node.level + (node.module or ""), package)
        return [f"{module}.{alias.name}" for alias in node.names]
    if isinstance(node, ast.Call) and node.args and ast.unparse(node.func).endswith(IMPORTING_CALLS):
        text = ast.unparse(node.args[0]).removeprefix("f").strip("'")
        return [resolve_name(text.replace("{__package__}", package), package)]
    return []


def nodes_in(parent: ast.AST, function: str = "") -> Iterator[tuple[ast.stmt | ast.expr, str]]:
    """Yields each statement and expression, with the name of the innermost function that contains it."""
    if isinstance(parent, (ast.FunctionDef, ast.AsyncFunctionDef)):
        function = parent.name
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, (ast.stmt, ast.expr)):
            yield node, function
        yield from nodes_in(node, function)


def findings(root: Path, path: Path) -> Iterator[str]:
    relative = path.relative_to(root)
    package = ".".join([root.name, *relative.parent.parts])
    others = sorted({each.parent.name for each in root.glob("*/*.py")} - {relative.parts[0]})
    for node, function in nodes_in(ast.parse(path.read_bytes(), str(path))):
        imported = [name.split(".")[:2] for name in imported_names(node, package)]
        for other in others:
            if [root.name, other] in imported and (str(relative), function, other) not in ENTRY_POINTS:
                yield f"{path}:{node.lineno}: {package} must not import the subpackage {other}"


if __name__ == "__main__":
    directory = Path(sys.argv[1])
    if not (directory / "__init__.py").is_file():
        sys.exit(f"{directory} is not a Python package")
    for source in sorted(directory.rglob("*.py")):
        for finding in findings(directory, source):
            print(finding)
