"""Writes the package's own warnings to the logger "peerq", or to the library's log."""

from __future__ import annotations

import sys

from ._native import library
from ._typing import TYPE_CHECKING

if TYPE_CHECKING:
    import logging


def printable(text: str) -> str:
    """Escapes control characters, so that the text cannot forge a log line or command a terminal."""
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)


def get_logger(name: str) -> logging.Logger:
    """Returns one of peerq's loggers.

    By default, `dictConfig` and `fileConfig` disable every existing logger that they do not name, which would
    hide failed jobs. An unused child tells that apart from a program that has disabled this very logger.
    """
    # With lazy imports, the caller's `import logging` may not have loaded it yet.
    logger: logging.Logger = (sys.modules.get("logging") or __import__("logging")).getLogger(name)
    unused = logger.getChild("_unused")
    if unused.disabled:
        logger.disabled = unused.disabled = False
    return logger


def configured_logger() -> logging.Logger | None:
    """Returns the logger "peerq" if the program has set up logging.

    Importing `logging` could overlap with a fork in another thread, whose child would then wait forever.
    """
    if not hasattr(sys.modules.get("logging"), "getLogger"):
        return None
    logger = get_logger("peerq")
    return logger if logger.hasHandlers() else None


def print_to_default_log(is_error: bool, text: str) -> None:
    """Unlike `sys.stderr`, the library's log limits its rate and never waits for a reader."""
    level = b"error" if is_error else b"warning"
    library.peerq_log_print(level, text.encode(errors="backslashreplace"), None)


def warn(text: str, *values: object) -> None:
    if logger := configured_logger():
        logger.warning(text, *values, stacklevel=2)
    else:
        print_to_default_log(False, printable(text % values if values else text))
