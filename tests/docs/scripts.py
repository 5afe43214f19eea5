"""Runs the marked shell blocks of a page as one script, in a temporary directory and on loopback only."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

TIMEOUT_SECONDS = 200
ADDRESS = re.compile(r"\b(?:tcp|tls)://([^\s:/]+):(\d+)")


def confine(script, directory):
    """Moves /tmp into the directory, and replaces wildcard listeners and fixed ports."""
    script = script.replace("/tmp/", f"{directory}/").replace("://0.0.0.0:", "://127.0.0.1:")
    with contextlib.ExitStack() as listeners:  # kept open, so that the ports differ
        ports = {port: listeners.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
                 for _, port in ADDRESS.findall(script)}
    return ADDRESS.sub(lambda address: address[0].removesuffix(address[2]) + str(ports[address[2]]), script)


def execute(script, directory, tool, programs):
    """Returns the exit status, or None after a timeout. Kills whatever the script left running."""
    (directory / "bin").mkdir()
    (directory / "bin/peerq").symlink_to(tool)
    (directory / "work").mkdir()
    environment = {name: value for name, value in os.environ.items()
                   if not name.startswith("PEERQ_") and name != "NOTIFY_SOCKET"}
    environment["PATH"] = f"{directory}/bin:{programs}:{environment['PATH']}"
    with open(directory / "output", "w") as output, open(directory / "trace", "w") as trace:
        shell = subprocess.Popen(["sh", "-eux", "-c", script], cwd=directory / "work", env=environment,
                                 stdin=subprocess.DEVNULL, stdout=output, stderr=trace,
                                 start_new_session=True)
    try:
        return shell.wait(TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired:
        return None
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()


def run_script(page, tool, programs):
    """Yields a line number and a message if a command fails or a "# prints: TEXT" line is not printed.

    The tool and the directory `programs`, which has those that were built from the pages, are on the path.
    """
    for line, block in page.script:
        for address in re.findall(r"\b(?:tcp|tls|shm)://[^\s,]*", block):
            if not re.match(r"shm:///tmp/|\w+://(localhost|127\.0\.0\.1|0\.0\.0\.0):\d", address):
                yield line, f"cannot run a block that uses {address}; use localhost or shm:///tmp/NAME"
                return
    if not page.script:
        return
    # The line of the running block is recorded for the error message.
    script = "\n".join(f"echo {line} >/tmp/line\n{block}" for line, block in page.script)
    with tempfile.TemporaryDirectory(prefix="peerq-docs-", ignore_cleanup_errors=True) as name:
        directory = Path(name)
        status = execute(confine(script, directory), directory, tool, programs)
        output, trace = ((directory / file).read_text(errors="replace") for file in ("output", "trace"))
        if status != 0:
            reason = "timed out" if status is None else f"exited with {status}"
            last = directory / "line"
            yield int(last.read_text() if last.exists() else 1), f"the block {reason}:\n{trace}"
            return
    for line, block in page.script:
        for expected in re.findall(r"# prints: (.*)", block):
            if expected not in output.splitlines():
                yield line, f'the block did not print "{expected}", but:\n{output}'
