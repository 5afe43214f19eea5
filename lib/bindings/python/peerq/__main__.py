"""The command `python -m peerq work`. The manual page is docs/manual/interfaces/workers.md.

The command hosts the directory unless the application does. It exits with status 1 if the handler cannot be
imported at the start, or if no server answers. With --wait-for-server it logs a warning and keeps trying
instead, with pauses that grow to at most 10 s, but a refused login still ends it.

A dead child is replaced after 0.1 s, or after up to 10 s if children keep dying. Before a child is killed for
a job that hangs, it prints the stacks of its threads to standard error, even if a job holds the GIL. With a
concurrency of 1, a plain function runs on the child's main thread. A child's message cannot join a `Batch`.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import re
import resource
import signal
import sys
import time
from pathlib import Path
from types import FrameType

from . import AuthFailed, Duration, Error, InvalidArgument, Service, Unreachable, __version__, _service
from ._errors import is_temporary
from ._options import Option
from ._queue import DEFAULT_GRACE_SECONDS
from ._warnings import printable
from ._worker.child import configure_logging
from ._worker.job import logger
from ._worker.supervisor import StartError, Supervisor
from ._worker.worker import Settings

_CONNECT_PAUSE_SECONDS_MIN = 1
_CONNECT_PAUSE_SECONDS_MAX = 10


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"must be a whole number of at least 1, not {text!r}")
    return int(text)


def _duration(text: str) -> Duration:
    try:
        return float(text)
    except ValueError:
        return text


def _handler_name(text: str) -> str:
    """Also accepts the module as the path of its file, such as app/tasks.py."""
    module, _, function = text.partition(":")
    if module.endswith(".py") and Path(module).is_file():
        module = module.removesuffix(".py").removeprefix("./").replace("/", ".")
    if not module or module.startswith(".") or not function:
        raise argparse.ArgumentTypeError(f"must name a module and a function, as in tasks:run, not {text!r}")
    return f"{module}:{function}"


def _option(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise argparse.ArgumentTypeError(f"must be NAME=VALUE, not {text!r}")
    return name.replace("-", "_"), value


def _parse_arguments() -> tuple[argparse.Namespace, Settings]:
    parser = argparse.ArgumentParser(prog="python -m peerq")
    parser.add_argument("--version", action="version", version=f"peerq {__version__}")
    summary = "Run a function for each message of a queue, until SIGTERM or Ctrl-C."
    work = parser.add_subparsers(dest="command", required=True).add_parser(
        "work", help=summary, description=summary, epilog="A TIME is seconds, or has a unit, as in 5m.")
    add = work.add_argument
    add("target", metavar="DIR", help="a data directory, or server addresses separated by commas")
    add("queue", metavar="QUEUE", help="the queue; if it does not exist yet, the command waits for it")
    add("handler", metavar="MODULE:FUNCTION", type=_handler_name,
        help="takes a peerq.Message, and may be async; MODULE may be in the current directory")
    add("--processes", metavar="N", type=_count, default=1, help="processes that run jobs (default: 1)")
    add("--concurrency", metavar="N", type=_count, default=1, help="jobs in each process (default: 1)")
    add("--prefetch", metavar="N", type=int,
        help="messages to receive ahead of all processes (default: as many as suit the jobs)")
    add("--isolate-last-attempts", action=argparse.BooleanOptionalAction, default=True,
        help="run a job alone if it may be crashing the worker")
    add("--timeout", metavar="TIME", type=_duration, help="a longer job is ended and fails (default: none)")
    add("--grace", metavar="TIME", type=_duration, default=DEFAULT_GRACE_SECONDS,
        help="how long jobs may continue after a signal (default: %(default)gs)")
    add("--option", metavar="NAME=VALUE", type=_option, action="append", default=[],
        help="an option of peerq.open or peerq.connect, such as user=ann; can be repeated")
    add("--password-file", metavar="FILE", type=Path, help="has the user's password on its first line")
    add("--wait-for-server", action="store_true", help="if no server answers at the start, keep trying")
    arguments = parser.parse_args()
    timeout = None if arguments.timeout == "none" else arguments.timeout
    try:
        settings = Settings(arguments.concurrency, timeout, arguments.grace, prefetch=arguments.prefetch,
                            isolate_last_attempts=arguments.isolate_last_attempts)
        return arguments, settings
    except InvalidArgument as error:
        work.error(printable(str(error)))


def _connect_when_ready(addresses: str, options: dict[str, Option]) -> Service:
    failures = 0
    pause = _CONNECT_PAUSE_SECONDS_MIN
    while True:
        try:
            return _service.connect(addresses, **options)
        except Error as error:
            if not is_temporary(error):
                raise
            failures += 1
            if failures.bit_count() == 1:  # The intervals double.
                logger().warning("waiting for a server: %s", printable(str(error)))
        if "," in addresses:
            _check_logins(addresses.split(","), options)
        time.sleep(random.uniform(pause / 2, pause))  # Workers that start together must not log in together.
        pause = min(2 * pause, _CONNECT_PAUSE_SECONDS_MAX)


def _check_logins(addresses: list[str], options: dict[str, Option]) -> None:
    """A connection reports only its last error, so a server that is down can hide a wrong password."""
    for address in addresses:
        try:
            _service.connect(address, **options).close()
        except Error as error:
            if not is_temporary(error) and error.code != "peer_rejected":
                raise


def _open(arguments: argparse.Namespace) -> Service:
    options = dict(arguments.option)
    if arguments.password_file is None:
        return _open_with(arguments, options)
    line = arguments.password_file.read_bytes().split(b"\n")[0]
    without_end = line.removesuffix(b"\r")
    # Earlier releases have stored passwords with their byte-order mark or carriage return.
    *earlier, last = dict.fromkeys([without_end.removeprefix(b"\xef\xbb\xbf"), without_end, line])
    for password in earlier:
        with contextlib.suppress(AuthFailed):
            return _open_with(arguments, {**options, "password": password})
    return _open_with(arguments, {**options, "password": last})


def _open_with(arguments: argparse.Namespace, options: dict[str, Option]) -> Service:
    if not re.match(r"\w+://", arguments.target):
        return _service.open(arguments.target, **options)
    if arguments.wait_for_server:
        previous = signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        try:
            return _connect_when_ready(arguments.target, options)
        finally:
            signal.signal(signal.SIGTERM, previous)
    try:
        return _service.connect(arguments.target, **options)
    except Unreachable as error:
        raise Unreachable(f"{error}; to keep trying, add --wait-for-server") from None


def _allow_descriptors(slots: int) -> None:
    """A slot needs up to four descriptors in the supervisor."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(soft + 4 * slots, hard), hard))


def _end_by_signal(number: int, frame: FrameType | None) -> None:
    """Stands in for the default action, which the kernel skips for process 1."""
    if frame is not None:  # Otherwise `stop_signals` is passing on a signal that the supervisor has obeyed.
        os._exit(128 + number)


def main() -> None:
    if os.getpid() == 1 and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        signal.signal(signal.SIGTERM, _end_by_signal)
    arguments, settings = _parse_arguments()
    configure_logging()
    _allow_descriptors(arguments.processes * arguments.concurrency)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # If it were ignored, children would leave no exit status.
    try:
        with _open(arguments) as service:
            Supervisor(service, arguments.queue, arguments.handler, settings).run(arguments.processes)
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
    except StartError as error:
        sys.exit(f"peerq: {error}")
    except (Error, OSError) as error:
        sys.exit(f"peerq: {printable(str(error))}")


if __name__ == "__main__":
    main()
