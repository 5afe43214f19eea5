"""Runs the programs and commands of docs/manual/interfaces/celery.md, from "Moving from Redis" on.

Without redis-server beside the interpreter, as outside conda-forge, a second directory is the old broker.
"""

import os
import re
import signal
import unittest

from support import PATIENCE, ROOT, Case


MANUAL = (ROOT / "docs/manual/interfaces/celery.md").read_text(encoding="utf-8")
_, PAGE = MANUAL.split("## Moving from Redis")
HELD_TASK = """
import celery.signals, celery.worker.state, os, time

@celery.signals.heartbeat_sent.connect
def report(**_):
    print(f"{len(celery.worker.state.active_requests)} active tasks")

@app.task
def hold():
    while not os.path.exists("go"):
        time.sleep(0.02)
"""


class Moving(Case):
    def command(self, start):
        return re.search(rf"^({start}.*?)( &)?$", PAGE, re.M)[1].split()

    def test_the_commands_of_the_page(self):
        application, chord = re.findall(r"^```python\n(.*?)^```", PAGE, re.M | re.S)
        self.write("shop.py", application)
        old = self.start_redis() or "peerq://old"
        self.python("""
            import shop, sys
            shop.app.conf.broker_url = sys.argv[1]
            shop.total.apply_async([[20, 22]], task_id="moved")
            shop.total.apply_async([[1]], countdown=3_600)
            shop.total.apply_async([[1]], queue="mail")
        """, old).finish()
        migrate = [old if word.startswith("redis:") else word for word in self.command("celery .* migrate")]
        delayed = 1 if old.startswith("redis:") else 0  # A directory delivers no task before its time.
        migrate.append(f"--timeout={PATIENCE}")  # A slow receive must not look like an empty queue.
        self.module(*migrate, f"--limit={1 + delayed}").finish()
        self.module(*migrate, "--limit=1", "--queues", "mail,reports").finish()
        with self.open("jobs.peerq") as service:
            counts = [service.open_queue(name).statistics() for name in ("celery", "mail")]
        self.assertEqual([(each.ready, each.delayed) for each in counts], [(1, delayed), (1, 0)])

        worker = self.module(*self.command("celery .* worker"), "--loglevel=info")
        worker.wait_for("[moved] succeeded")
        self.check_example(chord, self.python(chord))
        probe = self.module(*self.command("celery .* ping"), f"--timeout={PATIENCE}")
        self.assertIn("pong", probe.finish())
        self.tool(*self.command("peerq --dir")[1:])

    def test_stopping_the_unit_lets_a_running_task_finish(self):
        application = re.search(r"^```python\n(.*?)^```", PAGE, re.M | re.S)[1]
        self.write("shop.py", application + HELD_TASK)
        self.python("import shop; shop.hold.delay()").finish()
        worker = self.module("celery", *self.command("ExecStart=")[1:], "--concurrency=1")
        worker.wait_for("1 active tasks")  # At a shutdown, the pool forgets a task whose start it missed.
        signals_all = self.command("KillMode=") != ["KillMode=mixed"]
        (os.killpg if signals_all else os.kill)(worker.pid, signal.SIGTERM)
        worker.wait_for("Warm shutdown")
        self.write("go")
        worker.finish()
        self.assertEqual(self.open("jobs.peerq").open_queue("celery").statistics().deleted, 1)


if __name__ == "__main__":
    unittest.main()
