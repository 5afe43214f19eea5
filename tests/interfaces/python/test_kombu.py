"""peerq.celery through kombu's own interface, without a worker."""

import gc
import os
import pickle
import socket
import threading
import time
import unittest
from datetime import datetime, timedelta, timezone
from unittest import mock

from support import PATIENCE, Case, free_ports, wait_until

import kombu
import kombu.asynchronous
import kombu.exceptions
import peerq
import peerq.celery

PREFIXES = ["peerq"]
if kombu.VERSION < (5, 7):  # Later versions refuse an import path in a URL.
    PREFIXES += ["peerq.celery:Transport", "peerq.celery.Transport"]


def publish(connection, body, routing_key="jobs", **options):
    connection.Producer().publish(body, routing_key=routing_key, **options)


def take_all(connection, queue="jobs"):
    messages = iter(lambda: connection.default_channel.basic_get(queue, no_ack=True), None)
    return [message.payload for message in messages]


def consume(connection, *queues, **options):
    """Returns the list to which the connection adds its messages. A queue may be a name."""
    messages = []
    queues = [kombu.Queue(queue) if isinstance(queue, str) else queue for queue in queues]
    connection.Consumer(queues, on_message=messages.append, **options).consume()
    return messages


class KombuCase(Case):
    def setUp(self):
        super().setUp()
        self.connection = self.connect()  # It connects at its first use.

    def connect(self, url=None, **options):
        connection = kombu.Connection(url or f"peerq://{self.directory}/data", transport_options=options,
                                      transport="peerq.celery:Transport", connect_timeout=PATIENCE)
        self.addCleanup(connection.close)
        return connection


class OwnRules(KombuCase):
    def test_celery_names_its_queues_and_declares_no_durability(self):
        self.open().queue("fast", durability="interval")
        connection = self.connect(queue_options={"max_receives": 3})
        for name in ("fast", "jobs.fifo"):
            publish(connection, name, routing_key=name, declare=[kombu.Queue(name)],
                    headers={"eta": "1970-01-02T00:00:00+00:00"})
            self.assertEqual(take_all(connection, name), [name])
        self.assertEqual(self.open().open_queue("fast").options()["max_receives"], "3")

    def test_expiry_into_a_dead_letter_exchange_is_refused_unless_the_messages_are_kept(self):
        def queue(name, **options):
            return kombu.Queue(name, queue_arguments={"x-dead-letter-exchange": ""}, **options)

        service = self.open()
        service.queue("old", time_to_live="1h").send("stored")
        connection = self.connect()
        queue("old", message_ttl=3_600)(connection).declare()
        for declared, options in [(queue("new", message_ttl=1), {}), (queue("old", message_ttl=3_600), {}),
                                  (queue("jobs"), {"expiration": 1})]:
            with self.assertRaisesRegex(peerq.NotSupported, "x-dead-letter-exchange.*countdown"):
                publish(connection, "lost", declared.name, declare=[declared], **options)
        publish(connection, "hello")
        self.assertEqual({name: service.open_queue(name).statistics().sent for name in service.list_queues()},
                         {"jobs": 1, "old": 1})
        connection = self.connect(queue_options={"dead_letter_queue": "failed"})
        publish(connection, "kept", "new", declare=[queue("new", message_ttl=0.001)])
        self.assertEqual(wait_until(lambda: take_all(connection, "failed"), "the dead letter"), ["kept"])


class Urls(KombuCase):
    def test_the_import_paths_of_the_releases(self):
        for name in ("Channel", "Transport"):
            self.assertIs(pickle.loads(f"cpeerq.celery\n{name}\n.".encode()), getattr(peerq.celery, name))
        for scheme in ("peerq", *(f"{prefix}+peerq" for prefix in PREFIXES)):
            with pickle.loads(pickle.dumps(kombu.Connection(f"{scheme}://{self.directory}/data"))) as copy:
                publish(copy, scheme)
            self.assertEqual(take_all(self.connect()), [scheme])

    def test_a_url_that_names_the_transport_hides_its_password(self):
        for prefix in PREFIXES:
            url = f"{prefix}+tls://ann:secret@127.0.0.1:1"
            self.assertEqual(kombu.Connection(url).as_uri(), url.replace("secret", "**"))
            with self.assertRaisesRegex(peerq.InvalidArgument, r"ann:\*\*@"):
                kombu.Connection([url.replace("tls", "tsl"), url]).connect()

    def test_a_list_of_urls_that_name_the_transport(self):
        self.serve()
        for prefix in PREFIXES:
            urls = ";".join(f"{prefix}+{self.address}{end}" for end in (".missing", ""))
            with kombu.Connection(urls, connect_timeout=PATIENCE) as connection, connection.clone() as clone:
                publish(clone, "hello")
                self.assertEqual(take_all(connection), ["hello"])

    def test_paths(self):
        self.enter_directory()
        paths = {"My Jobs.peerq": "My Jobs.peerq", f"{self.directory}/A@b#1": "A@b#1", "~/Home": "Home",
                 "./a%20b%3F?call_timeout=2m": "a b?", "localhost.peerq/": "localhost.peerq", "old//": "old"}
        peerq.open("old").close()
        for given, path in paths.items():
            with self.subTest(given), mock.patch.dict(os.environ, HOME=str(self.directory)):
                connection = self.connect(f"peerq://{given}")
                publish(connection, given)
                self.assertEqual(connection.as_uri(), f"peerq://{given}")
                self.assertTrue((self.directory / path / "LOCK").exists())
        os.chdir("Home")
        self.assertEqual(take_all(self.connect("peerq://My Jobs.peerq")), ["My Jobs.peerq"])

    def test_a_relative_path_keeps_its_meaning_between_connections(self):
        self.addCleanup(os.chdir, os.getcwd())
        (self.directory / "other").mkdir()
        for place in (".", "other"):
            os.chdir(self.directory / place)
            with kombu.Connection("peerq://unpooled") as connection:
                publish(connection, place)
            del connection
            gc.collect()
        self.assertEqual(take_all(self.connect(f"peerq://{self.directory}/unpooled")), [".", "other"])

    def test_options_for_redis_are_ignored_unless_they_separate_applications(self):
        with self.assertLogs("peerq") as logs:
            connection = self.connect(socket_keepalive_options={4: 60}, priority_steps=[0, 9], sep=":")
            publish(connection, "hello")
        self.assertEqual(take_all(connection), ["hello"])
        self.assertIn("priority_steps, sep, socket_keepalive_options", logs.output[0])
        with self.assertRaisesRegex(peerq.InvalidArgument, "global_keyprefix"):
            self.connect(global_keyprefix="staging").connect()

    def test_a_priority_is_refused_beside_an_option_for_the_order_of_redis(self):
        for name, value in (("priority_steps", list(range(10))), ("queue_order_strategy", "priority")):
            connection = self.connect(**{name: value})
            with self.assertRaisesRegex(peerq.InvalidArgument, f"reverse your priorities, and remove {name}"):
                publish(connection, "reversed", priority=9)
            publish(connection, "plain", priority=0)
            publish(connection, "moved by celery migrate", priority=9, delivery_tag="tag")
            self.assertEqual(take_all(connection), ["moved by celery migrate", "plain"])

    def test_a_process_without_a_pool_connects_once(self):
        self.serve()
        with mock.patch("peerq.celery._settings.connect", wraps=peerq.connect) as connect:
            for number in range(3):
                with kombu.Connection(f"peerq+{self.address}", connect_timeout=PATIENCE) as connection:
                    publish(connection, number)
                del connection
                gc.collect()
        self.assertEqual((connect.call_count, self.open().queue("jobs").statistics().sent), (1, 3))

    def test_a_wrong_url_or_option_is_named_and_creates_nothing(self):
        self.enter_directory()
        for url, named in [("peerq://", "directory"), ("peerq://localhost:7400", "tls://"),
                           ("peerq://ann:secret@localhost", "tls://"), ("peerq://a;peerq://b", "several"),
                           ("redis://:secret@localhost", "peerq://"), ("tls://ann:secret?@localhost", "%3F"),
                           ("peerq://localhost//", "tls://"), ("peerq://localhost/0", "tls://"),
                           ("peerq://guest@rabbit//", "tls://"), ("peerq://10.0.0.1", "tls://"),
                           ("peerq://data?colour=red", "colour"),
                           ("peerq://data?visibility_timeout=soon", "visibility_timeout")]:
            with self.subTest(url):
                with self.assertRaisesRegex(peerq.InvalidArgument, named) as caught:
                    self.connect(url).connect()
                self.assertNotIn("secret", str(caught.exception))
        self.assertEqual(os.listdir(), [])

    def test_a_login_over_tls_needs_only_the_rights_to_send_and_receive(self):
        absent, host = [f"127.0.0.1:{port}" for port in free_ports(2)]
        self.serve(*self.certify("server", key="ed25519"), listen=f"tls://{host}")
        self.add_user("ann", "a/secret@?", "jobs send receive")
        self.open().queue("jobs")
        login = "ann:a/secret@%3F@"
        for url in (f"tls://{login}{absent},{host}//", f"peerq+tls://{login}{absent};peerq+tls://{host}",
                    f"peerq://tls://{login}{host}", f"tls://{host}?user=ann&password=a/secret%40%3F"):
            with self.subTest(url):
                connection = self.connect(url, tls_authority=self.directory / "server.crt").clone()
                with connection, connection.SimpleQueue("jobs") as jobs:
                    jobs.put("hello")
                    self.assertEqual(take_all(connection), ["hello"])
                    self.assertNotIn("secret", repr(connection))
        for name in ("ca_certs", "ssl_ca_certs"):
            ssl = {name: self.directory / "server.crt"}
            connection = kombu.Connection(f"peerq+tls://{login}{host}", ssl=ssl, connect_timeout=PATIENCE)
            with self.subTest(name), connection:
                connection.connect()
                self.assertEqual(take_all(connection), [])

    def test_a_cluster_serves_a_consumer_after_the_loss_of_its_peer(self):
        cluster = self.start_cluster("shm")
        connection = self.connect(cluster.addresses, call_timeout=PATIENCE)
        jobs = connection.SimpleQueue("jobs")
        self.assertRaises(jobs.Empty, jobs.get, timeout=0.1)
        cluster.peers[0].kill()
        jobs.put("hello")
        self.assertEqual(jobs.get(timeout=PATIENCE).payload, "hello")


class Sending(KombuCase):
    def test_forbidden_names_stay_distinct(self):
        names = ["a b", "a:b", "a_b", ".a", "_sys.a", "é", "a" * 81, "a" * 82, "a\n"]
        for name in names:
            publish(self.connection, name.encode() + b"\xff", name)
        for name in names:
            self.assertEqual(take_all(self.connection, name), [name.encode() + b"\xff"])
        self.assertIn("a_b-c8687a08aa5d6ed2", self.open().list_queues())

    def test_the_default_priority_is_the_lowest(self):
        for priority in (None, -1, 1, 9, 255, "5"):
            publish(self.connection, [priority], priority=priority)
        self.assertRaisesRegex(ValueError, "priority", publish, self.connection, "", priority="high")
        self.assertEqual(take_all(self.connection), [[9], [255], ["5"], [1], [None], [-1]])

    def test_a_repeated_send_builds_no_options_and_does_not_count_the_reply_queue(self):
        connection = self.connect()
        replies = kombu.Queue("replies", durable=False, auto_delete=True)
        with mock.patch("time.monotonic", return_value=time.monotonic() - 2):
            publish(connection, "first", declare=[replies])
            with (mock.patch.object(peerq.Queue, "statistics") as statistics,
                  mock.patch("peerq._queue.make_options", wraps=peerq._queue.make_options) as make_options):
                publish(connection, "second", declare=[replies])
        self.assertEqual((statistics.call_count, make_options.call_count), (0, 0))
        service = self.open()
        service.delete_queue("replies")
        publish(connection, "third", declare=[replies])
        self.assertIn("replies", service.list_queues())

    def test_an_eta_becomes_a_delay(self):
        soon = datetime.now(timezone.utc) + timedelta(hours=1)
        naive = soon.replace(tzinfo=None).isoformat()
        for eta in (naive, f"{naive}Z", soon.astimezone(timezone(timedelta(hours=-8))).isoformat()):
            publish(self.connection, "later", headers={"eta": eta})
        publish(self.connection, "overdue", headers={"eta": "1960-01-01T00:00:00"})
        with self.assertRaisesRegex(peerq.InvalidArgument, "eta"):
            publish(self.connection, "too late", headers={"eta": "9999-01-01T00:00:00"})
        self.assertEqual(take_all(self.connection), ["overdue"])
        self.assertEqual(self.open().queue("jobs").statistics().delayed, 3)

    def test_an_existing_queue_keeps_the_options_that_are_not_named(self):
        service = self.open()
        before = service.queue("jobs", max_lease_time="1h", max_messages=1).options()
        connection = self.connect(queue_options={"max_receives": 3})
        publish(connection, "first", declare=[kombu.Queue("jobs"), kombu.Queue("new")])
        self.assertEqual(service.queue("jobs").options(), {**before, "max_receives": "3"})
        expected = service.queue("model", max_lease_time="7d", max_message_size="16MiB", max_receives=3)
        self.assertEqual(service.queue("new").options(), expected.options())
        self.assertRaises(peerq.QueueFull, publish, connection, "second", retry=True)

    def test_a_full_disk_raises_and_can_be_drained(self):
        connection = self.connect(max_disk_bytes="64MiB")
        with self.assertRaises(peerq.StorageFull):
            for sent in range(100):
                publish(connection, "x" * 1_000_000, retry=True)
        self.assertEqual(len(take_all(connection)), sent)

    def test_a_send_that_may_have_been_stored_is_not_repeated(self):
        server = self.serve()
        connection = self.connect(self.address)
        publish(connection, "first")
        server.freeze()
        with self.assertRaisesRegex(kombu.exceptions.OperationalError, "may have been sent"):
            publish(connection, "second", retry=True, timeout=3)
        server.thaw()
        self.assertIn(take_all(connection), (["first"], ["first", "second"]))

    def test_bindings_of_another_process_apply_at_once(self):
        connection = self.connect()
        with self.assertRaisesRegex(peerq.QueueNotFound, "no queue is bound"):
            publish(connection, "lost", "eu", exchange="news", headers={"task": "add"})
        self.python("""
            import kombu, peerq.celery
            channel = kombu.Connection("peerq://data").channel()
            kombu.Queue("all", kombu.Exchange("news", "topic"), "eu.#")(channel).declare()
            kombu.Queue("one", kombu.Exchange("news", "topic"), "eu.*")(channel).declare()
            kombu.Queue("exact", kombu.Exchange("mail"), "eu.*")(channel).declare()
        """).finish()
        for key in ("eu", "eu.*", "eu.fr", "eu.fr.paris", "europe"):
            publish(connection, key, key, exchange="news")
            publish(connection, key, key, exchange="mail")
        self.assertEqual(take_all(connection, "all"), ["eu", "eu.*", "eu.fr", "eu.fr.paris"])
        self.assertEqual(take_all(connection, "one"), ["eu.*", "eu.fr"])
        self.assertEqual(take_all(connection, "exact"), ["eu.*"])
        connection.default_channel.queue_unbind("all", "news", "eu.#")
        connection.default_channel.queue_delete("one")
        connection.default_channel.exchange_delete("mail")
        self.assertEqual(self.open().list_queues(), ["all", "exact"])
        with self.assertRaisesRegex(peerq.NotSupported, "headers"):
            kombu.Exchange("everyone", "headers")(connection).declare()

    def test_only_unused_temporary_queues_are_deleted(self):
        with mock.patch("time.time", return_value=time.time() - 7_200):
            for name in ("abandoned", "used"):
                kombu.Queue(name, expires=60)(self.connection).declare()
            service = self.open()
            service.queue("kombu.expiries").send_batch(["abandoned", "used"])  # as if two hours had passed
        kombu.Queue("used", expires=60)(self.connection).declare()
        publish(self.connection, "a late result", "abandoned", delivery_mode=1)
        self.assertEqual(service.list_queues(), ["kombu.expiries", "used"])


class Receiving(KombuCase):
    def test_settlements_and_the_prefetch_count(self):
        connection = self.connect(queue_options={"dead_letter_queue": "failed"}, visibility_timeout="1h")
        for number in range(6):
            publish(connection, number)
        messages = consume(connection, "jobs", prefetch_count=3)
        connection.drain_events(timeout=PATIENCE)
        self.assertRaises(socket.timeout, connection.drain_events, timeout=0.1)
        acked, rejected, requeued = messages
        acked.ack()
        rejected.reject()
        requeued.requeue()
        again = connection.default_channel.basic_get("jobs")
        self.assertEqual((again.payload, again.delivery_info["redelivered"]), (2, True))
        connection.close()
        self.assertEqual(take_all(self.connect()), [2, 3, 4, 5])
        self.assertEqual(take_all(self.connect(), "failed"), [1])

    def test_a_wait_takes_one_result_but_all_events(self):
        for queue, expected in [(kombu.Queue("results"), 1), (kombu.Queue("events", message_ttl=3_600), 3)]:
            connection = self.connect()
            for number in range(3):
                publish(connection, number, queue.name)
            messages = consume(connection, queue, no_ack=True)
            connection.drain_events(timeout=PATIENCE)
            self.assertEqual(len(messages), expected)

    def test_more_queues_than_one_receive_can_take(self):
        messages = consume(self.connection, *map(str, range(66)), prefetch_count=1)
        for name in ("0", "63", "65"):
            publish(self.connection, name, name)
            self.connection.drain_events(timeout=PATIENCE)
            self.assertEqual(messages[-1].payload, name)
            messages[-1].ack()

    def test_a_callback_from_another_thread_wakes_the_hub(self):
        hub = kombu.asynchronous.Hub()
        self.addCleanup(hub.close)
        self.connect().register_with_event_loop(hub)
        self.assertFalse(hub.poller.poll(0))
        thread = threading.Thread(target=hub.call_soon, args=[list])
        thread.start()
        thread.join()
        self.assertTrue(hub.poller.poll(0))

    def test_a_forked_child_sends_and_closes_without_disturbing_its_parent(self):
        self.python("""
            import kombu, os, peerq.celery
            connection = kombu.Connection("peerq://data")
            jobs = connection.SimpleQueue("jobs")
            jobs.put("parent")
            held = jobs.get()
            if os.fork() == 0:
                jobs.put("child")
                connection.close()
                os._exit(0)
            assert os.wait()[1] == 0
            assert jobs.get().payload == "child"
            held.ack()
        """).finish()
        self.assertEqual(self.open().queue("jobs").statistics().deleted, 1)


if __name__ == "__main__":
    unittest.main()
