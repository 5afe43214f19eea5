"""Remote control, events and broadcast queues with Celery's workers."""

import unittest

from support import PATIENCE, wait_until
from test_celery import CeleryCase
from test_fanout import WaitsForRemovals, subscribers

import celery
import kombu.common
from celery.exceptions import TaskRevokedError


class ControlCase(WaitsForRemovals, CeleryCase):
    pool = "threads"

    def ping(self, app, count=1):
        return sorted(name for reply in app.control.ping(limit=count, timeout=PATIENCE) for name in reply)


class Commands(ControlCase):
    def test_a_revocation_ends_a_running_task_and_survives_a_rolling_restart(self):
        self.pool = "prefork"
        old = self.worker("--hostname=old@test", result_backend="rpc://", waits_for_removals=True)
        app = self.app(result_backend="rpc://")
        running = app.tasks["hold"].delay("long")
        inspect = app.control.inspect(limit=1, timeout=PATIENCE)
        self.assertEqual(wait_until(lambda: inspect.active()["old@test"], "the task")[0]["id"], running.id)
        app.control.revoke([running.id, "later"], terminate=True, signal="KILL")
        self.assertRaises(TaskRevokedError, running.get, PATIENCE)
        self.pool = "solo"
        new = self.worker("--hostname=new@test", result_backend="rpc://", waits_for_neighbour=True,
                          waits_for_removals=True)
        self.assertEqual(self.ping(app, 2), ["new@test", "old@test"])
        app.control.shutdown(["old@test"])
        old.finish()
        later = app.tasks["note"].apply_async(["revoked"], task_id="later")
        self.assertRaises(TaskRevokedError, later.get, PATIENCE)
        self.stop(new)
        self.assertEqual(self.open().list_queues("celery.pidbox."), [])

    def test_every_worker_runs_a_broadcast_task(self):
        workers = [self.worker(broadcast="everyone", waits_for_removals=True) for _ in range(2)]
        app = self.app(task_queues=[kombu.common.Broadcast("everyone")])
        app.tasks["note"].apply_async(["hello"], queue="everyone")
        self.wait_for_line("hello", 2)
        for worker in workers:
            self.stop(worker)
        self.assertEqual(self.record(), ["hello", "hello"])
        self.assertEqual(self.open().describe_topic("everyone.fanout.1").subscriptions, ())

    def test_heartbeats_are_stored_only_while_a_monitor_with_pickle_listens(self):
        def sent():
            return {name: service.open_queue(name).statistics().sent
                    for name in service.list_queues() if name != "kombu.owners"}

        # Celery discards an event that a thread of the pool adds while the hub publishes the earlier ones.
        self.pool = "solo"
        settings = {"task_serializer": "pickle", "accept_content": ["json", "pickle"],
                    "event_exchange": "shop.events", "event_queue_prefix": "monitor"}
        worker = self.worker("--heartbeat-interval=1", waits_for_removals=True, **settings)
        app = self.app(**settings)
        service = self.open(yield_host=True)
        with self.monitor(app) as wait_for_event:
            wait_for_event("worker-heartbeat")
            app.control.enable_events(reply=True, limit=1, timeout=PATIENCE)
            app.tasks["add"].delay(1, 2)
            wait_for_event("task-succeeded")
        wait_until(lambda: not service.list_queues("monitor"), "the end of the monitor's queue")
        before = sent()
        worker.wait_for("active tasks", worker.output().count("active tasks") + 3)  # once for each heartbeat
        self.assertEqual(sent(), before)

    def test_ping_over_tls_after_the_loss_of_the_leader(self):
        self.tool("cluster", "credentials", "cluster.pem", "127.0.0.1")
        cluster = self.start_cluster("tls", "--credentials-file", "cluster.pem", "--auto-join")
        joined = ",".join(cluster.addresses)
        url = f"peerq+{joined}?credentials_file=cluster.pem&call_timeout={PATIENCE}s"
        self.worker("--hostname=one@test", broker_url=url, broker_transport=None)
        cluster.leader().kill()
        probe = self.celery("inspect", "ping", "--destination=one@test", f"--timeout={PATIENCE}",
                            broker_url=url, broker_transport=None)
        self.assertIn("pong", probe.finish())


class Refusals(ControlCase):
    def fail_chord(self, app):
        """From version 5.6 on, Celery revokes the tasks of the body before it marks them as failed."""
        add = app.tasks["add"]
        result = celery.chord([add.s(1, 1), add.s(1, "a")], celery.group(add.s([1]), add.s([2]))).delay()
        if celery.VERSION >= (5, 6):
            wait_until(lambda: all(each.ready() for each in result.results), "the failure of the body")

    def test_a_worker_without_rights_warns_once_and_gains_control_when_they_are_granted(self):
        self.serve()
        self.add_user("ann", "a long password", "celery send receive")
        self.queue()
        settings = {"broker_url": self.address, "result_backend": self.results_in_files()}
        worker = self.worker("--hostname=ann@test", "--task-events", inbox_seconds=[0.5, 600], **settings,
                             broker_transport_options={"user": "ann", "password": "a long password"})
        app = self.app(**settings)
        self.assertEqual(app.tasks["add"].delay(1, 2).get(PATIENCE), 3)
        self.fail_chord(app)
        self.assertEqual(self.open().list_queues(), ["celery"])
        self.grant("ann", "kombu.* send receive manage")
        self.grant("ann", "celery.pidbox.* send receive manage")
        service = self.open()
        wait_until(lambda: subscribers(service, "celery.pidbox"), "the worker's subscription")
        self.assertEqual(self.ping(app), ["ann@test"])
        self.fail_chord(app)
        self.tool(*"--dir data user revoke ann celery.pidbox.* receive --keep-subscriptions".split())
        app.control.ping()
        self.assertEqual(app.tasks["add"].delay(2, 2).get(PATIENCE), 4)
        self.assertEqual(worker.output().count("remote control"), 1, worker.output())


class Outages(ControlCase):
    def check_that_the_worker_never_waits(self):
        """Any call that waited for the frozen server would outlast the test."""
        server = self.serve()
        worker = self.worker("--task-events", "--heartbeat-interval=1", broker_url=self.address,
                             inbox_seconds=[0.5, 600], broker_transport_options={"call_timeout": "1h"})
        app = self.app(broker_url=self.address)
        with self.monitor(app) as wait_for_event:
            wait_for_event("worker-heartbeat")
            self.assertTrue(self.ping(app))
            app.tasks["add"].delay(1, 2)
            service = self.open()
            wait_until(lambda: service.open_queue("celery").statistics().deleted, "the ack")
            app.control.broadcast("reply_late", reply=False)
            self.wait_for_line("began frozen")
            (inbox,) = subscribers(service, "celery.pidbox")
            wait_until(lambda: not service.open_queue(inbox).statistics().in_flight, "the command's ack")
            service.close()
            server.freeze()
            self.write("frozen")
            worker.wait_for("replied late")
            worker.wait_for("active tasks", worker.output().count("active tasks") + 3)
            self.stop(worker)
            server.thaw()

    def test_with_a_hub(self):
        self.check_that_the_worker_never_waits()

    def test_with_eventlet(self):
        self.pool = "eventlet"
        self.check_that_the_worker_never_waits()

    def test_with_gevent(self):
        self.pool = "gevent"
        self.check_that_the_worker_never_waits()


if __name__ == "__main__":
    unittest.main()
