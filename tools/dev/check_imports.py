"""Checks the layers of the Python package (docs/contributing/architecture.md), and that no import is cyclic.

Usage: check_imports.py PACKAGE_DIRECTORY; prints one line per finding.

Imports in functions and imports for the type checker count too.
"""

from __future__ import annotations

import ast
import graphlib
import sys
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

# The modules of the core, from the bottom up. Each imports only its own layer and those below it.
LAYERS = {
    "library": "_typing _passwords _errors _native _warnings",
    "calls": "_options _json _text _turns _call _sends _results _packed _record",
    "results": "_statistics _monitoring _views _lazy",
    "process": "_log _unsettled _fork",
    "messages": "_message _member _steps _consumer _management",
    "services": "_queue _topics _transaction _service _temporary __init__ __main__",
}
RANKS = {module: rank for rank, modules in enumerate(LAYERS.values()) for module in modules.split()}
# The file, the function and the subpackage of each permitted import. No module imports `__main__.py`.
ENTRY_POINTS = {("_queue.py", "work", "_worker"), ("_queue.py", "work_async", "_worker"),
                ("_queue.py", "work_batches", "_worker"), ("_queue.py", "work_batches_async", "_worker"),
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


def imports_of(root: Path, module: Path) -> Iterator[tuple[Path, int, str]]:
    """Yields the imported file, the line and the function of each import. Paths are relative to `root`."""
    package = ".".join([root.name, *module.parent.parts])
    for node, function in nodes_in(ast.parse((root / module).read_bytes(), str(root / module))):
        names = [name.split(".") for name in imported_names(node, package)]
        for file in sorted({file_of(root, parts) for top, *parts in names if top == root.name}):
            yield file, node.lineno, function


def file_of(root: Path, parts: list[str]) -> Path:
    """Returns the file that is or defines this name."""
    path = Path(*parts)
    if (root / path).is_dir():
        return path / "__init__.py"
    return Path(f"{path}.py") if (root / f"{path}.py").is_file() else file_of(root, parts[:-1])


def rank_of(file: Path) -> int:
    """Returns -1 for a file outside the layers of the core."""
    return RANKS.get(str(file.with_suffix("")), -1)


def findings(root: Path) -> Iterator[str]:
    graph: dict[Path, list[Path]] = {}
    for module in sorted(path.relative_to(root) for path in root.rglob("*.py")):
        graph[module] = []
        if len(module.parts) == 1 and rank_of(module) < 0:
            yield f"{root / module}: is in no layer of tools/dev/check_imports.py"
        for file, line, function in imports_of(root, module):
            graph[module].append(file)
            other = file.parts[0]
            if len(file.parts) > 1 and other != module.parts[0]:
                if (str(module), function, other) not in ENTRY_POINTS:
                    yield f"{root / module}:{line}: it must not import the subpackage {other}"
            elif rank_of(file) > rank_of(module) >= 0:
                yield f"{root / module}:{line}: it must not import {file}, which is in a higher layer"
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        yield f"{root}: the imports form a cycle: {' -> '.join(map(str, reversed(error.args[1])))}"


if __name__ == "__main__":
    directory = Path(sys.argv[1])
    if not (directory / "__init__.py").is_file():
        sys.exit(f"{directory} is not a Python package")
    for finding in findings(directory):
        print(finding)
