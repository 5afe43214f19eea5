"""Prints what the tool says about queue options, or compares it with a file, byte for byte.

Usage: queue_option_output.py TOOL [EXPECTED_FILE [CLI11_VERSION]]

After adding an option, write the file again, and check that the new option is the only difference. The help
is pinned as CLI11 2.1 lays it out, and is not compared with other versions.
"""

import difflib
import os
import re
import shlex
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from rig import run  # noqa: E402

# `placement` and `beside` need the durability sync, and `home` another one, so that takes three queues.
EVERY_OPTION = """
    --type fifo --durability interval --sync-interval 250ms --home 7 --partitions 3 --max-message-size 4KB
    --max-messages 500 --max-bytes 6MB --overflow drop_oldest --visibility-timeout 7s --max-lease-time 8m
    --delay 9s --time-to-live 10h --retention 11d --max-receives 12 --dead-letter-queue failed
    --no-dead-letter-expired --retry-base 13s --retry-cap 14m --retry-factor 1.5 --retry-jitter 0.016
    --max-in-flight 17 --max-in-flight-per-group 18 --rate 9000000.5/s --burst 20 --group-rate 21/m
    --group-burst 22 --poison park_group --priority-mode weighted --weights 10,9,8,7,6,5,4,3,2,1
    --priority-aging 23s --deduplication-window 24m --deduplication-scope group --content-based-deduplication
    --window '22:00-06:05 UTC mon-fri' --window 10:00-11:00 --tag team=night --tag empty=
    """
# These are refused, as invalid or as different from the existing queue.
REFUSED = [
    "--type lifo", "--home 1", "--placement unset", "--durability memory --placement spread", "--beside ''",
    "--max-bytes 1KB", "--max-bytes 1MB", "--max-lease-time 1s", "--retention 1ms", "--retention 1h",
    "--max-receives 1000001", "--dead-letter-queue 'a b'", "--dead-letter-queue x",
    "--retry-factor 11", "--retry-factor 1.5", "--group-rate 1/d", "--group-rate 2.5/s", "--burst 2",
    "--weights 1,2", "--weights 0", "--priority-aging 1ms", "--window 22:00-06:05",
    "--no-dead-letter-expired",
    "--retry-base 1s --poison park_group", "--max-in-flight 1 --weights 1,1,1,1,1,1,1,1,1,1",
]
COMMANDS = [
    "queue create plain",
    "queue create full " + " ".join(EVERY_OPTION.split()),
    "queue create wide --placement spread",
    "queue create near --beside wide",
    *(f"--json queue show {queue}" for queue in ("plain", "full", "near")),
    "queue show full",
    "--json queue list",
    "--json stats plain",
    "export",
    "queue create --help",
    "queue update --help",
    "queue update plain --placement spread",
    *(f"queue create plain {flags}" for flags in REFUSED),
]


def transcript(tool: Path) -> bytes:
    environment = {name: os.environ[name] for name in ("LD_LIBRARY_PATH", "TZDIR") if name in os.environ}
    text = b""
    with tempfile.TemporaryDirectory() as directory:
        for command in COMMANDS:
            ended = run([tool, "--dir", "data", *shlex.split(command)], None, cwd=directory, env=environment,
                        text=False, input=b"")
            text += b"$ %s\n%s%sexit %d\n" % (command.encode(), ended.stdout, ended.stderr, ended.returncode)
    return text


def without_help(text: bytes) -> bytes:
    return re.sub(rb"^\$ [^\n]* --help\n.*?^exit 0\n", b"", text, flags=re.M | re.S)


def compare(actual: bytes, file: str, cli11_version: str = "2.1.") -> None:
    expected = Path(file).read_bytes()
    if not cli11_version.startswith("2.1."):
        expected = without_help(expected)
        actual = without_help(actual)
    if actual != expected:
        lines = [text.decode().splitlines(keepends=True) for text in (expected, actual)]
        sys.exit("".join(difflib.unified_diff(*lines, "expected", "actual")))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    output = transcript(Path(sys.argv[1]).resolve())
    if len(sys.argv) == 2:
        sys.stdout.buffer.write(output)
    else:
        compare(output, *sys.argv[2:])
