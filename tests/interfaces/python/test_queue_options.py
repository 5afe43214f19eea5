"""Sets each queue option of the library's table in turn, in Python, C and the tool, and exports it."""

import json
import unittest

from support import Case

import peerq
from peerq._native import create, invoke, library
from peerq._options import QUEUE_OPTION_FORMS

# For each form, values as text, in Python and in JSON. An option gets the first that is within its limits.
SAMPLES = {
    "N": [("7", 7, 7)],
    "SIZE": [("3MB", 3 << 20, 3 << 20)],
    "TIME": [("7s", 7, 7_000), ("7h", 7 * 3_600, 7 * 3_600_000)],
    "NUMBER": [("1.5", 1.5, 1.5), ("0.5", 0.5, 0.5)],
    "RATE": [("2.5/s", "2.5/s", 2.5)],
    "NAME": [("other", "other", "other")],
    "N,...": [(",".join("7" * 10), [7] * 10, [7] * 10)],
    "true|false": [("true", True, True), ("false", False, False)],
}
# Options that another one needs.
NEEDS = {"home": {"durability": "interval"}}


class QueueOptions(Case):
    def set_in_python(self, service, name, form):
        """Returns the text and the JSON value of the sample that it has used."""
        default = service.queue("default").options().get(name)
        words = [(word, word, word) for word in reversed(form.split("|"))]
        for text, value, in_json in SAMPLES.get(form.removesuffix("|none"), words):
            if text == default:
                continue
            try:
                service.queue(f"python.{name}", **NEEDS.get(name, {}), **{name: value})
            except peerq.InvalidArgument:
                continue
            return text, in_json
        self.fail(f"no sample suits {name}")

    def set_in_c(self, service, queue, texts):
        options = create(library.peerq_options_new, library.peerq_options_free)
        for name, text in texts.items():
            invoke(library.peerq_options_set_bytes, options, name.encode(), text.encode(), len(text))
        create(library.peerq_declare_queue, library.peerq_queue_free, service._handle.get(), queue.encode(),
               options)

    def set_in_tool(self, queue, texts):
        flags = [f"--{name.replace('_', '-')}={text}" for name, text in texts.items()]
        self.tool("--json", "--dir", "data", "queue", "create", queue, *flags)

    def test_each_option_survives_an_export_and_an_import(self):
        service = self.open(allow_memory_queues=True)
        service.queue("other", placement="spread")
        defaults = service.queue("default").options()
        expected = {}
        expected_json = {}
        for name, form in QUEUE_OPTION_FORMS.items():
            text, in_json = self.set_in_python(service, name, form.decode())
            texts = {**NEEDS.get(name, {}), name: text}
            self.set_in_c(service, f"c.{name}", texts)
            self.set_in_tool(f"tool.{name}", texts)
            if name == "beside":  # it is not reported, but gives the queue the placement of the other one
                texts = {"placement": "spread"}
            else:
                expected_json[f"tool.{name}"] = (name + "_ms" if b"TIME" in form else name, in_json)
            if name == "type":  # a FIFO queue without a dead-letter queue
                texts = {**texts, "poison": "park_group", "tags": {"peerq:poison": "default"}}
            expected.update({f"{way}.{name}": {**defaults, **texts} for way in ("python", "c", "tool")})
        self.assertIn("tool.priority_aging", expected)

        window = "22:00-06:00 UTC"
        lists = service.queue("python.lists", window=[window], tags={"team": "night"}).options()
        self.assertEqual((len(lists["window"]), lists["tags"]), (1, {"team": "night"}))
        self.set_in_c(service, "c.lists", {"window": window, "tag.team": "night"})
        self.set_in_tool("tool.lists", {"window": window, "tag": "team=night"})
        expected.update({f"{way}.lists": lists for way in ("python", "c", "tool")})

        service.close()
        self.tool("--json", "--dir", "data", "export", "--output", "export.jsonl")
        records = [json.loads(line) for line in (self.directory / "export.jsonl").read_text().splitlines()]
        exported = {record["queue"]: record["options"] for record in records if record["type"] == "queue"}
        for queue, (key, value) in expected_json.items():
            self.assertEqual(exported[queue][key], value, queue)
        self.tool("--json", "--dir", "copy", "import", "export.jsonl")
        for directory in ("data", "copy"):
            with self.open(directory) as reopened:
                for queue, options in expected.items():
                    if directory == "copy":  # a peer's id means nothing in another cluster
                        options = {**options, "home": "0"}
                    with self.subTest(directory=directory, queue=queue):
                        self.assertEqual(reopened.open_queue(queue).options(), options)


if __name__ == "__main__":
    unittest.main()
