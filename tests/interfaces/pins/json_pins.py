"""Runs the tool's commands, and prints their JSON keys and exit statuses or checks them against a list.

Usage: json_pins.py TOOL [LIST]

New keys pass. The list, json_keys.txt, is what the last release prints. It names each command as it is
written here, so after changing a command, print the list again with that release.
"""

import json
import os
import shlex
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from rig import Process, Rig, run, wait_until  # noqa: E402

Rows = list[dict[str, Any]]


def key_paths(value: object, path: str = "") -> Iterator[str]:
    if isinstance(value, dict):
        for key, inner in value.items():
            key = "ID" if key.isdigit() else key
            yield f"{path}.{key}"
            yield from key_paths(inner, f"{path}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from key_paths(inner, f"{path}[]")


class Tool:
    """Collects the facts about each command. Each {} in a command is replaced by one of the values."""

    def __init__(self, rig: Rig) -> None:
        self.rig = rig
        self.facts: set[str] = set()
        self.environment = {"PATH": os.environ["PATH"], "PEERQ_SERVER": address("a")}
        self.environment.update({name: os.environ[name] for name in ("LD_LIBRARY_PATH", "TZDIR")
                                 if name in os.environ})

    def __call__(self, command: str, *values: object, until: Callable[[Rows], bool] | None = None) -> Rows:
        """With `until`, repeats the command until it succeeds with such a result."""
        def attempt() -> tuple[int, Rows] | None:
            ended = run([self.rig.tool_path, "--json", *arguments], None, env=self.environment)
            lines = (ended.stdout + ended.stderr).splitlines()
            rows = [json.loads(line) for line in lines if line.startswith("{")]
            is_done = until is None or (ended.returncode == 0 and until(rows))
            return (ended.returncode, rows) if is_done else None

        arguments = shlex.split(command.format(*(shlex.quote(str(value)) for value in values)))
        status, rows = wait_until(attempt, command)
        self.facts.add(f"{command}: exits with {status}")
        self.facts.update(f"{command}: {path}" for row in rows for path in key_paths(row))
        return rows

    def start_peer(self, name: str) -> Process:
        """A peer of the cluster whose initial member is a, in the directory `name`."""
        command = [self.rig.tool_path, "serve", name, "--listen", address(name), "--peer", address("a")]
        return self.rig.spawn(command, env=self.environment)


def address(peer: str) -> str:
    return f"shm://{Path.cwd()}/{peer}.socket"


def use_queues(tool: Tool) -> None:
    tool("queue create jobs --dead-letter-queue failed --max-receives 9 --retention 1d")
    tool("queue create ordered --type fifo")
    tool("queue create wide --deduplication-window 0")
    tool("queue update jobs --tag team=night")
    tool("queue spread wide --shards 2 --wait 100s")
    for verb in ("show", "pause", "resume", "purge"):
        tool(f"queue {verb} jobs")
    tool("queue create placed --placement spread --partitions 1")
    tool("queue create nightly --beside placed --window '22:00-06:00 UTC mon'")
    tool("queue show nightly")
    tool("queue show missing")
    tool("queue list")
    tool("schedule set jobs rare 'every 300d' body")
    tool("schedule list jobs")


def use_messages(tool: Tool) -> None:
    sent = tool("send jobs body -g one -a key=value --reply-to jobs --correlation-id 1 --ttl 1h")[0]["id"]
    tool("peek jobs")
    for command in ("nack jobs {} --delay 0 --reason why", "release jobs {}", "reject jobs {} --reason why"):
        receipt = tool("receive jobs --keep --wait 100s")[0]["receipt"]
        tool("extend jobs {} --for 10m", receipt)
        tool("explain jobs {}", sent)
        tool("get jobs {}", sent)
        tool(command, receipt)
    tool("list failed")
    tool("get failed {}", sent)
    tool("redrive failed --dry-run")
    tool("redrive failed")
    tool("redrive failed --status")
    tool("redrive failed --stop")
    tool("reject jobs {}", tool("receive jobs --keep --wait 100s")[0]["receipt"])
    tool("export")
    tool("retry failed {}", sent)
    tool("delete jobs {}", tool("receive jobs --keep --wait 100s")[0]["receipt"])
    tool("receive jobs")
    binary = os.fsdecode(b"\xff")
    delayed = tool("send jobs {0} -g {0} -a key={0} --correlation-id {0} --delay 1h", binary)[0]["id"]
    tool("list jobs")
    tool("explain jobs {}", delayed)
    tool("export")
    tool("cancel jobs {}", delayed)
    tool("kick jobs --all")
    tool("send ordered body -g one")
    for verb in ("park", "unpark", "resume", "pause"):
        tool(f"group {verb} ordered one")
    tool("group list ordered")
    tool("stats")
    tool("export")
    tool("export --output export.jsonl")
    tool("schedule remove jobs rare")
    tool("bench -n 10")


def use_topics(tool: Tool) -> None:
    for command in ("topic create news", "topic create gone", "topic delete gone",
                    "topic subscribe news latest --subject page. --deduplication-mode keep_last",
                    "topic subscribe news former", "topic unsubscribe news former",
                    "publish news body --subject page.home --deduplication-id home", "topic list",
                    "topic show news", "queue show latest", "peek latest", "export"):
        tool(command)
    message = tool("receive latest --keep --wait 100s")[0]
    tool("fail latest {}", message["receipt"])
    tool("cancel latest {} --running", message["id"])


def use_dead_letters(tool: Tool) -> None:
    for verb in ("reasons", "list", "retry", "delete"):
        tool("send jobs body")
        tool("reject jobs {} --reason why", tool("receive jobs --keep --wait 100s")[0]["receipt"])
        if verb in ("retry", "delete"):
            tool(f"dead-letter {verb} failed --reason why --dry-run")
        tool(f"--yes dead-letter {verb} failed --reason why")


def use_unique_keys(tool: Tool) -> None:
    tool("queue create unique --deduplication-mode keep_first")
    sent = tool("send unique body --unique-key job")[0]["id"]
    tool("get unique {}", sent)
    for command in ("send unique again --unique-key job", "list unique", "peek unique", "stats unique --all",
                    "publish news body --subject page.home --unique-key job",
                    "schedule set unique rare 'every 300d' body --unique-key job", "export",
                    "cancel unique --unique-key job"):
        tool(command)


def use_parked_messages(tool: Tool) -> None:
    for verb in ("reasons", "list", "retry", "delete"):
        tool("send unique body")
        tool("reject unique {} --reason why", tool("receive unique --keep --wait 100s")[0]["receipt"])
        tool(f"--yes dead-letter {verb} unique --parked --exact-reason why")
    tool("redrive unique --to jobs --all-messages")


def use_bridge(tool: Tool) -> None:
    tool("send former body")
    tool("bridge former --to {} --to-queue jobs --until-empty", address("a"))
    tool("bridge --status")


def use_users(tool: Tool) -> None:
    Path("password").touch(mode=0o600)
    Path("password").write_text("a long password\n")
    for command in ("key ann.key", "add ann", "update ann --administrator", "grant ann jobs send",
                    "passwd ann --new-password-file password", "access-key add ann --id ann-1",
                    "access-key list", "list", "show ann", "access-key remove ann ann-1",
                    "revoke ann jobs send", "remove ann"):
        tool(f"user {command}")


def use_members(tool: Tool) -> None:
    peer = tool.start_peer("b")
    tool("cluster add {} --learner --wait 100s", address("b"), until=bool)
    tool("cluster promote {} --wait 100s", address("b"), until=bool)
    tool("cluster transfer {}", address("a"), until=bool)
    tool("cluster drain {} --end", address("b"), until=bool)
    tool("cluster replace 7 {}", address("b"), until=bool)
    tool("cluster remove {} --wait 100s", address("b"), until=bool)
    peer.stop()


def use_directories(tool: Tool) -> None:
    for command in ("cluster id a", "inspect a --check", "backup a closed", "inspect closed",
                    "restore live restored", "salvage a salvaged", "cluster recover restored",
                    "import --check export.jsonl", "--dir imported import export.jsonl",
                    "--dir imported queue delete ordered", "version",
                    "cluster credentials cluster.pem localhost", "cluster credentials --renew cluster.pem"):
        tool(command)


def tool_facts(program: Path) -> set[str]:
    with Rig(program) as rig:
        os.chdir(rig.directory)
        tool = Tool(rig)
        peer = tool.start_peer("a")
        tool("health", until=bool)
        use_members(tool)
        use_queues(tool)
        use_messages(tool)
        use_topics(tool)
        use_dead_letters(tool)
        use_unique_keys(tool)
        use_parked_messages(tool)
        use_bridge(tool)
        use_users(tool)
        tool("cluster shards")
        tool("cluster status")
        tool("backup --output live")
        peer.stop()
        del tool.environment["PEERQ_SERVER"]
        use_directories(tool)
        return tool.facts


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    program = Path(sys.argv[1]).resolve()
    if len(sys.argv) == 2:
        print("\n".join(sorted(tool_facts(program))))
        return
    released = set(Path(sys.argv[2]).read_text().splitlines())
    assert released, "the list is empty"
    if missing := sorted(released - tool_facts(program)):
        sys.exit("The last release had these, and this version does not:\n" + "\n".join(missing))


if __name__ == "__main__":
    main()
