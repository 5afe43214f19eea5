"""Checks the tables of docs/manual/reference/options.md against the headers, the tool and the Python package.

A table's first heading names its struct. The column "meaning" is not checked.
"""

import ast
import re

from api_reference import code_of
from commands import text_of
from pages import ROOT

PAGE = "docs/manual/reference/options.md"
# For each struct: the tool's command, and the Python functions that take its options.
STRUCTS = {
    "QueueOptions": (("queue", "create"), ()),
    "SendOptions": (("send",), ("_queue.send",)),
    "ReceiveOptions": (("receive",), ("_queue._receive_batch",)),
    "ConsumerOptions": (None, ("_queue.work", "_queue.work_batches", "_queue.consume")),
    "NodeOptions": (("serve",), ("_service.open", "_service.open_peer")),
    "ClientOptions": ((), ("_service.connect",)),
    "ClusterOptions": (("serve",), ("_service.open_peer",)),
    "ShardOptions": (("cluster", "shards"), ()),
}
NESTED = ("RetryPolicy", "RateLimit", "Credentials", "TlsOptions", "ShmOptions")
# The limits that the queue option table does not give, as the page words them, with the source's constants.
LIMITS = {
    "QueueOptions": {"windows": "up to windows_max", "tags": "up to tags_max", "home": ""},
    "SendOptions": {
        "delay": "0 to delay_max", "deliver_at": "up to delay_max",
        "time_to_live": "time_to_live_min to expiry_max", "attributes": "up to attributes_max",
        "correlation_id": "up to correlation_id_size_max", "priority": "0 to priority_max",
        "group_id": "up to group_id_size_max", "deduplication_id": "up to deduplication_id_size_max",
        "timeout": "at least timeout_min", "subject": "up to subject_size_max",
        "unique_key": "up to deduplication_id_size_max"},
    "ReceiveOptions": {
        "max_messages": "1 to receive_messages_max", "max_bytes": "1 to receive_bytes_max",
        "visibility_timeout": "visibility_timeout_min to visibility_timeout_max",
        "attempt_id": "up to attempt_id_size_max", "timeout": "at least timeout_min"},
    "ConsumerOptions": {
        "concurrency": "1 to concurrency_max", "prefetch": "0 to receive_messages_max",
        "batch_size": "1 to batch_max", "batch_wait": "0 to batch_wait_max",
        "visibility_timeout": "visibility_timeout_min to visibility_timeout_max"},
    "NodeOptions": {
        "max_disk_bytes": "at least max_disk_bytes_min", "memory_budget": "at least memory_budget_min",
        "max_waiting_bytes": "at least max_waiting_bytes_min", "call_timeout": "at least timeout_min"},
    "ClientOptions": {
        "credentials.password": "up to password_size_max", "call_timeout": "at least timeout_min",
        "keep_alive": "keep_alive_min to keep_alive_max"},
    "ClusterOptions": {
        "address": "up to peer_address_size_max",
        "shm.ring_bytes": "ring_bytes_min to ring_bytes_max",
        "election_timeout": "election_timeout_min to election_timeout_max",
        "zone": "up to peer_zone_size_max"},
    "ShardOptions": {"replicas_per_peer": "1 to shards_max"},
}
CONSTANT_FILES = ("include/peerq/base/limits.hpp", "lib/consumer/state.cpp", "lib/api/open/node.cpp",
                  "lib/api/open/peer.cpp", "transports/shm/layout.hpp")
DAY = 86_400_000
UNITS = {"ms": 1, "s": 1000, "seconds": 1000, "min": 60_000, "minutes": 60_000, "h": DAY // 24, "days": DAY,
         "years": 365 * DAY, "B": 1, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30}
FIELD = re.compile(r"^  (?!friend|using|static|detail::NeedsUnit)(\S.*?) (\w+)(?: = (.*)|\{(.*)\});", re.M)


def unqualified(code):
    return re.sub(r"\b(std|chrono|limits|port)::", "", code)


class Source:
    """The option structs, enumerations and constants, read as text."""

    def __init__(self):
        headers = unqualified("\n".join(map(code_of, sorted(ROOT.glob("include/peerq/**/*.hpp")))))
        self.structs = dict(re.findall(r"^struct (\w+) \{\n(.*?)^\};", headers, re.S | re.M))
        self.enums = {name: re.findall(r"\w+", body)
                      for name, body in re.findall(r"^enum class (\w+)[^{;]*\{([^}]*)", headers, re.M)}
        constants = re.findall(r"^(?:inline )?constexpr .*? (\w+)(?: = (.*)|\{(.*)\});",
                               unqualified(text_of(*CONSTANT_FILES)), re.M)
        self.constants = {name: assigned or braced for name, assigned, braced in constants}
        self.queue_table = unqualified(text_of("include/peerq/base/queue_option_table.ipp"))

    def fields(self, struct, prefix=""):
        """Yields the name, type and default of each field."""
        for kind, name, assigned, braced in FIELD.findall(self.structs[struct]):
            if kind in NESTED:
                yield from self.fields(kind, f"{name}.")
            elif kind == "PoisonOption":  # Programs use it as its first field.
                yield prefix + name, *next(self.fields(kind))[1:]
            elif name != "unknown_options":  # Only the library sets it.
                default = (assigned or braced).removeprefix(f"{kind}::")
                yield prefix + name, kind, "none" if default == "{}" else default

    def limit(self, struct, name, kind):
        if kind in self.enums:
            return ", ".join(self.enums[kind])
        if struct != "QueueOptions" or name in LIMITS[struct]:
            return LIMITS[struct].get(name, "")
        values = re.search(rf"FIELD\({name}\),\s+\.values = (.*),", self.queue_table)[1].replace("{}", "0")
        bounds = re.search(r"([\w']+), ([\w']+)[)}]+$", values)
        return f"{bounds[1]} to {bounds[2]}" if bounds and kind != "bool" else ""

    def value(self, text):
        """Makes "30 s", `30s`, `seconds(30)` and a constant with that value comparable."""
        def number(part):
            code = re.sub(r"\w+", lambda word: self.constants.get(word[0], word[0]), part)
            code = re.sub(r"'|(?<=\d),(?=\d)|\w+_t\{|\}", "", code).replace("^", "**")
            code = re.sub(r"(\w+)\((\d+)\)", lambda call: f"{call[2]} {call[1].lower()}", code)
            code = re.sub(rf"(?<=\d) ?({'|'.join(UNITS)})\b", lambda unit: f"*{UNITS[unit[1]]}", code)
            return eval(code) if re.fullmatch(r"\d[\dxf *<,-]*", code) else part
        return [number(part) for part in re.split(r"(^up to |^at least | to )", text)]

    def python_names(self, struct):
        """Returns the functions' parameters, and the words after "Options:" in their docstrings."""
        if struct == "QueueOptions":  # The package passes these names on, but takes a dict of tags.
            rows = re.findall(r'\.name = "(\w+)",(?:\s+\.item_name = "(\w+)")?', self.queue_table)
            return {item or name for name, item in rows} - {"tag"} | {"tags"}
        names = set()
        for module, _, function in (entry.partition(".") for entry in STRUCTS[struct][1]):
            tree = ast.parse(text_of(f"lib/bindings/python/peerq/{module}.py"))
            found = next(n for n in ast.walk(tree) if isinstance(n, ast.FunctionDef) and n.name == function)
            names |= {function, *(argument.arg for argument in found.args.args + found.args.kwonlyargs),
                      *re.findall(r"\w+", (ast.get_docstring(found) or "").partition("Options:")[2])}
        return names


def tables(text):
    """Returns the rows of each struct's table. A row maps the headings to its cells."""
    found = {}
    for table in re.findall(r"^`\w+` \| type \|.*\n(?:.+\n)+", text, re.M):
        lines = [[cell.strip() for cell in line.replace("`", "").split("|")] for line in table.splitlines()]
        (struct, *headings), _, *rows = lines
        found[struct] = [dict(zip(("field", *headings), row)) for row in rows]
    return found


def check_name(place, cell, regular, names):
    """An empty cell stands for the `regular` name."""
    if cell == "no":
        if regular in names:
            yield f"{place} does have {regular}"
    elif (cell or regular) not in names:
        yield f"{place} lacks {cell or regular}"


def check_row(source, struct, row, field, names):
    name, kind, default = field
    if row["type"] != kind:
        yield f"the type is {kind}"
    for column, expected in (("default", default), ("limit", source.limit(struct, name, kind))):
        if source.value(row[column]) != source.value(expected):
            yield f"the {column} is {expected or 'not in the source'}"
    if "Python" in row:
        yield from check_name("Python", row["Python"], name, names["Python"])
    if "tool" in row:
        yield from check_name("the tool", row["tool"], "--" + name.replace("_", "-"), names["tool"])


def check_option_tables(helps, text=None):
    """Yields a message for each difference. `helps` is `CommandChecker.helps`."""
    source, found = Source(), tables(text or text_of(PAGE))
    for struct, (command, _) in STRUCTS.items():
        fields = {field[0]: field for field in source.fields(struct)}
        rows = {row["field"]: row for row in found.get(struct, ())}
        names = {"Python": source.python_names(struct),
                 "tool": {*helps[()].options, *helps[command or ()].options}}
        yield from (f"{PAGE}: {struct}::{name} is missing" for name in fields if name not in rows)
        yield from (f"{PAGE}: {struct} has no field {name}" for name in rows if name not in fields)
        common = [name for name in rows if name in fields]
        if common != [name for name in fields if name in rows]:
            yield f"{PAGE}: the fields of {struct} are out of order"
        for name in common:
            for message in check_row(source, struct, rows[name], fields[name], names):
                yield f"{PAGE}: {struct}::{name}: {message}"


# Each replaces the first text with the second, and must be reported as the third.
MISTAKES = (
    ("`prefetch` | `optional<uint32_t>` | none | 0 to 1,000 | |", "`x` | | | | |", "prefetch is missing"),
    ("`extend` |", "`x` | | | | |\n`extend` |", "has no field x"),
    ("`priority` | `uint8_t`", "`priority` | `int`", "priority: the type is uint8_t"),
    ("| 256 KiB |", "| 255 KiB |", "max_message_size: the default is"),
    ("1 ms to 7 days", "1 ms to 8 days", "max_lease_time: the limit is"),
    ("1 B to 64 MiB", "1 B to 32 MiB", "max_bytes: the limit is"),
    ("`--count`", "`--follow-up`", "the tool lacks --follow-up"),
    ("`retry_cap`", "`retry_limit`", "Python lacks retry_limit"),
    ("up to 63 B | |", "up to 63 B | no |", "Python does have zone"),
)


def unreported_table_mistakes(helps):
    for old, new, expected in MISTAKES:
        found = list(check_option_tables(helps, text_of(PAGE).replace(old, new, 1)))
        if not any(expected in message for message in found):
            yield f"{new!r} in place of {old!r} should be reported as {expected!r}, but gave {found}"
