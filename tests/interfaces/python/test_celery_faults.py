"""Celery with tasks that crash or keep returning, and with a server that is down."""

import concurrent.futures
import signal
import socket
import threading
import time
import unittest
from unittest import mock

from support import PATIENCE, wait_until
from test_celery import CeleryCase
from test_kombu import KombuCase, consume, publish, take_all

import kombu
import kombu.asynchronous
import peerq
from celery.exceptions import TaskRevokedError, TimeLimitExceeded
from kombu.exceptions import OperationalError

LIMITED = {"queue_options": {"max_receives": 3, "dead_letter_queue": "failed", "retry_base": 0.1}}


def once_answered(call):
    """Repeats a call whose short connection timeout a running server has missed, as on a busy machine."""
    def attempt():
        try:
            return [call()]
        except peerq.Timeout:  # This comes from connecting, because kombu wraps the errors of a send.
            pass
        except OperationalError as error:
            if "no server answered" not in str(error):
                raise

    return wait_until(attempt, "the server's answer")[0]


class Tasks(CeleryCase):
    def send(self, first, others):
        queue = self.queue()
        tasks = self.app().tasks
        tasks[first].delay()
        for number in range(others):
            tasks["note"].delay(number)
        return queue

    def single_worker(self):
        return self.worker("--concurrency=1", "--prefetch-multiplier=1", "--without-mingle",
                           task_reject_on_worker_lost=True, worker_lost_wait=0.1,
                           broker_transport_options=LIMITED)

    def test_a_task_that_kills_its_child_uses_up_its_attempts(self):
        queue = self.send("crash", 10)
        self.single_worker()
        wait_until(lambda: queue.statistics().deleted == 10, "the other tasks")
        dead = self.queue("failed").receive(wait=PATIENCE)
        self.assertIn("WorkerLostError", dead.last_error)
        self.assertEqual(self.record().count("crash"), 3)

    def test_a_child_that_is_lost_during_a_shutdown_costs_no_attempt(self):
        queue = self.send("crash_in_shutdown", 0)
        worker = self.single_worker()
        worker.wait_for("1 active tasks")
        worker.signal()
        worker.wait_for("Warm shutdown")
        self.write("shutdown")
        worker.finish()
        self.assertEqual([(task.status, task.receive_count) for task in queue.list()], [("ready", 0)])

    def test_a_task_that_requeues_itself_costs_no_attempt_and_lets_the_others_run(self):
        queue = self.send("requeue", 10)
        worker = self.single_worker()
        wait_until(lambda: queue.statistics().deleted == 10, "the other tasks")
        self.wait_for_line("requeue", 6)
        # Celery's pool can stall if it is stopped just as a task starts or ends.
        control = self.app().control
        control.cancel_consumer("celery", reply=True, limit=1, timeout=PATIENCE)
        inspect = control.inspect(limit=1, timeout=PATIENCE)
        for tasks in (inspect.reserved, inspect.active):
            wait_until(lambda: not any(tasks().values()), "an idle pool")
        worker.terminate()
        self.assertEqual([(task.status, task.receive_count) for task in queue.list()], [("ready", 0)])

    def test_a_task_that_kills_its_worker_is_the_only_dead_letter(self):
        self.open()  # The host must survive.
        queue = self.send("crash", 3)
        for _ in range(3):
            self.celery("worker", "--pool=solo", "--concurrency=1", "--without-mingle",
                        broker_transport_options={**LIMITED, "visibility_timeout": 6}).finish(-signal.SIGKILL)
            wait_until(lambda: not queue.statistics().in_flight, "the end of the leases")
        failed = self.open().queue("failed")
        wait_until(failed.list, "the dead letter")
        self.assertEqual([task.receive_count for task in queue.list()], [1, 1, 1])
        self.single_worker()
        wait_until(lambda: queue.statistics().deleted == 3, "the other tasks")
        self.assertEqual(len(failed.list()), 1)


class Outages(CeleryCase):
    def impatient_task(self):
        app = once_answered(lambda: self.app(broker_url=self.address, broker_connection_timeout=3))
        return app.tasks["note"]

    def test_the_connection_timeout_limits_a_send_to_a_server_that_is_down(self):
        server = self.serve()
        note = self.impatient_task()
        once_answered(lambda: note.delay("before"))
        server.kill()
        time.sleep(0.1)  # Sends in quick succession share a check.
        with mock.patch("peerq.Queue.statistics") as declaration, mock.patch("peerq.Queue.send") as send:
            self.assertRaises(OperationalError, note.delay, "during")
        self.assertEqual((declaration.call_count, send.call_count), (0, 0))  # Either would wait for 30 s.
        self.serve()
        once_answered(lambda: note.delay("after"))
        self.assertEqual(self.queue().statistics().sent, 2)

    def test_a_send_waits_for_room_beyond_the_connection_timeout(self):
        self.serve()
        queue = self.open().queue("celery", max_messages=1, overflow="block")
        note = self.impatient_task()
        once_answered(lambda: note.delay("first"))
        purge = threading.Timer(4, queue.purge)
        purge.start()
        self.addCleanup(purge.join)
        once_answered(lambda: note.apply_async(["second"], retry=False))
        self.assertEqual(queue.statistics().sent, 2)

    def test_the_hub_enforces_time_limits_during_an_outage_and_stores_their_results_later(self):
        server = self.serve()
        settings = {"broker_url": self.address, "result_backend": "rpc://"}
        worker = self.worker("--without-mingle", broker_transport_options={"call_timeout": "1h"}, **settings)
        hold = self.app(**settings).tasks["hold"]
        results = [hold.apply_async(["task"], time_limit=seconds) for seconds in (3, 5)]
        wait_until(lambda: len(list(self.directory.glob("accepted *"))) >= 2, "the start of both tasks")
        server.kill()
        worker.wait_for("Hard time limit (5s)")
        self.serve()
        for result in results:
            self.assertRaises(TimeLimitExceeded, result.get, PATIENCE)

    def test_a_task_stays_leased_until_the_hub_has_stored_its_result(self):
        self.serve()
        settings = {"broker_url": self.address, "result_backend": "rpc://"}
        app = self.app(**settings)
        expired = app.tasks["note"].apply_async(["expired"], expires=0.001)
        app.tasks["note"].apply_async(["other"], ignore_result=True)
        service = self.open()
        service.queue(app.backend.oid, max_messages=1, overflow="block").send("in the way")
        self.worker("--without-mingle", broker_transport_options={"call_timeout": "1h"}, **settings)
        queue = self.queue()
        wait_until(lambda: queue.statistics().deleted, "the other task's ack")
        self.assertEqual([expired.id in task.text for task in queue.list()], [True])
        service.open_queue(app.backend.oid).receive().ack()
        self.assertRaises(TaskRevokedError, expired.get, PATIENCE)
        wait_until(lambda: queue.statistics().deleted == 2, "the ack")

    def test_the_checks_of_all_sends_share_one_thread(self):
        def readiness(service):
            threads.append(threading.current_thread())
            return original(service)

        threads, original = [], peerq.Service.readiness
        self.keep_patch(mock.patch("peerq.Service.readiness", readiness))
        server = self.serve()
        note = self.impatient_task()
        for number in range(3):
            once_answered(lambda: note.delay(number))
            time.sleep(0.1)
        server.freeze()
        with concurrent.futures.ThreadPoolExecutor(5) as senders:
            sends = [senders.submit(note.apply_async, ["during"], retry=False) for _ in range(5)]
        server.thaw()
        self.assertEqual([type(send.exception()) for send in sends], [OperationalError] * 5)
        once_answered(lambda: note.delay("after"))
        self.assertEqual((len(set(threads)), self.queue().statistics().sent), (1, 4))


class Connections(KombuCase):
    def test_a_check_of_the_connection_asks_the_server(self):
        server = self.serve()
        used, new = [self.connect(self.address, call_timeout=5) for _ in range(2)]
        used.ensure_connection()
        server.kill()
        for connection in (used, new):
            self.assertRaises(OperationalError, connection.ensure_connection, max_retries=0)
        self.serve()
        self.open().queue("jobs")
        for connection in (used, new):
            publish(connection.ensure_connection(), "hello", retry=True, timeout=PATIENCE)
        self.assertEqual(take_all(self.connect(self.address)), ["hello", "hello"])

    def test_an_unanswered_check_does_not_delay_the_exit(self):
        server = self.serve()
        program = self.python("""
            import atexit, sys, time
            atexit.register(lambda: print("closed:", service._closed.is_set()))
            import kombu, peerq.celery
            connection = kombu.Connection(f"peerq+{sys.argv[1]}", connect_timeout=3).ensure_connection()
            service = connection.transport.link().broker.queues.service
            input("connected")
            time.sleep(0.1)
            connection.Producer().publish("hello", routing_key="jobs")
        """, self.address)
        program.wait_for("connected")
        server.freeze()
        program.tell("send")
        output = program.finish(1)
        self.assertIn("no server answered in 3s", output)
        self.assertIn("closed: True", output)

    def test_the_hub_leaves_the_creation_of_a_deleted_queue_to_a_thread(self):
        connection = self.connect()
        hub = kombu.asynchronous.Hub()
        self.addCleanup(hub.close)
        self.addCleanup(connection.close)
        messages, threads = consume(connection, "jobs"), []
        connection.register_with_event_loop(hub)
        self.open().delete_queue("jobs")
        original = peerq.Service.queue

        def create(*arguments, **options):
            threads.append(threading.current_thread())
            return original(*arguments, **options)

        with mock.patch("peerq.Service.queue", create):
            wait_until(lambda: hub.run_once() or threads, "the new queue")
        self.assertNotIn(threading.current_thread(), threads)
        publish(connection, "hello")
        wait_until(lambda: hub.run_once() or messages, "the message")

    def test_acks_wait_only_once_for_a_server_that_is_down(self):
        server = self.serve()
        connection = self.connect(self.address, visibility_timeout="1h")
        for number in range(5):
            publish(connection, number)
        messages = [connection.default_channel.basic_get("jobs") for _ in range(5)]
        server.kill()
        settlements = connection.default_channel._receiver.settlements
        with (mock.patch("peerq.celery._receiver._RUNNING_SETTLEMENTS_MAX", 1),
              mock.patch.object(settlements, "finish", wraps=settlements.finish) as finish):
            for message in messages:
                message.ack()
        self.assertEqual([call.args[0] for call in finish.call_args_list], [0, 1, 0, 0, 0])
        self.serve()
        self.open().queue("jobs").wait_until_empty(timeout=PATIENCE)

    def test_a_visibility_timeout_for_redis_is_reduced_to_the_limit(self):
        self.open().queue("jobs", max_lease_time="1h")
        with self.assertLogs("peerq") as logs:
            for seconds in (43_200, 43_201, 86_400):
                connection = self.connect(visibility_timeout=seconds)
                publish(connection, seconds)
                self.assertEqual(take_all(connection), [seconds])
        self.assertEqual(sum("12 hours" in line for line in logs.output), 2)  # Slow syncs are logged too.


class Redeliveries(KombuCase):
    def consume_after_crashes(self, crashes, **options):
        """Three messages have lost their lease that often, and two new ones follow."""
        self.queue = self.open().queue("jobs", **options)
        for number in range(5):
            publish(self.connection, number)
        for _ in range(crashes):
            self.queue.receive_batch(3, visibility_timeout=0.05)
            wait_until(lambda: self.queue.statistics().ready == 5, "the end of the leases")
        self.messages = consume(self.connection, "jobs")
        self.connection.drain_events(timeout=PATIENCE)

    def test_a_message_at_its_last_attempt_stays_alone_until_it_is_settled(self):
        self.consume_after_crashes(1, max_receives=2)
        self.assertRaises(socket.timeout, self.connection.drain_events, timeout=3)
        for number in range(3):
            counts = self.queue.statistics()
            self.assertEqual((len(self.messages), counts.in_flight, counts.deleted), (number + 1, 1, number))
            self.messages[-1].ack()
            self.connection.drain_events(timeout=PATIENCE)

    def test_after_one_crash_long_tasks_soon_run_side_by_side_again(self):
        self.consume_after_crashes(1, max_receives=5)
        self.assertEqual(len(self.messages), 1)
        while len(self.messages) < 5:
            self.connection.drain_events(timeout=PATIENCE)
        self.assertEqual([message.payload for message in self.messages], list(range(5)))

    def test_one_crash_changes_nothing_without_a_limit(self):
        self.consume_after_crashes(1)
        self.assertEqual(len(self.messages), 5)

    def test_a_polled_message_always_returns_at_once(self):
        publish(self.connection, "a result of the rpc backend")
        for _ in range(5):
            self.connection.default_channel.basic_get("jobs").requeue()


if __name__ == "__main__":
    unittest.main()
