"""What a task sends while the server is down: the rest of a chain, the check of a chord, or a retry."""

import concurrent.futures
import itertools
import time
import unittest
from unittest import mock

from support import IS_LONG, PATIENCE
from rig import eventually
from test_celery import CeleryCase

import celery
import celery_project
import kombu
import kombu.common
import peerq
import peerq.celery._settings
from celery.app.trace import trace_task_ret
from kombu.exceptions import OperationalError

POOLS = ("prefork", "threads", "gevent", "solo")
# The steps of each kind of order. The first waits for a file, so that it ends during the outage.
STEPS = {"chain": ["first", "last"], "retry": ["first", "last"], "chord": ["first", "left", "right", "last"]}


class Orders(CeleryCase):
    """Each pool has a worker with a queue of its own, and all see the same outages."""

    def start_workers(self):
        self.server = self.serve()
        settings = {"broker_url": self.address, "result_backend": self.results_in_files()}
        workers = [self.celery("worker", f"--pool={pool}", f"--concurrency={len(STEPS)}", f"--queues={pool}",
                               "--loglevel=info", "--without-mingle", task_default_queue=pool,
                               default_timeout=None if IS_LONG else 1, **settings) for pool in POOLS]
        for worker in workers:
            worker.wait_for(" ready.")
        self.outages = itertools.count(1)
        self.apps = {pool: self.app(task_default_queue=pool, **settings) for pool in POOLS}

    def order(self, pool, kind, number, until=None):
        """Returns the lines that the order must record."""
        app = self.apps[pool]
        app.set_current()
        step = app.tasks["step"]
        number = f"{pool} {kind} {number}"
        first = app.tasks["step_after_retry" if kind == "retry" else "step"].s(number, "first", until)
        if kind == "chord":
            (first | celery.chord([step.s("left"), step.s("right")], step.s("last"))).delay()
        else:
            (first | step.s("last")).delay()
        return [f"{name} {number}" for name in STEPS[kind]]

    def check_outage(self, seconds, is_frozen=False, others=0):
        """`others` is the number of further orders of each kind, which the outage finds at any step."""
        name = f"outage{next(self.outages)}"
        expected = []
        for number, pool, kind in itertools.product(range(others), POOLS, STEPS):
            expected += self.order(pool, kind, f"{name}-{number}")
        for pool, kind in itertools.product(POOLS, STEPS):
            expected += self.order(pool, kind, name, until=name)
        if not others:
            for pool in POOLS:
                for kind in ["chain"] if pool == "solo" else STEPS:
                    self.wait_for_line(f"began first {pool} {kind} {name}")
        if is_frozen:
            self.server.freeze()
        else:
            self.server.kill()
        self.write(name)
        time.sleep(seconds)
        if is_frozen:
            self.server.thaw()
        else:
            self.server = self.serve()
        eventually(lambda: set(expected) <= set(self.record()))
        self.assertEqual(sorted(set(expected) - set(self.record())), [], "these steps never ran")
        repeats = sum(line in expected for line in self.record()) - len(expected)
        print(f"{seconds} s: {len(expected)} steps, of which {repeats} were repeated")

    def test_every_order_is_finished(self):
        self.start_workers()
        self.check_outage(4)  # The children of the prefork pool have not connected yet.
        self.check_outage(4)
        if IS_LONG:
            self.check_outage(60)
            self.check_outage(60, is_frozen=True)
            self.check_outage(4, others=10)
            self.check_outage(60, others=10)


class Limits(CeleryCase):
    """The tasks run in this process, through the function that a worker calls."""

    def setUp(self):
        super().setUp()
        self.serve()
        self.keep_patch(mock.patch("peerq.celery._patience._PAUSE_SECONDS", 0))

    def in_task(self, app, function):
        """Returns what `function` raises, or None."""
        def task():
            try:
                function()
            except Exception as error:
                errors[0] = error

        errors = [None]
        app.tasks.pop("probe", None)
        app.task(task, name="probe", shared=False, lazy=False)
        self.assertEqual(trace_task_ret("probe", "id", {}, ((), {}, None), None, None, app=app)[0], 0)
        return errors[0]

    def failing(self, target, original, times):
        """Patches a function, so that its first calls find no server."""
        def call(*arguments, **options):
            if patched.call_count <= times:
                raise peerq.Unreachable("planted")
            return original(*arguments, **options)

        patched = self.keep_patch(mock.patch(target, autospec=True, side_effect=call))
        return patched

    def test_only_a_send_of_a_task_waits_for_the_first_connection(self):
        def send(**options):
            app.tasks["note"].apply_async(["hello"], retry=False, connection=app.connection(), **options)

        def event():
            app.events.Dispatcher(app.connection(), buffer_while_offline=False).send("task-progress")

        app = celery_project.make_app(broker_url=self.address, broker_transport_options={"max_retries": 0})
        connect = self.failing("peerq.celery._settings.connect", peerq.connect, 20)
        eager = app.task(send, name="eager", shared=False)
        self.assertIsInstance(eager.apply().result, OperationalError)
        self.assertRaises(OperationalError, send)
        for function in (lambda: send(timeout=5), event,
                         lambda: app.connection().ensure_connection(max_retries=0)):
            self.assertIsInstance(self.in_task(app, function), OperationalError)
        self.assertEqual(connect.call_count, 5)
        self.assertIsNone(self.in_task(app, send))
        self.assertEqual((connect.call_count, self.queue().statistics().sent), (21, 1))

    def test_each_step_of_a_send_is_repeated(self):
        def send():
            for queue in ("direct", "topic", "broadcast"):
                app.tasks["note"].apply_async([queue], queue=queue, retry=False)

        app = self.app(broker_url=self.address, task_queues=[
            kombu.Queue("direct"), kombu.Queue("topic", kombu.Exchange("news", "topic"), "sports"),
            kombu.common.Broadcast("broadcast", queue="everyone", auto_delete=False)])
        service = self.open()
        service.topic("broadcast.fanout.1").subscribe("everyone")
        for target in ("Service.open_queue", "Service.queue", "Service.list_queues", "Service.list_topics",
                       "Queue.statistics", "Queue.options", "Queue.send", "Topic.publish"):
            owner, name = target.split(".")
            self.failing(f"peerq.{target}", getattr(getattr(peerq, owner), name), 2)
        self.assertIsNone(self.in_task(app, send))
        self.assertEqual([len(service.open_queue(name).list()) for name in ("direct", "topic", "everyone")],
                         [1, 1, 1])

    def test_a_call_timeout_limits_the_wait(self):
        app = self.app(broker_url=self.address, broker_transport_options={"call_timeout": 0.2})
        self.keep_patch(mock.patch("peerq.Service.open_queue", side_effect=peerq.Unreachable("planted")))
        error = self.in_task(app, lambda: app.tasks["note"].apply_async(["hello"], retry=False))
        self.assertIsInstance(error, OperationalError)

    def test_a_send_is_one_long_call_unless_it_can_wait_for_room(self):
        def timeout_of(queue, **options):
            self.assertIsNone(self.in_task(app, lambda: note.apply_async(["hello"], queue=queue, **options)))
            return send.call_args.kwargs["timeout"]

        self.open().queue("narrow", max_messages=10, overflow="block")
        app = self.app(broker_url=self.address)
        note = app.tasks["note"]
        send = self.failing("peerq.Queue.send", peerq.Queue.send, 0)
        self.assertEqual([timeout_of("wide"), timeout_of("narrow"), timeout_of("wide", timeout=PATIENCE)],
                         [3_600, None, PATIENCE])
        note.delay("from a web process")
        self.assertIsNone(send.call_args.kwargs["timeout"])

    def test_a_thread_of_a_task_waits_too(self):
        def send_from_thread():
            with concurrent.futures.ThreadPoolExecutor() as threads:
                threads.submit(app.tasks["note"].apply_async, ["hello"], retry=False).result()

        app = self.app(broker_url=self.address)
        self.failing("peerq.Queue.send", peerq.Queue.send, 2)
        with mock.patch("celery.worker.state.active_requests", {"a running task"}):
            self.assertIsNone(self.in_task(app, send_from_thread))
        self.assertEqual(self.queue().statistics().sent, 1)


if __name__ == "__main__":
    unittest.main()
