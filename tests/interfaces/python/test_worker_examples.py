"""Runs the examples of docs/manual/interfaces/workers.md, and the Python programs in examples/."""

import re
import signal
import sys
import unittest

from support import ROOT, Case, bodies_in

PAGE = (ROOT / "docs/manual/interfaces/workers.md").read_text(encoding="utf-8")


class Examples(Case):
    def test_the_programs_of_the_manual_print_what_they_say(self):
        examples = re.findall(r"\n\n```python\n(.*?)^```", PAGE, re.M | re.S)
        self.assertGreaterEqual(len(examples), 4)
        for code in examples:
            with self.subTest(code):
                self.check_example(code, self.python(code))

    def test_the_command_of_the_manual_runs_its_module(self):
        module = re.search(r"<!-- tasks.py -->\n```python\n(.*?)```", PAGE, re.S)[1]
        self.write("tasks.py", module)
        worker = self.start(sys.executable, *re.search(r"```sh\npython (.*)", PAGE)[1].split())
        self.python("import tasks; tasks.jobs.send('cat.png')").finish()
        worker.wait_for("resized cat.png")

    def test_the_web_application(self):
        output = self.start(sys.executable, ROOT / "examples/web/web.py").finish()
        self.assertIn("{'a': 3, 'rose': 3, 'is': 2}", output)
        self.assertIn("3 reports written", output)

    def test_the_outbox(self):
        output = self.start(sys.executable, ROOT / "examples/outbox/outbox.py").finish()
        self.assertIn("ship 3 apples\nship 2 pears\n2 orders shipped, 1 duplicate dropped\n", output)

    def test_the_outbox_sends_once_although_its_relay_is_killed(self):
        for item, status in (("apples", -signal.SIGKILL), ("pears", 0), ("plums", 0)):
            self.python("""
                import os, pathlib, sys, peerq
                _, sys.path[0], item, status = sys.argv
                import outbox
                database = outbox.open_database(pathlib.Path())
                outbox.place_order(database, item, 1)
                shipments = outbox.open_shipments(peerq.open("data"))
                outbox.relay(database, shipments, lambda _: os.kill(os.getpid(), -int(status)))
                """, ROOT / "examples/outbox", item, str(status)).finish(status)
        self.assertEqual(bodies_in(self.open().open_queue("shipments")),
                         ["ship 1 apples", "ship 1 pears", "ship 1 plums"])

    def test_a_large_row_of_the_outbox_holds_up_no_other(self):
        self.python("""
            import contextlib, pathlib, sqlite3, sys, peerq
            sys.path[0] = sys.argv[1]
            import outbox
            database = outbox.open_database(pathlib.Path())
            for item in ("x" * 300_000, "x" * 999_993, "x" * 999_994, "\\u00e9" * 600_000, "pears"):
                with contextlib.suppress(sqlite3.IntegrityError):
                    outbox.place_order(database, item, 1)
            outbox.relay(database, outbox.open_shipments(peerq.open("data")))
            assert database.execute("SELECT count(*) FROM orders").fetchone() == (3,)
            """, ROOT / "examples/outbox").finish()
        bodies = bodies_in(self.open().open_queue("shipments"))
        self.assertEqual(list(map(len, bodies)), [300_007, 1_000_000, 12])


if __name__ == "__main__":
    unittest.main()
