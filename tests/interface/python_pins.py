"""Prints the names and signatures of the Python package, or checks them against pin files.

Usage: python_pins.py [PIN_FILE...]

PYTHONPATH and PEERQ_LIBRARY select the package. New names and new optional parameters pass.
"""

import dataclasses
import inspect
import sys
from collections.abc import Callable, Iterator

import peerq
from pin_files import print_or_check

PROTOCOLS = {"__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__next__", "__aiter__",
             "__anext__", "__len__", "__getitem__", "__bytes__"}
# Programs construct these classes. They get the others from the package.
CONSTRUCTED = (BaseException, tuple, peerq.Outgoing)


def signature_facts(name: str, function: Callable[..., object]) -> Iterator[str]:
    parameters = [one for one in inspect.signature(function).parameters.values() if one.name != "self"]
    required = []
    for position, one in enumerate(parameters):
        if one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD):
            yield f"{name} takes {one.kind.description} arguments"
            continue
        if one.kind != one.KEYWORD_ONLY:
            yield f"{name} takes {one.name} at position {position}"
        if one.kind != one.POSITIONAL_ONLY:
            yield f"{name} takes {one.name} by name"
        if one.default is one.empty:
            required.append(one.name)
        else:
            yield f"{name} has the default {one.name}={one.default!r}"
    yield f"{name} requires ({', '.join(required)})"
    yield f"{name} is a {'coroutine' if inspect.iscoroutinefunction(function) else 'function'}"


def class_facts(name: str, cls: type) -> Iterator[str]:
    for base in cls.__mro__[1:]:
        if base.__module__ == "builtins" or base.__name__ in peerq.__all__:
            yield f"{name} derives from {base.__name__}"
    if fields := getattr(cls, "_fields", None):
        yield f"{name} unpacks to ({', '.join(fields)})"
    if dataclasses.is_dataclass(cls):
        yield from (f"{name}.{field.name} is an attribute" for field in dataclasses.fields(cls))
    if (issubclass(cls, CONSTRUCTED) or dataclasses.is_dataclass(cls)) and "__init__" in vars(cls):
        yield from signature_facts(name, cls)
    own_classes = [one for one in cls.__mro__ if one.__module__.startswith("peerq")]
    for member in {member for one in own_classes for member in vars(one)}:
        value = getattr(cls, member, None)
        if member in PROTOCOLS:
            yield f"{name} supports {member}"
        elif member.startswith("_"):
            continue
        elif inspect.isroutine(value):
            yield from signature_facts(f"{name}.{member}", value)
        else:
            yield f"{name}.{member} is an attribute"


def package_facts() -> Iterator[str]:
    for name in peerq.__all__:
        yield f"{name} is exported"
        value = getattr(peerq, name)
        if inspect.isfunction(value):
            yield from signature_facts(name, value)
        elif inspect.isclass(value):
            yield from class_facts(name, value)


if __name__ == "__main__":
    print_or_check(package_facts(), sys.argv[1:])
