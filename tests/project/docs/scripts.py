"""Runs the marked shell blocks of a page as one script, in a temporary directory and on loopback only."""

import contextlib
import os
import re
import signal
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from rig import Rig, eventually, free_ports  # noqa: E402

ADDRESS = re.compile(r"\b(?:tcp|tls)://([^\s:/]+):(\d+)")


def confine(script, directory):
    """Moves /tmp into the directory, and replaces wildcard listeners and fixed ports."""
    script = script.replace("/tmp/", f"{directory}/").replace("://0.0.0.0:", "://127.0.0.1:")
    ports = {port: free_ports(1)[0] for _, port in ADDRESS.findall(script)}
    return ADDRESS.sub(lambda address: address[0].removesuffix(address[2]) + str(ports[address[2]]), script)


def execute(rig, script, programs):
    """Returns the exit status, or None if a block does not end. Kills whatever the script left running."""
    def running_block():
        return (directory / "line").stat().st_mtime_ns

    directory = rig.directory
    rig.write("line", "1")
    (directory / "bin").mkdir()
    (directory / "bin/peerq").symlink_to(rig.tool_path)
    (directory / "work").mkdir()
    environment = {name: value for name, value in os.environ.items()
                   if not name.startswith("PEERQ_") and name != "NOTIFY_SOCKET"}
    environment["PATH"] = f"{directory}/bin:{programs}:{environment['PATH']}"
    with open(directory / "output", "w") as output:
        shell = rig.spawn(["sh", "-eux", "-c", f"exec </dev/null\n{script}"], "trace", cwd=directory / "work",
                          env=environment, stdout=output)
    while shell.is_running():
        block = running_block()
        if not eventually(lambda: running_block() != block or not shell.is_running()):
            return None
    with contextlib.suppress(ProcessLookupError):
        os.killpg(shell.pid, signal.SIGKILL)
    return shell.status()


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
    with Rig(tool) as rig:
        directory = rig.directory
        status = execute(rig, confine(script, directory), programs)
        output, trace = ((directory / file).read_text(errors="replace") for file in ("output", "trace.log"))
        if status != 0:
            reason = "timed out" if status is None else f"exited with {status}"
            yield int((directory / "line").read_text() or 1), f"the block {reason}:\n{trace}"
            return
    for line, block in page.script:
        for expected in re.findall(r"# prints: (.*)", block):
            if expected not in output.splitlines():
                yield line, f'the block did not print "{expected}", but:\n{output}'
