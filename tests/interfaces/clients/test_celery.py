"""A Celery worker runs the tasks of celery_app.py, with an access key and on an --insecure server."""

import pathlib
import sys

import celery
import kombu
import pycurl

import harness


def setUpModule():
    print(f"Celery {celery.__version__}, kombu {kombu.__version__}, {pycurl.version}", flush=True)


class CeleryTests:
    """The tests for both servers. Celery signs its requests with `key`."""

    def environment(self):
        folder = pathlib.Path(__file__).resolve().parent
        return self.server.environment(self.key) | {"PYTHONPATH": str(folder)}

    def start_worker(self, name, queue):
        command = [sys.executable, "-m", "celery", "--app", "celery_app", "worker", "--queues", queue,
                   "--concurrency", "2", "--loglevel", "info", "--hostname", name,
                   "--without-mingle", "--without-gossip", "--without-heartbeat"]
        worker = self.server.spawn(name, command, env=self.environment())
        self.addCleanup(worker.kill)
        worker.wait_for(" ready.")
        return worker

    def submit(self, code):
        harness.run([sys.executable, "-c", f"from celery_app import *\n{code}"], env=self.environment(),
                    cwd=self.server.directory)

    def results(self, name, count):
        file = self.server.directory / f"{name}.results"
        harness.wait_until(lambda: file.exists() and len(file.read_text().split()) >= count,
                           f"{count} results of {name}")
        return file.read_text().split()

    def wait_until_deleted(self, queue, count):
        harness.wait_until(lambda: self.server.stats(queue)["deleted"] == count, f"deletes in {queue}")
        stats = self.server.stats(queue)
        self.assertEqual((stats["ready"], stats["delayed"], stats["in_flight"]), (0, 0, 0))

    def test_tasks_and_retries_run_from_standard_and_fifo_queues(self):
        worker = self.start_worker("worker", "celery,ordered.fifo")
        self.submit("for number in range(30): square.delay('standard', number)\n"
                    "for number in range(5): square.apply_async(('fifo', number), queue='ordered.fifo')\n"
                    "fail_twice.delay('retried')")
        self.assertCountEqual(self.results("standard", 30), [str(number**2) for number in range(30)])
        self.assertCountEqual(self.results("fifo", 5), ["0", "1", "4", "9", "16"])
        self.assertEqual(self.results("retried", 3), ["0", "1", "2"])
        self.wait_until_deleted("celery", 33)
        self.wait_until_deleted("ordered.fifo", 5)
        self.assertNotRegex(worker.output(), "ERROR|CRITICAL|Traceback")

    def test_the_task_of_a_killed_worker_runs_again(self):
        # Celery uses an existing queue as it is, so the message returns after this timeout.
        self.sqs.create_queue(QueueName="slow", Attributes={"VisibilityTimeout": "3"})
        self.submit("hang_once.apply_async(('hanging',), queue='slow')")
        first = self.start_worker("first", "slow")
        self.assertEqual(self.results("hanging", 1)[0], "hung")
        first.kill()
        self.start_worker("second", "slow")
        self.assertEqual(self.results("hanging", 2)[1], "done")
        self.wait_until_deleted("slow", 1)


class WithAccessKey(CeleryTests, harness.ServerTest):
    """The user has only the rights that docs/manual/interfaces/sqs.md names."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        rights = dict.fromkeys(["celery", "ordered.fifo", "slow"], "send receive manage")
        cls.key = cls.server.add_user("worker", rights)


class Insecure(CeleryTests, harness.ServerTest):
    """The README's server, and a key that it does not know."""

    options = ["--insecure"]
    key = harness.DUMMY_KEY


if __name__ == "__main__":
    harness.main()
