"""One table of short cases, each of which runs through every interface that has its call.

A step is written CALL ARGUMENT... NAME=VALUE..., with the names and values of the C interface. In the call
under test, "declare|create" runs the case with each of the two. Every run has a new directory, which nobody
else has open during that call. The steps before and after it go through Python.

To add a call, list it in PYTHON, TOOL and FILE, and in NATIVE and its programs call.cpp and call.c.
"""

import json
import os
import shutil
import sys
import time
import unittest
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import ANY

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "python"))

import support  # noqa: E402
from rig import Process, eventually, run  # noqa: E402

import peerq  # noqa: E402


class Case(NamedTuple):
    title: str
    call: str
    given: Sequence[str] = ()
    stored: Sequence[str] = ()
    """Like `given`, for what an earlier release accepted and this one refuses."""
    refused: str | None = None
    """A pattern for the error. Without one, the call must succeed."""
    then: dict[str, object] = {}
    """Steps and their results."""
    only: Sequence[str] = ()
    """The interfaces to which the case is limited."""
    directory: str = "data"
    """As the call under test spells it. Unless it is refused, it must lead to `found_in`."""
    found_in: str = "data"


MEMORY = ["declare q durability=memory"]
FAILING = ["declare q max_receives=3 dead_letter_queue=dead"]
EXACT = "declare q retry_jitter=0"
PAID = ["topic t", "subscribe t q subjects=paid."]
SUBSCRIBED = ["topic t", "subscribe t q"]
FIFO = ["declare q type=fifo"]
STEPS = ["send q 2 group_id=g", "send q 3 group_id=g"]
UNIQUE = ["declare q deduplication_mode=keep_first"]
BY_CONTENT = ["topic t", "subscribe t q content_based_deduplication=true"]
TOMORROW = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 24 * 3600))
PROGRAMS_AND_TOOL = ["C++", "C", "Python", "tool"]
FIFO_BY_CONTENT = ["topic t type=fifo", BY_CONTENT[1], "send q open group_id=ada"]
NO_WINDOW = "content_based_deduplication=true deduplication_window=0s"

CASES = [
    # Durability (S9, S88)
    Case("a declaration finds a memory queue", "declare q max_receives=3", MEMORY,
         refused="declare the durability memory", then={"option q max_receives": "none"}),
    Case("a declaration finds an interval queue", "declare q", ["declare q durability=interval"],
         refused="declare the durability interval"),
    Case("a declaration names the weaker durability", "declare q durability=memory max_receives=3", MEMORY,
         then={"option q max_receives": "3"}),
    Case("a program opens a memory queue by name", "send q a", MEMORY, only=["C++", "C", "Python"]),
    Case("a command alone hosts a memory queue", "send q a", MEMORY, refused="peerq serve", only=["tool"]),

    # Changing options (S9)
    Case("a change keeps what it does not name", "update|declare q visibility_timeout=2m", FAILING,
         then={"option q visibility_timeout": "2m", "option q dead_letter_queue": "dead"}),
    Case("the dead-letter queue is empty", "update|declare q dead_letter_queue=", FAILING,
         only=["C", "Python", "tool", "file"], refused="name of a queue, or none|has no value",
         then={"option q dead_letter_queue": "dead"}),
    Case("whole options name everything", "replace q visibility_timeout=2m", FAILING,
         then={"option q visibility_timeout": "2m", "option q dead_letter_queue": "none"}),
    Case("a new queue gets the defaults of SQS", "create|declare q sqs_defaults=true", only=["tool", "file"],
         then={"option q retention": "4d"}),
    Case("an existing queue does not", "declare q sqs_defaults=true", FAILING, only=["file"],
         then={"option q retention": "none", "option q dead_letter_expired": "true"}),
    Case("nor does an existing subscriber", "subscribe t q sqs_defaults=true", PAID, only=["tool"],
         then={"option q retention": "none"}),
    Case("an update takes no defaults", "update q sqs_defaults=true", FAILING, only=["tool"],
         refused="only to a new queue", then={"option q retention": "none"}),

    # Options that contradict each other (S9)
    Case("a standard queue is named like a FIFO queue", "create|declare q.fifo", refused="type.* fifo",
         then={"queues": []}),
    Case("so is a dead-letter queue", "create|declare q max_receives=3 dead_letter_queue=d.fifo",
         refused="type.* fifo", then={"queues": []}),
    Case("so is a subscriber", "subscribe t q.fifo", ["topic t"], refused="type.* fifo", then={"queues": []}),
    Case("so is a topic", "topic t.fifo", refused="type.* fifo"),
    Case("a FIFO queue has such a name", "create|declare q.fifo type=fifo", then={"queues": ["q.fifo"]}),
    Case("a standard queue has it already", "create|declare|replace q.fifo", stored=["declare q.fifo"]),
    Case("deduplication has no window", f"create|declare q {NO_WINDOW}", refused="finds no duplicates",
         then={"queues": []}),
    Case("deduplication loses its window", f"update|replace|declare q {NO_WINDOW}", ["declare q"],
         refused="finds no duplicates", then={"option q deduplication_window": "5m"}),
    Case("a unique mode needs none", f"create|declare q {NO_WINDOW} deduplication_mode=keep_first"),
    Case("a queue has none already", f"update|replace|declare q {NO_WINDOW} max_receives=3",
         stored=[f"declare q {NO_WINDOW}"], then={"option q max_receives": "3"}),

    # Poison messages (S45)
    Case("a new FIFO queue parks its groups", "create|declare q type=fifo",
         then={"option q poison": "park_group", STEPS[0]: ANY, STEPS[1]: ANY, "reject q": None,
               "receive q": None}),
    Case("so does a subscriber", "subscribe t q", ["topic t type=fifo"],
         then={"option q poison": "park_group"}),
    Case("one with a dead-letter queue skips", "create|declare q type=fifo dead_letter_queue=d",
         then={"option q poison": "skip"}),
    Case("so does one in a unique mode", "create|declare q type=fifo deduplication_mode=keep_last",
         then={"option q poison": "skip"}),
    Case("so does one that says so", "create|declare q type=fifo poison=skip",
         then={"option q poison": "skip"}),
    Case("it gets a dead-letter queue", "update|replace|declare q type=fifo dead_letter_queue=d", FIFO,
         only=["C++", "C", "Python", "file"], then={"option q poison": "skip"}),
    Case("it loses it", "update|declare q dead_letter_queue=none", [*FIFO, "declare q dead_letter_queue=d"],
         only=["C", "Python", "tool", "file"], then={"option q poison": "park_group"}),
    Case("a named policy stays", "update|declare q dead_letter_queue=d",
         [*FIFO, "declare q poison=park_group", *STEPS],
         then={"option q poison": "park_group", "reject q": None, "receive q": None}),
    Case("the queue is created again", "create|declare|replace q type=fifo", FIFO,
         then={"option q poison": "park_group"}),
    Case("an older queue goes on skipping", "create|declare|replace q type=fifo", stored=[*FIFO, *STEPS],
         then={"option q poison": "skip", "reject q": None, "receive q": "3"}),
    Case("an older park_group lets a reject pass", "create|declare q type=fifo poison=park_group",
         stored=["declare q type=fifo poison=park_group", *STEPS], then={"reject q": None, "receive q": "3"}),

    # Subjects (S100)
    Case("a subject would be lost", "subscribe t q subjects=refunded.", PAID, refused="resubscribe",
         only=["C++", "C", "Python", "tool"], then={"subjects t q": ["paid."]}),
    Case("all subjects but one would be lost", "subscribe t q subjects=paid.", ["topic t", "subscribe t q"],
         refused="resubscribe", only=["C++", "C", "Python", "tool"], then={"subjects t q": []}),
    Case("a file replaces subjects", "subscribe t q subjects=refunded.", PAID, only=["file"],
         then={"subjects t q": ["refunded."]}),
    Case("a call replaces them", "subscribe t q subjects=refunded. resubscribe=replace", PAID,
         only=["C++", "C", "Python", "tool"], then={"subjects t q": ["refunded."]}),
    Case("a call adds one", "subscribe t q subjects=refunded. resubscribe=add", PAID,
         only=["C++", "C", "Python", "tool"], then={"subjects t q": ["paid.", "refunded."]}),
    Case("a shorter prefix loses nothing", "subscribe t q subjects=pa", PAID, then={"subjects t q": ["pa"]}),
    Case("a call names only an option", "subscribe t q max_receives=5", PAID, only=PROGRAMS_AND_TOOL,
         then={"option q max_receives": "5", "subscribe t q subjects=paid.": ANY, "subjects t q": ["paid."]}),
    Case("a call adds none", "subscribe t q resubscribe=add", PAID, only=PROGRAMS_AND_TOOL,
         then={"subjects t q": ["paid."]}),
    Case("a call replaces them with all", "subscribe t q resubscribe=replace", PAID, only=PROGRAMS_AND_TOOL,
         then={"subjects t q": []}),
    Case("a file names none", "subscribe t q", PAID, only=["file"], then={"subjects t q": []}),
    Case("another topic has its own", "subscribe u q", [*PAID, "topic u"],
         then={"subjects t q": ["paid."], "subjects u q": []}),
    Case("a subject is empty", "subscribe t q subjects=", PAID, refused="is empty.*resubscribe",
         only=PROGRAMS_AND_TOOL, then={"subjects t q": ["paid."]}),
    Case("a subscription has an empty one already", "subscribe t q subjects=", only=PROGRAMS_AND_TOOL,
         stored=["topic t", "subscribe t q subjects="], then={"subjects t q": [""]}),
    Case("a subject is a pattern", "subscribe t q subjects=paid.{eu,us}", ["topic t"], then={"queues": []},
         refused='give the prefix "paid."'),
    Case("a word is a wildcard", "subscribe t q subjects=paid.+", ["topic t"], then={"queues": []},
         refused='give the prefix "paid."'),
    Case("so is one in the middle", "subscribe t q subjects=a/>/b", ["topic t"], refused="as a pattern"),
    Case("a part of a word is not", "subscribe t q subjects=sms.+49", ["topic t"],
         then={"subjects t q": ["sms.+49"]}),
    Case("a subscription has it already", "subscribe t q subjects=paid.+",
         stored=["topic t", "subscribe t q subjects=paid.+"]),

    # The path of the directory (S89)
    Case("it is an address", "create|declare q", directory="tls://host:7400", refused="is an address"),
    Case("it is a host and a port", "create|declare q", directory="localhost:7400", refused="is an address"),
    Case("a folder like that has data", "create|declare q", ["declare old"], directory="localhost:7400",
         found_in="./localhost:7400", then={"queues": ["old", "q"]}),
    Case("it ends in a time of day", "create|declare q", directory="run-07:30", found_in="./run-07:30",
         then={"queues": ["q"]}),
    Case("it is below the home directory", "create|declare q", directory="~/jobs", found_in="home/jobs",
         then={"queues": ["q"]}),
    Case("a folder like an address has data", "create|declare q", ["declare old"], directory="tls://host",
         found_in="./tls:/host", then={"queues": ["old", "q"]}),
    Case("a folder named ~ has data", "create|declare q", ["declare old"], directory="~/jobs",
         found_in="./~/jobs", then={"queues": ["old", "q"]}),

    # Releasing with a delay (S36). The call receives one message first.
    Case("a job waits, and has used no attempt", "release q delay=1h",
         ["declare q max_receives=1", "send q a"], then={"counts q delayed": [0], "receive q": None}),
    Case("its group waits, and others do not", "release q delay=1h",
         ["declare q type=fifo max_receives=1", "send q a group_id=g", "send q b group_id=g",
          "send q c group_id=h"], then={"receive q": "c", "counts q parked": []}),
    Case("a delay of 0 is none", "release q delay=0s", ["declare q max_receives=1", "send q a"],
         then={"receive q": "a"}),
    Case("a delay is too long", "release q delay=4000d", ["declare q", "send q a"], refused="delay"),

    # The backoff (S36). The call receives one message first.
    Case("a nack backs off", "nack q", [EXACT, "send q a", "fail q 8"], then={"minutes q": 4}),
    Case("a nack names a delay of 0", "nack q delay=0s", [EXACT, "send q a"], then={"receive q": "a"}),
    Case("releases do not lengthen it", "nack|failed_job q",
         [EXACT, "send q a", "fail q 8", "pass q 12"], then={"minutes q": 4}),
    Case("a base raises the default cap", "nack q", [f"{EXACT} retry_base=1h", "send q a"],
         then={"minutes q": 60}),

    # Times (S16)
    Case("a time is a duration", "send q a deliver_at=1970-01-01T01:00:00Z", ["declare q"],
         refused="1h after the start of 1970", then={"ready q": 0}),
    Case("a time has passed", "send q a deliver_at=2001-01-01T00:00:00Z", ["declare q"], then={"ready q": 1}),

    # Batches (S14). In C++, each message has its own options.
    Case("one id is for several bodies", "batch|many q a b deduplication_id=1", ["declare q"],
         refused="for several messages", only=["C", "Python", "tool"], then={"ready q": 0}),
    Case("so is one key", "batch|many q a b unique_key=k", UNIQUE, refused="for several messages",
         only=["C", "Python", "tool"], then={"ready q": 0}),
    Case("so is the id of a publish", "publish t a b deduplication_id=1", SUBSCRIBED,
         refused="for several messages", only=["C", "Python", "tool"], then={"ready q": 0}),
    Case("one id is for one body", "batch|many q a deduplication_id=1", ["declare q"], then={"ready q": 1}),
    Case("other options are for several", "batch|many q a b priority=9", ["declare q"], then={"ready q": 2}),
    Case("a batch has a message that is too large", "batch|many q a bb", ["declare q max_message_size=1"],
         refused="max.message.size"),
    Case("so has a publish", "publish t a bb", ["topic t", "subscribe t q max_message_size=1"],
         refused="max.message.size"),

    # Unique keys (S109)
    Case("a queue would ignore a key", "send|batch|many|transact q a unique_key=k", ["declare q"],
         refused="keep_first or keep_last", then={"ready q": 0}),
    Case("or that of a request", "send_request|request q a unique_key=k timeout=1s", ["declare q"],
         refused="keep_first or keep_last", then={"ready q": 0}),
    Case("or that of a schedule", "schedule q s @daily a unique_key=k", ["declare q"],
         refused="keep_first or keep_last"),
    Case("the schedule is stored already", "schedule q s @daily a unique_key=k",
         ["declare q", "schedule q s @daily a"]),
    Case("a queue has a unique mode", "send|batch|many|transact q b unique_key=k",
         [*UNIQUE, "send q a unique_key=k"], then={"ready q": 1}),
    Case("a subscriber has none", "publish t b unique_key=k", [*SUBSCRIBED, "publish t a unique_key=k"],
         then={"ready q": 2}),

    # Content-based deduplication (S17)
    Case("an equal body has another subject", "publish t a subject=refunded",
         [*BY_CONTENT, "publish t a subject=paid"], then={"ready q": 2}),
    Case("it has the same", "publish t a subject=paid", [*BY_CONTENT, "publish t a subject=paid"],
         then={"ready q": 1}),
    Case("an equal body has another group", "send|batch|many|transact q open group_id=bob", FIFO_BY_CONTENT,
         then={"publish t open group_id=bob": ANY, "sent q": 2}),
    Case("so has a published one", "publish t open group_id=bob", FIFO_BY_CONTENT, then={"sent q": 2}),
    Case("it has the same group", "send q open group_id=ada", FIFO_BY_CONTENT, then={"sent q": 1}),

    # Replacing a message (S97)
    Case("a replacement has a longer delay", "send|batch|many|transact q b unique_key=k delay=1h",
         ["declare q deduplication_mode=keep_last deduplication_window=0s", "send q a unique_key=k"],
         then={"delayed q": 1, "ready q": 0}),

    # Requests (S77)
    Case("a request has no timeout", "send_request q a", ["declare q"], refused="needs a timeout",
         then={"ready q": 0}),
    Case("it is due at its timeout", "send_request|request q a delay=2s timeout=2s", ["declare q"],
         refused="due only in 2s", then={"delayed q": 0}),
    Case("it is due at a later time", f"send_request q a deliver_at={TOMORROW} timeout=1h", ["declare q"],
         refused="give a longer timeout", then={"delayed q": 0}),
    Case("its queue delays it", "send_request q a timeout=1h", ["declare q delay=2h"],
         refused="the queue's delay", then={"delayed q": 0}),
    Case("it overrides that delay", "send_request q a delay=0s timeout=1h", ["declare q delay=2h"],
         then={"ready q": 1}),
    Case("it is due in time", f"send_request q a deliver_at={TOMORROW} timeout=48h", ["declare q"],
         then={"delayed q": 1}),
]


def subjects_of(service: peerq.Service, topic: str, queue: str) -> list[str]:
    (found,) = [one for one in service.describe_topic(topic).subscriptions if one.queue == queue]
    return list(found.subjects)


def transact(service: peerq.Service, name: str, body: str, **options: Any) -> None:
    with service.transaction() as transaction:
        transaction.send(service.open_queue(name), body, **options)


def receive_text(service: peerq.Service, queue: str) -> str | None:
    message = service.open_queue(queue).receive()
    return None if message is None else message.text


def fail_at_once(service: peerq.Service, queue: str, times: str) -> None:
    for _ in range(int(times)):
        service.open_queue(queue).receive().nack(delay=0)


def release_at_once(service: peerq.Service, queue: str, times: str) -> None:
    for _ in range(int(times)):
        service.open_queue(queue).receive().release()


def minutes_until_due(service: peerq.Service, queue: str) -> int:
    (message,) = service.open_queue(queue).list("delayed")
    return round((message.due_at.timestamp() - time.time()) / 60)


def reject_next(service: peerq.Service, queue: str) -> None:
    service.open_queue(queue).receive().reject("unreadable")


def flags(options: dict[str, str]) -> list[str]:
    names = {name: "--" + name.replace("_", "-") for name in options}
    names |= {"subjects": "--subject", "group_id": "--group"}
    # After "--name=", the tool would take the next word as the value.
    return [word for name, value in options.items()
            for word in ([f"{names[name]}={value}"] if value else [names[name], ""])]


def section(heading: str, options: dict[str, str]) -> list[str]:
    return [f"[{heading}]", *(f"{name} = {value}" for name, value in options.items())]


PYTHON: dict[str, Callable[..., object]] = {
    "declare": lambda service, name, **options: service.queue(name, **options),
    "topic": lambda service, name, **options: service.topic(name, **options),
    "subscribe": lambda service, name, queue, **options: service.open_topic(name).subscribe(queue, **options),
    "send": lambda service, name, body, **options: service.open_queue(name).send(body, **options),
    "batch": lambda service, name, *bodies, **options: service.open_queue(name).send_batch(bodies, **options),
    "many": lambda service, name, *bodies, **options: service.open_queue(name).send_many(bodies, **options),
    "publish": lambda service, name, *bodies, **options: service.open_topic(name).publish_batch(
        bodies, **options),
    "transact": transact,
    "request": lambda service, name, body, **options: service.open_queue(name).request(body, **options),
    "send_request": lambda service, name, body, **options: service.open_queue(name).send_request(
        body, **options),
    "schedule": lambda service, name, *rest, **options: service.open_queue(name).put_schedule(
        *rest, **options),
    "release": lambda service, name, delay: service.open_queue(name).receive().release_in(delay),
    "nack": lambda service, name, **options: service.open_queue(name).receive().nack(**options),
    # These are for `given` and `then`.
    "fail": fail_at_once,
    "pass": release_at_once,
    "minutes": minutes_until_due,
    "reject": reject_next,
    "delayed": lambda service, name: service.open_queue(name).statistics().delayed,
    "queues": lambda service: service.list_queues(),
    "option": lambda service, name, option: service.open_queue(name).options()[option],
    "ready": lambda service, name: service.open_queue(name).statistics().ready,
    "sent": lambda service, name: service.open_queue(name).statistics().sent,
    "subjects": subjects_of,
    "receive": receive_text,
    "counts": lambda service, name, kind: [one.receive_count for one in service.open_queue(name).list(kind)],
}
# The command of each call.
TOOL = {"create": "queue create", "update": "queue update", "topic": "topic create",
        "subscribe": "topic subscribe", "send": "send", "batch": "send", "publish": "publish",
        "schedule": "schedule set", "release": "release", "nack": "nack", "failed_job": "fail"}
# The lines of each call in the server's configuration file.
FILE: dict[str, Callable[..., list[str]]] = {
    "declare": lambda name, **options: section(f"queue {name}", options),
    "topic": lambda name, **options: section(f"topic {name}", options),
    "subscribe": lambda name, queue, subjects=None: section(
        f"topic {name}", {"subscribe": f"{queue}: {subjects}" if subjects else queue}),
}
SENDS = ["send", "batch", "publish", "request", "send_request", "schedule"]
NATIVE = {"C++": ["declare", "create", "update", "replace", "topic", "subscribe", "transact", "release",
                  "nack", *SENDS],
          "C": ["declare", "topic", "subscribe", "many", "release", "nack", *SENDS]}
CALLS = {**NATIVE, "Python": list(PYTHON), "tool": list(TOOL), "file": list(FILE)}
PROGRAMS = {"C++": "PEERQ_TEST_CPP_CALL", "C": "PEERQ_TEST_C_CALL", "tool": "PEERQ_TEST_TOOL"}


def parse(step: str) -> tuple[str, list[str], dict[str, str]]:
    call, *words = step.split()
    options = dict(word.split("=", 1) for word in words if "=" in word)
    return call, [word for word in words if "=" not in word], options


def run_steps(directory: str, steps: Sequence[str], **opening: Any) -> list[object]:
    if not steps:
        return []
    with peerq.open(directory, allow_memory_queues=True, **opening) as service:
        return [PYTHON[call](service, *words, **options) for call, words, options in map(parse, steps)]


def serve_file(directory: str, lines: list[str]) -> str | None:
    Path("conf").write_text("\n".join([f"dir = {directory}", *lines, ""]))
    server = Process([support.TOOL, "serve", "--config", "conf", "--listen", "tcp://127.0.0.1:0",
                      "--insecure"], Path("log"))
    eventually(lambda: "listening on" in server.output() or not server.is_running())
    server.stop()
    log = server.output()
    return None if "listening on" in log and "conf declares" in log else log


def error_of(interface: str, directory: str, step: str) -> str | None:
    """Makes the call, and returns None if it succeeds."""
    call, arguments, options = parse(step)
    if interface == "Python":
        try:
            run_steps(directory, [step])
        except peerq.Error as error:
            return str(error)
        return None
    if interface == "file":
        return serve_file(directory, FILE[call](*arguments, **options))
    words = [directory, *step.split()]
    if interface == "tool":
        if call in ("release", "nack", "failed_job"):
            message = run([support.TOOL, "--dir", directory, "receive", *arguments, "--keep", "--json"])
            arguments.append(json.loads(message.stdout)["receipt"])
        words = ["--dir", directory, *TOOL[call].split(), *arguments, *flags(options)]
    ended = run([os.environ[PROGRAMS[interface]], *words], None)
    return None if ended.returncode == 0 else f"status {ended.returncode}: {ended.stderr}"


def runs_of(case: Case) -> Iterator[tuple[str, str]]:
    calls, rest = case.call.split(" ", 1)
    for interface in case.only or CALLS:
        yield from ((interface, f"{call} {rest}") for call in calls.split("|") if call in CALLS[interface])


class Defaults(support.Case):
    def check(self, case: Case, interface: str, step: str) -> None:
        run_steps(case.found_in, case.given)
        run_steps(case.found_in, case.stored, celery_rules=True)
        error = error_of(interface, case.directory, step)
        if case.refused is None:
            self.assertIsNone(error)
        else:
            self.assertRegex(error or "the call succeeded", case.refused)
        self.assertEqual(dict(zip(case.then, run_steps(case.found_in, list(case.then)))), case.then)

    def test_every_case_in_every_interface(self) -> None:
        self.enter_directory()
        for number, case in enumerate(CASES):
            runs = list(runs_of(case))
            self.assertTrue(runs, f"no interface has the call of {case.title!r}")
            for turn, (interface, step) in enumerate(runs):
                place = self.directory / f"{number}.{turn}"
                (place / "home").mkdir(parents=True)
                os.environ["HOME"] = str(place / "home")
                os.chdir(place)
                with self.subTest(case.title, interface=interface, call=step):
                    self.check(case, interface, step)
                shutil.rmtree(place)


if __name__ == "__main__":
    unittest.main()
