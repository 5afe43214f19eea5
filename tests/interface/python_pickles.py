"""Prints a pickle for each public class and function of the Python package, or loads those of pin files.

Usage: python_pickles.py [PIN_FILE...]

PYTHONPATH and PEERQ_LIBRARY select the package. A pickle names the module that defines a class, so moving the
class breaks stored results and exceptions, although `import peerq` still finds it.
"""

import ast
import dataclasses
import inspect
import pickle
import sys
from pathlib import Path

import peerq


def sample_of(public):
    """Returns an instance if programs can store one, and otherwise the class or function itself."""
    if dataclasses.is_dataclass(public):
        return public(*(field.name for field in dataclasses.fields(public)))
    if hasattr(public, "_fields"):
        return public(*public._fields)
    if inspect.isclass(public) and issubclass(public, (Exception, peerq.Outgoing)):
        return public("text")
    return public


def check(name, stored):
    public = getattr(peerq, name)
    loaded = pickle.loads(stored)
    assert loaded is public or type(loaded) is public, name
    if dataclasses.is_dataclass(public):
        for field in dataclasses.fields(public):  # A newer field must have a default.
            assert getattr(loaded, field.name) in (field.name, field.default), (name, field.name)
    elif isinstance(loaded, peerq.Outgoing):
        assert vars(loaded) == vars(sample_of(public)), name
    else:
        assert repr(loaded) == repr(sample_of(public)), name


def main():
    for path in sys.argv[1:]:
        lines = Path(path).read_text().splitlines()
        assert lines, f"{path} is empty"
        for line in lines:
            name, literal = line.split(" ", 1)
            check(name, ast.literal_eval(literal))
    if not sys.argv[1:]:
        for name in sorted(peerq.__all__):
            public = getattr(peerq, name)
            if inspect.isclass(public) or inspect.isfunction(public):
                print(name, pickle.dumps(sample_of(public), protocol=0))


if __name__ == "__main__":
    main()
