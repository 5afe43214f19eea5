"""Fan-out exchanges and the mailboxes of remote control, through kombu's own interface."""

import contextlib
import json
import socket
import time
import unittest
from unittest import mock

from support import IS_LONG, PATIENCE, wait_until
from test_kombu import KombuCase, publish, take_all

import kombu
import kombu.common
import kombu.pidbox
import peerq

NEWS = kombu.Exchange("news", "fanout")
QUICK_EXPIRY = mock.patch.multiple("peerq.celery._keeper", ROUND_SECONDS=0.3, LIFETIME_SECONDS=4)


def mailbox_on(connection):
    return kombu.pidbox.Mailbox("celery", type="fanout", queue_ttl=300, queue_expires=1)(connection)


def listen(connection, name="worker"):
    """Starts what remote control is in a worker. Returns the calls that it handles, and its consumer."""
    calls = []
    handlers = {"note": lambda _: calls.append(name)}
    consumer = mailbox_on(connection).Node(name, channel=connection.channel(), handlers=handlers).listen()
    return calls, consumer


def drain_until(connection, condition):
    def drain():
        with contextlib.suppress(socket.timeout):
            connection.drain_events(timeout=0.1)
        return condition()

    wait_until(drain, "messages")


def subscribers(service, exchange):
    return [each.queue for topic in service.list_topics(f"{exchange}.fanout.")
            for each in service.describe_topic(topic).subscriptions]


class WaitsForRemovals:
    def setUp(self):
        self.keep_patch(mock.patch("peerq.celery._keeper._REMOVAL_PATIENCE_SECONDS", PATIENCE))
        super().setUp()


class Exchanges(WaitsForRemovals, KombuCase):
    def test_each_bound_queue_gets_one_copy_whatever_the_routing_key(self):
        connection = self.connect()
        publish(connection, "unread", exchange=NEWS, declare=[NEWS])
        self.assertRaises(peerq.QueueNotFound, publish, connection, "", exchange=NEWS, mandatory=True)
        for name, key in [("news", "a"), ("news", "b"), ("mail out", "")]:
            kombu.Queue(name, NEWS, key)(connection).declare()
        publish(self.connect(), "first", "news", exchange="news")  # This connection has not declared it.
        self.connect().default_channel.queue_unbind("news", "news")
        connection.default_channel.exchange_delete("news", if_unused=True)
        publish(connection, "second", exchange=NEWS)
        self.assertEqual(take_all(connection, "news"), ["first"])
        self.assertEqual(take_all(connection, "mail out"), ["first", "second"])
        connection.default_channel.exchange_delete("news")
        self.assertEqual(self.open().list_topics(), [])

    def test_exchanges_with_forbidden_or_similar_names_stay_distinct(self):
        names = ["a", "a.fanout.1", "a b", "_sys", "a" * 80, "a" * 81]
        for number, name in enumerate(names):
            kombu.Queue(str(number), kombu.Exchange(name, "fanout"))(self.connection).declare()
        for number, name in enumerate(names):
            publish(self.connection, name, exchange=name)
            self.assertEqual(take_all(self.connection, str(number)), [name])

    def test_a_queue_in_the_second_topic_stays_there_when_the_first_has_room_again(self):
        service = self.open()
        first = service.topic("news.fanout.1")
        for number in range(100):
            first.subscribe(str(number))
        kombu.Queue("jobs", NEWS)(self.connect()).declare()
        service.delete_queue("0")
        kombu.Queue("jobs", NEWS)(self.connect()).declare()
        publish(self.connect(), "once", exchange=NEWS)
        self.assertEqual([take_all(self.connect(), name) for name in ("99", "jobs")], [["once"], ["once"]])

    def test_another_limit_than_that_of_subscribers_is_reported(self):
        refusals = [peerq.LimitExceeded("too many waiting calls")] * 10
        with mock.patch("peerq.Topic.subscribe", side_effect=[*refusals, None]):
            self.assertRaises(peerq.LimitExceeded, kombu.Queue("jobs", NEWS)(self.connect()).declare)
        self.assertEqual(self.open().list_topics(), ["news.fanout.1"])

    def test_a_cluster_that_spreads_new_queues(self):
        self.serve("--peer", self.address)
        self.tool("--server", self.address, "cluster", "shards", "--spread-by-default", "true")
        connection = self.connect(self.address)
        calls, _ = listen(connection)
        kombu.Queue("jobs", NEWS)(connection).declare()
        publish(connection, "hello", exchange=NEWS)
        self.assertEqual(take_all(connection), ["hello"])
        mailbox_on(connection).abcast("note")
        drain_until(connection, lambda: calls)


class Mailboxes(WaitsForRemovals, KombuCase):
    def test_more_workers_than_a_topic_has_subscribers(self):
        count = 300 if IS_LONG else 102
        service = self.open()
        groups = [self.python("""
            import kombu, kombu.pidbox, peerq.celery, sys
            connection = kombu.Connection("peerq://data")
            mailbox = kombu.pidbox.Mailbox("celery", type="fanout")(connection)
            for name in sys.argv[1:]:
                mailbox.Node(name, channel=connection.channel(), handlers={"ping": lambda _: "pong"}).listen()
            print("ready")
            while True:
                connection.drain_events()
        """, *map(str, range(first, count, 3))) for first in range(3)]
        for group in groups:
            group.wait_for("ready")
        replies = mailbox_on(self.connect()).multi_call("ping", limit=count, timeout=PATIENCE)
        self.assertCountEqual(replies, [{str(number): "pong"} for number in range(count)])
        self.assertEqual(len(subscribers(service, "celery.pidbox")), count)

    def test_workers_of_one_name_all_get_a_command_and_leave_no_queue(self):
        connection = self.connect(queue_options={"dead_letter_queue": "failed"})
        service = self.open()
        calls, consumer = listen(connection, "twin")
        other = self.connect()
        other_calls, _ = listen(other, "twin")
        for name in subscribers(service, "celery.pidbox"):
            self.assertEqual(service.open_queue(name).options()["overflow"], "drop_oldest")
        self.assertEqual(mailbox_on(self.connect()).multi_call("note", timeout=0.01), [])
        wait_until(lambda: not service.list_queues("celery.pidbox.reply."), "the end of the reply queue")
        drain_until(connection, lambda: len(calls) == 1)  # The late replies must not bring that queue back.
        drain_until(other, lambda: len(other_calls) == 1)
        consumer.cancel()
        other.close()
        wait_until(lambda: service.list_queues() == ["kombu.owners"], "the end of the control queues")

    @QUICK_EXPIRY
    def test_a_live_worker_restores_its_queue_and_its_topic(self):
        service = self.open()
        calls, _ = listen(self.connection)
        (name,) = subscribers(service, "celery.pidbox")
        options = service.open_queue(name).options()
        for delete, what in [(service.delete_queue, name), (service.delete_topic, "celery.pidbox.fanout.1")]:
            calls.clear()
            delete(what)
            drain_until(self.connection, lambda: subscribers(service, "celery.pidbox"))
            mailbox_on(self.connection).abcast("note")
            drain_until(self.connection, lambda: calls)
            self.assertEqual(service.open_queue(name).options(), options)

    def test_a_queue_that_is_deleted_just_before_its_subscription_returns_with_the_same_options(self):
        def subscribe(topic, name, **options):
            before[name] = service.open_queue(name).options()
            service.delete_queue(name)
            return original(topic, name, **options)

        before, original = {}, peerq.Topic.subscribe
        service = self.open()
        with mock.patch("peerq.Topic.subscribe", subscribe):
            mailbox_on(None).get_queue("worker")(self.connect()).declare()
        (name,) = before
        self.assertEqual(service.open_queue(name).options(), before[name])

    def test_control_needs_the_right_to_send_on_its_own_topic(self):
        self.serve()
        self.add_user("ann", "a long password", "celery all", "kombu.* all")
        caller = mailbox_on(self.connect(self.address, user="ann", password="a long password"))
        worker = self.connect(self.address)
        calls, _ = listen(worker)
        self.assertRaisesRegex(peerq.PermissionDenied, "celery.pidbox.fanout", caller.abcast, "note")
        self.assertRaisesRegex(peerq.PermissionDenied, "celery.pidbox", caller.multi_call, "note")
        self.grant("ann", "celery.pidbox.fanout.* send")
        caller.abcast("note")
        drain_until(worker, lambda: calls)


class Expiry(WaitsForRemovals, KombuCase):
    @QUICK_EXPIRY
    def test_the_inboxes_of_a_dead_process_end_but_no_task_is_lost(self):
        service = self.open()
        dying = self.python("""
            import kombu, kombu.common, kombu.pidbox, peerq.celery
            peerq.celery._keeper.ROUND_SECONDS = 0.3
            peerq.celery._keeper.LIFETIME_SECONDS = 4
            # A slow start must not end the queues that it has declared but does not read yet.
            peerq.celery._reminders.Reminders.handle_some = lambda *_: False
            connection = kombu.Connection("peerq://data")
            mailbox = kombu.pidbox.Mailbox("celery", type="fanout", reply_queue_expires=1)(connection)
            events = kombu.Exchange("celeryev", "topic")
            connection.Consumer([
                mailbox.get_queue("dead"), mailbox.reply_queue,
                kombu.Queue("celeryev.1", events, "#", auto_delete=True, durable=False),
                kombu.Queue("tasks", auto_delete=True, durable=False, expires=1, message_ttl=600),
                kombu.common.Broadcast("news", "named"),
                kombu.common.Broadcast("news", "unread", unique=True),
                kombu.common.Broadcast("quiet", "empty", unique=True)]).consume()
            print("ready")
            input()
        """)
        dying.wait_for("ready")
        self.assertEqual(service.open_queue("celeryev.1").options()["overflow"], "drop_oldest")
        connection = self.connect()
        publish(connection, "task", exchange=NEWS)
        publish(connection, "task", "tasks")
        dying.kill()
        owners = service.open_queue("kombu.owners")
        owners.send_batch(["[", "[]", json.dumps({"queue": "tasks", "broadcasts": []})])
        calls, _ = listen(connection, "live")
        mailbox_on(connection).abcast("note")
        (live,) = service.list_queues("celery.pidbox.worker.live")
        (unread,) = service.list_queues("unread.")
        left = [live, "kombu.expiries", "kombu.owners", "named", "tasks", unread]
        wait_until(lambda: service.list_queues() == left and subscribers(service, "news") == ["named"],
                   "the end of the inboxes")
        for name in ("named", "tasks", unread):
            self.assertEqual(take_all(connection, name), ["task"])
            self.assertEqual(service.open_queue(name).options()["overflow"], "reject")
        time.sleep(1)  # The live worker has not looked at its connection for more than a lifetime.
        drain_until(connection, lambda: calls)

    def test_a_death_during_the_restart_of_a_reminder_leaves_a_reminder(self):
        service = self.open()
        self.python("""
            import kombu, kombu.pidbox, os, peerq.celery, time
            peerq.celery._keeper.ROUND_SECONDS = 0.3
            cancel = peerq.Queue.cancel_running
            peerq.Queue.cancel_running = lambda *arguments: os._exit(0 if cancel(*arguments) else 1)
            connection = kombu.Connection("peerq://data")
            connection.Consumer([kombu.pidbox.Mailbox("celery", type="fanout").get_queue("dead")]).consume()
            time.sleep(3_600)
        """).finish()
        reminders = [json.loads(each.text)["queue"] for each in service.open_queue("kombu.owners").list()]
        self.assertEqual(reminders, subscribers(service, "celery.pidbox"))

    @mock.patch("peerq.celery._keeper.ROUND_SECONDS", 0.3)
    def test_a_worker_that_gets_its_own_reminder_keeps_its_commands(self):
        service = self.open()
        listen(self.connection)
        mailbox_on(self.connection).abcast("note")
        (name,) = subscribers(service, "celery.pidbox")
        inbox, owners = service.open_queue(name), service.open_queue("kombu.owners")
        due = owners.send(json.dumps({"queue": name, "broadcasts": []}))
        wait_until(lambda: due.id not in [each.id for each in owners.list()], "the sweep")
        self.assertEqual(inbox.statistics().ready, 1)
        wait_until(lambda: len(owners.list()) == 1, "a single reminder")

    def test_a_broadcast_queue_whose_fixed_name_ends_with_a_uuid_outlives_its_consumer(self):
        name = "tenant-0b0e5c2a-7c1d-4e57-9a53-3f6d2c8e41b7"
        with self.connect() as connection:
            connection.Consumer([kombu.common.Broadcast("news", name)]).consume()
        publish(self.connect(), "task", exchange=NEWS)
        self.assertEqual(take_all(self.connect(), name), ["task"])

    def test_a_broadcast_queue_keeps_its_tasks_through_a_reconnection(self):
        service = self.open()
        queue = kombu.common.Broadcast("news")
        with self.connect() as connection:
            connection.Consumer([queue]).consume()
            publish(connection, "before", exchange=NEWS)
        with self.connect() as connection:
            connection.Consumer([queue]).consume()
            publish(connection, "after", exchange=NEWS)
            self.assertEqual(take_all(connection, queue.name), ["before", "after"])
        wait_until(lambda: service.list_queues() == ["kombu.owners"], "the end of the empty queue")

    @QUICK_EXPIRY
    def test_a_worker_answers_after_an_outage_that_outlasts_its_reminder(self):
        server = self.serve()
        connection = self.connect(self.address)
        calls, _ = listen(connection)
        mailbox_on(connection).abcast("note")
        server.freeze()
        time.sleep(5)
        server.thaw()
        time.sleep(1)
        drain_until(connection, lambda: calls)


if __name__ == "__main__":
    unittest.main()
