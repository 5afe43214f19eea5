"""Celery's workers on peerq.celery. The tasks are in celery_project.py."""

import contextlib
import itertools
import json
import multiprocessing
import os
import re
import sys
import time
import unittest

from support import IS_LONG, PATIENCE, ROOT, Case, wait_until

import celery
import celery_project
from celery.exceptions import TaskRevokedError


class CeleryCase(Case):
    pool = "prefork"

    def app(self, **settings):
        """This process leaves hosting to the workers."""
        url = f"peerq://{self.directory}/data?yield_host=true"
        app = celery_project.make_app(**{"broker_url": url, **settings})
        # kombu's global pools would keep the service open after the directory is removed.
        # The ack of the last result may have to wait until this process has replaced a killed host.
        self.addCleanup(app.pool.connection.transport.link().broker.queues.service.close, timeout=PATIENCE)
        return app

    def celery(self, *arguments, **settings):
        return self.start(sys.executable, celery_project.__file__, json.dumps(settings), *arguments,
                          env={**os.environ, "C_FORCE_ROOT": "1"})  # It lets root use pickle.

    def worker(self, *arguments, **settings):
        worker = self.celery("worker", f"--pool={self.pool}", "--concurrency=2", "--loglevel=info",
                             *arguments, **settings)
        worker.wait_for(" ready.")
        return worker

    def stop(self, worker):
        self.assertNotIn("Traceback", worker.terminate())

    def queue(self, name="celery"):
        return self.open(yield_host=True).queue(name)

    def record(self):
        path = self.directory / "record"
        return path.read_text().splitlines() if path.exists() else []

    def wait_for_line(self, line, times=1):
        wait_until(lambda: self.record().count(line) >= times, repr(line))

    @contextlib.contextmanager
    def monitor(self, app):
        """Yields a function that waits for an event of a type, and returns all events so far."""
        def wait_for_event(kind):
            wait_until(lambda: any(event["type"] == kind for event in events) or next(capture), kind)
            return events

        events = []
        with app.connection() as connection:
            self.receiver = app.events.Receiver(connection, {"*": events.append}, queue_ttl=PATIENCE)
            self.receiver.queue(connection).declare()
            with contextlib.closing(self.receiver.itercapture(timeout=PATIENCE)) as capture:
                yield wait_for_event

    def results_in_files(self):
        (self.directory / "results").mkdir(exist_ok=True)
        return f"file://{self.directory}/results"


class EveryPool:
    def test_chains_retries_countdowns_and_beat_work_and_an_idle_worker_makes_no_calls(self):
        worker = self.worker(result_backend="rpc://", counts_calls=True)
        tasks = self.app(result_backend="rpc://").tasks
        add = tasks["add"]
        self.assertEqual((add.s(1, 2) | add.s(3) | add.s(4)).delay().get(PATIENCE), 10)
        self.assertEqual(tasks["succeed_at_third_try"].delay().get(PATIENCE), 2)
        due = time.time() + 1
        self.assertGreaterEqual(tasks["now"].apply_async(countdown=1).get(PATIENCE), due)
        beat = self.celery("beat")
        self.wait_for_line("tick", 2)
        beat.kill()
        earlier = len(self.record())

        def idle_count():
            counts = [line for line in self.record()[earlier:] if line.startswith("calls ")][-3:]
            return len(counts) == 3 and len(set(counts)) == 1 and counts[0]

        self.assertNotEqual(wait_until(idle_count, "three heartbeats without a call"), "calls 0")
        self.stop(worker)

    def test_a_warm_shutdown_finishes_the_running_tasks_and_releases_the_others(self):
        hold = self.app().tasks["hold"]
        for number in range(20):
            hold.delay(number, "go")
        queue = self.queue()
        worker = self.worker(broker_transport_options={"visibility_timeout": "1h"})
        self.wait_for_line("began 0")
        if self.pool == "prefork":  # At a shutdown, it forgets a task whose start it has not seen yet.
            worker.wait_for("2 active tasks")
        self.assertEqual(queue.statistics().in_flight, 8)  # the prefetch count
        worker.signal()
        worker.wait_for("Warm shutdown")
        self.write("go")
        worker.finish()
        ended = sum(line.startswith("ended") for line in self.record())
        counts = queue.statistics()
        self.assertEqual((counts.sent, counts.deleted + counts.ready), (20, 20))
        self.assertLessEqual(counts.deleted, ended)
        # On any broker, older versions drop the last acks of the gevent pool.
        if self.pool != "gevent" or celery.VERSION >= (5, 6):
            self.assertEqual((len(self.record()), counts.deleted), (2 * ended, ended))


class Prefork(EveryPool, CeleryCase):
    pool = "prefork"


class Threads(EveryPool, CeleryCase):
    pool = "threads"


class Solo(EveryPool, CeleryCase):
    pool = "solo"


class Gevent(EveryPool, CeleryCase):
    pool = "gevent"


class Workers(CeleryCase):
    def test_the_example_of_the_manual(self):
        page = (ROOT / "docs/manual/interfaces/celery.md").read_text(encoding="utf-8")
        page, _ = page.split("## Moving from Redis")  # test_celery_manual.py runs the rest.
        tasks, sender = re.findall(r"^```python\n(.*?)^```", page, re.M | re.S)
        self.write("tasks.py", tasks)
        worker = self.module(*re.search(r"`(celery -A .*?)`", page)[1].split())
        self.check_example(sender, self.python(sender))
        self.stop(worker)

    def test_a_task_of_three_lease_lengths_runs_once(self):
        def runs_once(lease):
            name = f"long{lease}"
            worker = self.worker(f"--queues={name}", broker_transport_options={"visibility_timeout": lease})
            hold.apply_async([name], queue=name)
            self.wait_for_line(f"began {name}")
            queue = self.queue(name)
            if queue.receive(wait=3 * lease):
                return worker.kill()
            self.write(name)
            wait_until(lambda: queue.statistics().deleted, "the ack")
            self.assertEqual([line for line in self.record() if name in line],
                             [f"began {name}", f"ended {name}"])
            return queue.statistics().received == 1

        self.pool = "solo"  # The worker's loop stands still during the task.
        hold = self.app().tasks["hold"]
        # An overloaded machine can be too late for a short lease.
        self.assertTrue(any(map(runs_once, (2, 16))))

    def test_a_worker_survives_bad_messages_and_the_deletion_of_a_queue(self):
        worker = self.worker("--queues=celery,mail out", result_backend="rpc://")
        app = self.app(result_backend="rpc://")
        add = app.tasks["add"]
        queue = self.queue()
        queue.send_batch([b"\xff", "[]", '{"properties": {}, "headers": 1}'])
        app.send_task("unknown")
        app.tasks["refuse"].delay()
        wait_until(lambda: queue.statistics().parked == 5, "five parked messages")
        self.assertRaises(TaskRevokedError, add.apply_async((1, 1), countdown=0.2, expires=0.1).get, PATIENCE)
        self.open(yield_host=True).delete_queue("celery")
        large = "x" * 1_000_000
        self.assertEqual(add.delay(large, "y").get(PATIENCE), large + "y")
        result = add.apply_async((1, 2), queue="mail out")
        wait_until(result.ready, "the result")
        self.assertEqual(result.result, 3)
        self.assertIn("not a kombu message", worker.output())

    def test_events_expire_only_with_another_time_than_celerys_default(self):
        def declare(**options):
            queue = app.events.Receiver(connection, **options).queue(connection.default_channel)
            queue.declare()
            queue.declare()
            return service.open_queue(queue.name)

        app = self.app()
        service = self.open()
        with app.connection() as connection:
            queues = [declare(), declare(queue_ttl=600)]
            app.events.Dispatcher(connection).send("task-succeeded")
            events = [queue.list()[0] for queue in queues]
        self.assertEqual([each.expires_at and (each.expires_at - each.sent_at).seconds for each in events],
                         [None, 600])

    def test_a_monitor_gets_the_events_of_a_task(self):
        self.worker("--task-events")
        app = self.app()
        with self.monitor(app) as wait_for_event:
            app.tasks["add"].delay(1, 2)
            events = wait_for_event("task-succeeded")
        self.assertEqual([event["result"] for event in events if event["type"] == "task-succeeded"], ["3"])

    def test_a_child_of_the_pool_hands_the_directory_over(self):
        program = self.python("""
            import billiard, kombu, peerq.celery, time

            def send():
                queue = kombu.Connection("peerq://data").SimpleQueue("jobs")
                queue.put("from the child")
                print("sent")
                time.sleep(3_600)

            child = billiard.get_context("fork").Process(target=send)
            child.start()
            input()
            connection = kombu.Connection("peerq://data").ensure_connection()
            input()
            child.terminate()
            child.join()
        """)
        program.wait_for("sent")
        program.tell("connect")
        self.wait_for_host(program.pid)
        program.tell("exit")
        program.finish()

    def test_an_outage_that_outlasts_the_leases_repeats_no_task_of_a_single_worker(self):
        server = self.serve()
        worker = self.worker(broker_url=self.address, broker_transport_options={"visibility_timeout": 2})
        tasks = self.app(broker_url=self.address).tasks
        for name in ("short", "long"):
            tasks["hold"].delay(name)
            self.wait_for_line(f"began {name}")
        server.kill()
        self.write("short")
        worker.wait_for("succeeded")
        time.sleep(3)
        self.serve()
        tasks["note"].delay("after")
        self.wait_for_line("after")
        self.write("long")
        queue = self.queue()
        wait_until(lambda: queue.statistics().deleted == 3, "three acks")
        self.stop(worker)
        self.assertEqual(self.record(), ["began short", "began long", "ended short", "after", "ended long"])


class Scale(CeleryCase):
    def test_kills_of_workers_lose_no_task_and_leave_no_control_queue(self):
        kills = 200 if IS_LONG else 6
        work = self.app().tasks["work"]
        queue = self.queue()
        forker = self.celery(broker_transport_options={"visibility_timeout": 2},
                             inbox_seconds=None if IS_LONG else [0.5, 3], control_queue_expires=1)
        self.addCleanup(forker.finish)
        pools = itertools.cycle(["prefork", "threads", "solo"])
        sent = 0
        for started in range(1, kills + 2):
            forker.tell(f"--quiet worker --without-mingle --concurrency=2 --pool={next(pools)}")
            self.wait_for_line("forked", started)
            for _ in range(30 - queue.statistics().ready):
                work.delay(sent)
                sent += 1
            tasks_before_kill = 1 + started % 5
            wait_until(lambda: self.record()[::-1].index("forked") >= tasks_before_kill, "a busy worker")
        wait_until(lambda: queue.statistics().deleted == sent, "every ack")
        self.assertEqual(set(self.record()), {"forked", *map(str, range(sent))})
        counts = queue.statistics()
        self.assertEqual(counts.sent, sent)
        self.assertGreater(counts.redelivered, 0)
        if IS_LONG:
            time.sleep(6 * 60 - PATIENCE)  # With the wait below, this is the time that the manual promises.
        service = self.open(yield_host=True)
        wait_until(lambda: len(service.list_queues("celery.pidbox.")) == 1, "the end of the control queues")
        self.assertEqual(len(work.app.control.ping(limit=1, timeout=PATIENCE)), 1)
        print(f"{kills} kills, {sent} tasks, {counts.redelivered} redeliveries")

    def test_delayed_tasks_stay_out_of_the_memory_of_a_worker(self):
        def memory_in_kib():
            return [worker.memory_in_kib()["RssAnon"] for worker in workers]

        def send():
            """Builds the message only once, because that is most of the cost of `apply_async`."""
            task = note.app.amqp.as_task_v2("id", "note", ["delayed"], countdown=86_400)
            producer = note.app.connection().Producer(routing_key="celery")
            for number in range(count // 20):
                producer.publish(task.body, headers={**task.headers, "id": f"{os.getpid()}.{number}"})

        count = 100_000 if IS_LONG else 1_000
        workers = [self.worker(), self.worker()]
        self.assertEqual((self.directory / "data/LOCK").read_text(), f"{workers[0].pid}\n")
        note = self.app().tasks["note"]
        samples = [memory_in_kib()]
        for quarter in "1234":
            senders = [multiprocessing.get_context("fork").Process(target=send) for _ in range(5)]
            for sender in senders:
                sender.start()
            for sender in senders:
                sender.join()
            note.delay(quarter)
            self.wait_for_line(quarter)
            samples.append(memory_in_kib())
        host, other = zip(*samples)
        print(f"KiB during {count} delayed tasks: {host} in the hosting worker, {other} in the other")
        counts = self.queue().statistics()
        self.assertEqual((counts.delayed, counts.received), (count, 4))
        self.assertLess(other[-1] - other[0], 3 * 1_024)
        self.assertLess(host[-1] - host[0], 64 * 1_024)  # the default memory_budget
        self.assertGreaterEqual(note.app.control.purge(), count)


if __name__ == "__main__":
    unittest.main()
