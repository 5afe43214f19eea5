"""Tests examples/django_backend with Django 6, and with the PostgreSQL whose programs are on the path."""

import contextlib
import os
import signal
import sys
import unittest
from datetime import datetime, timedelta, timezone

from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.db import connection, transaction
from django.tasks import default_task_backend, signals, task_backends
from django.test import TestCase, override_settings

from support import PATIENCE, ROOT, TOOL, Case, Rig, wait_until

import peerq

EXAMPLE = ROOT / "examples/django_backend"
# PostgreSQL refuses to run as root. Another user needs the capability to reach programs in root's folders.
AS_NOBODY = ("setpriv --reuid 65534 --regid 65534 --clear-groups --securebits +no_setuid_fixup "
             "--inh-caps +dac_override --ambient-caps +dac_override --pdeathsig KILL").split()


class PostgreSQL(Rig):
    """A server that listens only on a socket in its directory."""

    def __init__(self):
        super().__init__(TOOL)
        self._run("initdb", "-D", "database", "-U", "test", "--no-sync", "--no-locale", "-E", "UTF8").finish()

    def _run(self, *command):
        return self.spawn([*(AS_NOBODY if os.geteuid() == 0 else []), *command])

    def start(self):
        self._server = self._run("postgres", "-D", "database", "-k", self.directory, "-h", "", "-F")
        self._server.wait_for("ready to accept connections")

    def stop(self):
        """Ends the sessions, as a service manager does."""
        self._server.signal(signal.SIGINT)
        self._server.finish()


def setUpModule():
    global database, project
    database = unittest.enterModuleContext(PostgreSQL())
    database.start()
    unittest.addModuleCleanup(database.stop)
    for name in [name for name in os.environ if name.startswith("PG")]:  # They could name another server.
        del os.environ[name]
    os.environ["PGHOST"] = str(database.directory)
    os.environ["PYTHONPATH"] += f":{EXAMPLE}"
    sys.path.append(str(EXAMPLE))
    import django_project as project

    with connection.schema_editor() as editor:
        editor.create_model(project.Order)


def work(*arguments):
    """Runs the worker until it is idle, and returns the calls that the tasks have noted."""
    project.calls.clear()
    call_command("peerq_worker", "--idle-timeout=0", *arguments)
    return project.calls


def stored_numbers():
    return sorted(project.Order.objects.values_list("number", flat=True))


class Tasks(Case):
    def setUp(self):
        super().setUp()
        self.queue = default_task_backend.queue("default")
        self.addCleanup(self.queue.purge)
        project.Order.objects.all().delete()

    def configure(self, **options):
        self.enterContext(override_settings(TASKS=project.tasks_setting(**options)))

    def own_service(self):
        """Gives the backend an empty directory, and returns an operator's view of it."""
        self.configure(DIRECTORY=self.directory / "data")
        return self.open()

    def test_the_example_runs(self):
        self.assertEqual(self.start(sys.executable, EXAMPLE / "django_backend.py").finish(),
                         "shipped ice at attempt 1\nshipped apples at attempt 1\n")

    def test_a_worker_goes_on_after_a_restart_of_the_database(self):
        self.check_restart(connection_age="0")

    def test_a_worker_with_persistent_connections_goes_on_after_a_restart(self):
        self.check_restart(connection_age="3600")

    def check_restart(self, connection_age):
        worker = self.start(sys.executable, project.__file__, "peerq_worker", "--concurrency=2",
                            env=os.environ | {"CONN_MAX_AGE": connection_age})
        project.store.enqueue(0, hangs_once=True)
        sleeping = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        wait_until(lambda: connection.cursor().execute(sleeping).fetchone(), "a query of the first thread")
        project.store.enqueue(1)
        wait_until(lambda: stored_numbers() == [1], "a task of the second thread")

        connection.close()
        database.stop()
        for number in range(2, 10, 2):
            project.store.enqueue(number)
            project.store_async.enqueue(number + 1)
        worker.wait_for("OperationalError: terminating connection")
        wait_until(lambda: sum(job.last_error is not None for job in self.queue.list()) == 9, "nine failures")
        database.start()

        self.queue.wait_until_empty(timeout=PATIENCE)
        self.assertEqual(stored_numbers(), list(range(10)))
        worker.terminate()

    def test_arguments_arrive_as_they_were_at_the_call(self):
        items = ["th\u00e9"]
        with transaction.atomic():
            project.note.enqueue(items, None, price={"net": 1.5})
            items.clear()
        self.assertEqual(work(), [(["th\u00e9"], None, {"price": {"net": 1.5}})])
        self.assertEqual(list(self.queue.list()), [])

    def test_a_task_is_sent_only_when_its_transaction_commits(self):
        with transaction.atomic():
            project.note.enqueue("kept")
            with self.assertRaises(TypeError), transaction.atomic():
                project.note.enqueue("rolled back")
                project.note.enqueue(object())
            self.assertEqual(work(), [])
        self.assertEqual(work(), ["kept"])

    def test_a_new_queue_takes_a_large_task(self):
        with transaction.atomic():
            project.note.enqueue("x" * 300_000)
            project.note.enqueue("y")
        self.assertEqual([len(each) for each in work()], [300_000, 1])

    def test_a_task_above_the_stored_limit_rolls_the_transaction_back(self):
        service = self.own_service()
        project.note.enqueue("")  # The backend opens the queue before an operator changes it.
        envelope = len(service.open_queue("default").list()[0].body)
        for limit in (1_000, 2_048, 2**20):
            service.queue("default", max_message_size=limit).purge()
            with self.assertRaisesRegex(peerq.MessageTooLarge, "max_message_size"), transaction.atomic():
                project.Order.objects.create(number=1)
                project.note.enqueue("x" * (limit - envelope + 1))
            with transaction.atomic():
                project.note.enqueue("x" * (limit - envelope))
            self.assertEqual(([len(each) for each in work()], stored_numbers()), ([limit - envelope], []))

    def test_after_the_commit_every_send_is_tried_and_the_first_error_is_raised(self):
        self.own_service().queue("mail", max_messages=0)
        letter = project.note.using(queue_name="mail")
        with self.assertLogs("peerq_tasks") as logs, self.assertRaises(peerq.QueueFull), transaction.atomic():
            project.Order.objects.create(number=1)
            with contextlib.suppress(LookupError), transaction.atomic():
                project.note.enqueue("rolled back first")
                raise LookupError
            letter.enqueue("refused")
            transaction.on_commit(transaction.atomic(lambda: project.note.enqueue("from a hook")))
            project.note.using(run_after=datetime(9000, 1, 1, tzinfo=timezone.utc)).enqueue("invalid")
            project.note.enqueue("kept")
            with contextlib.suppress(LookupError), transaction.atomic():
                project.note.enqueue("rolled back last")
                raise LookupError
        with transaction.atomic():
            project.note.enqueue("next")
        self.assertEqual((work(), stored_numbers()), (["from a hook", "kept", "next"], [1]))
        self.assertEqual(len(logs.records), 2)

    def test_a_test_of_the_project_can_run_the_sends_of_a_transaction(self):
        with transaction.atomic():
            project.note.enqueue("never")
            with TestCase.captureOnCommitCallbacks(execute=True):
                project.note.enqueue("captured")
            transaction.set_rollback(True)
        self.assertEqual(work(), ["captured"])

    def test_a_sender_needs_only_the_right_to_send(self):
        self.serve()
        queue = self.open().queue("default")
        self.add_user("ann", "a long password", "default send")
        self.configure(ADDRESSES=self.address, SERVICE_OPTIONS={"user": "ann", "password": "a long password"})
        with transaction.atomic():
            project.note.enqueue("hello")
        self.assertEqual(queue.statistics().ready, 1)

    def test_a_deleted_queue_is_opened_again(self):
        service = self.own_service()
        project.note.enqueue("deleted with its queue")
        for enqueue in (project.note.enqueue, transaction.atomic(project.note.enqueue)):
            for is_created_again in (True, False):
                service.delete_queue("default")
                if is_created_again:
                    service.queue("default")
                enqueue("next")
                self.assertEqual(work(), ["next"])

    def test_a_worker_goes_on_after_the_deletion_of_its_queue(self):
        worker = self.start(sys.executable, project.__file__, "peerq_worker", "--queue=mail")
        store = project.store.using(queue_name="mail")
        store.enqueue(1)
        wait_until(stored_numbers, "the first task")
        self.open(database.directory / "data").delete_queue("mail")
        store.enqueue(2)
        wait_until(lambda: stored_numbers() == [1, 2], "the second task")
        worker.terminate()

    def test_defaults_apply_only_to_a_new_queue(self):
        def limits(name):
            return [service.open_queue(name).options()[each] for each in ("max_receives", "max_message_size")]

        service = self.own_service()
        service.queue("mail", max_receives=3, max_message_size=1_000)
        letter = project.note.using(queue_name="mail")
        project.note.enqueue("new")
        letter.enqueue("existing")
        self.assertEqual((limits("default"), limits("mail")), (["10", "16MB"], ["3", "1000"]))
        service.delete_queue("default")
        named = {"max_receives": 5, "max_bytes": "1MB"}
        self.configure(DIRECTORY=self.directory / "data", QUEUE_OPTIONS=named)
        project.note.enqueue("new")
        letter.enqueue("existing")
        self.assertEqual((limits("default"), limits("mail")), (["5", "256KB"], ["5", "1000"]))

    def test_higher_priorities_run_first(self):
        priorities = [-100, -75, -50, -1, 0, 1, 21, 41, 61, 100]
        for priority in priorities:
            project.note.using(priority=priority).enqueue(priority)
        self.assertEqual(work(), priorities[::-1])

    def test_a_task_waits_for_run_after(self):
        now = datetime.now(timezone.utc).replace(microsecond=0)
        project.note.using(run_after=now + timedelta(hours=1)).enqueue("later")
        project.note.using(run_after=now - timedelta(hours=1)).enqueue("due")
        self.assertEqual(work(), ["due"])
        self.assertEqual([job.due_at for job in self.queue.list("delayed")], [now + timedelta(hours=1)])

    def test_a_worker_runs_only_its_queue(self):
        project.note.using(queue_name="mail").enqueue("letter")
        self.assertEqual(work(), [])
        self.assertEqual(work("--queue=mail"), ["letter"])
        with self.assertRaisesRegex(CommandError, "'mial' is not among the QUEUES"):
            work("--queue=mial")

    def test_a_failed_task_is_retried_and_each_attempt_is_signalled(self):
        seen = []

        def receive(task_result, **_):
            seen.append((task_result.id, task_result.status, [e.exception_class for e in task_result.errors]))

        for each in (signals.task_enqueued, signals.task_started, signals.task_finished):
            each.connect(receive)
            self.addCleanup(each.disconnect, receive)
        id = project.fail.enqueue(1).id
        with self.assertLogs("peerq.worker"):
            wait_until(lambda: 2 in work(), "the second attempt")
        self.assertEqual(seen, [(id, "READY", []), (id, "RUNNING", []), (id, "FAILED", [KeyError]),
                                (id, "RUNNING", []), (id, "SUCCESSFUL", [])])

    def test_a_task_that_cannot_succeed_is_parked_on_a_server(self):
        self.serve()
        self.configure(ADDRESSES=self.address, QUEUE_OPTIONS={"max_receives": 1})
        queue = default_task_backend.queue("default")
        project.fail.enqueue(1)
        project.fail.enqueue(1, by_exit=True)
        queue.send_json({"id": "1", "task": "os.getpid", "priority": 0, "args": [], "kwargs": {}})
        project.note.enqueue("next")
        with self.assertLogs("peerq.worker"):
            self.assertEqual(work(), [1, 1, "next"])
        self.assertCountEqual([job.last_error for job in queue.list("parked")],
                              ["KeyError: 'tea'", "RuntimeError: the task called sys.exit(0)",
                               "TypeError: os.getpid is not a Django task"])

    def test_results_are_declared_as_unsupported(self):
        self.assertFalse(default_task_backend.supports_get_result)
        with self.assertRaises(NotImplementedError):
            project.note.enqueue("x").refresh()

    def test_wrong_options_are_refused(self):
        for text, options in (("either DIRECTORY or ADDRESSES", {}),
                              ("either DIRECTORY or ADDRESSES", {"DIRECTORY": "a", "ADDRESSES": "b"}),
                              ("unknown OPTIONS: RETRIES", {"DIRECTORY": "a", "RETRIES": 3})):
            self.configure(**options)
            with self.assertRaisesRegex(ImproperlyConfigured, text):
                task_backends["default"]


if __name__ == "__main__":
    unittest.main()
