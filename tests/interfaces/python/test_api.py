"""The blocking calls of the Python package, in one process."""

import copy
import ctypes
import os
import pickle
import re
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone

from support import PATIENCE, ROOT, Case, JobsCase, bodies_in, wait_until

import peerq
from peerq import _errors, _message, _native, _options


class QueueCase(JobsCase):
    def counts(self):
        statistics = self.jobs.statistics()
        return statistics.ready, statistics.in_flight, statistics.deleted


class Binding(Case):
    header = (ROOT / "include/peerq.h").read_text(encoding="utf-8")

    def test_the_prototypes_and_constants_are_those_of_the_header(self):
        def letter(declaration):
            if "*" in declaration:
                return "s" if re.match(r"const char\*( \w+)?$", declaration) else "p"
            return {"void": "v", "int": "i", "int64_t": "l", "size_t": "z"}[declaration.split()[0]]

        for name, prototype in _native.PROTOTYPES.items():
            result, parameters = re.search(rf"^(\w.*) peerq_{name}\(([^)]*)\);", self.header, re.M).groups()
            # A value may contain zero bytes, so it is read through a pointer.
            returned = "p" if name == "record_get" else letter(result)
            taken = "".join(letter(each.strip()) for each in parameters.split(",") if each != "void")
            self.assertEqual(prototype, f"{returned}:{taken}", name)
        for name, number in _message.ACTIONS.items():
            self.assertRegex(self.header, rf"PEERQ_{name.upper()} = {number}\b")
        for code, kind in _errors._classes.items():
            self.assertIn(f"PEERQ_{code.upper()} = ", self.header)
            self.assertIn(kind.__name__, peerq.__all__)

    def test_a_missing_library_is_an_import_error(self):
        code = "import os; os.environ['PEERQ_LIBRARY'] = './absent.so'; import peerq"
        self.assertIn("ImportError: cannot load peerq's C library: ./absent.so", self.python(code).finish(1))

    def test_the_last_reference_closes_the_service(self):
        def descriptors():
            return len(os.listdir("/proc/self/fd"))

        peerq.open(self.directory / "data").queue("jobs").send("kept")
        before = descriptors()
        jobs = peerq.open(self.directory / "data").queue("jobs")
        self.assertGreater(descriptors(), before)
        self.assertEqual(bodies_in(jobs), ["kept"])
        del jobs
        wait_until(lambda: descriptors() <= before, "the descriptors to be closed")

    def test_finalizers_in_a_reference_cycle_find_no_freed_handle(self):
        output = self.python("""
            import gc, peerq
            gc.disable()
            service = peerq.open("data")
            service.queue("jobs").send("job")

            class Owner:
                def __del__(self):
                    print(self.message._handle.address, self.service._handle.existing().address)
                    self.message.lease_left
                    self.service.close()

            message = service.queue("jobs").receive()
            owner = Owner()  # The collector finalizes the older objects first.
            owner.service, owner.message, owner.cycle = service, message, owner
            del service, message, owner
            gc.collect()
        """).finish()
        self.assertEqual(output, "None None\n")


class Sending(QueueCase):
    def test_bodies_arrive_unchanged(self):
        for body, expected in [(b"a\0\xff", b"a\0\xff"), ("grüß", "grüß".encode()), (b"", b""),
                               (bytearray(b"xy"), b"xy"), (memoryview(b"abcd")[::2], b"ac")]:
            sent = self.jobs.send(body)
            with self.jobs.receive() as message:
                self.assertEqual((message.id, message.body), (sent.id, expected))
        self.assertIsNone(self.jobs.receive())

    def test_a_message_has_its_options(self):
        options = dict(priority=7, group_id=b"\xff\0g", deduplication_id="d", reply_to="replies",
                       correlation_id="c", attributes={"Text-Key": "é", "binary": b"\0\xfe"})
        first = self.jobs.send("body", **options)
        self.assertFalse(first.deduplicated)
        self.assertEqual(self.jobs.send("again", **options), (first.id, True))
        message = self.jobs.receive()
        self.assertEqual((message.priority, message.reply_to, message.correlation_id), (7, "replies", "c"))
        self.assertEqual((message.queue_name, message.receive_count, message.attempt), ("jobs", 1, 1))
        self.assertEqual(message.attribute_bytes, {"Text-Key": "é".encode(), "binary": b"\0\xfe"})
        self.assertEqual(message.attributes["Text-Key"], "é")
        self.assertLess(abs(datetime.now(timezone.utc) - message.sent_at), timedelta(seconds=PATIENCE))
        self.assertTrue(timedelta(minutes=50) < message.lease_left <= timedelta(hours=1))
        self.assertEqual((message.last_error, message.failure_cause, message.source_queue), (None,) * 3)

        message.ack()
        self.jobs.send(message.body, group_id=message.group_id, attributes=message.attributes)
        copy = self.jobs.receive()
        self.assertEqual((copy.group_id, copy.attribute_bytes), (message.group_id, message.attribute_bytes))

    def test_every_spelling_of_a_time(self):
        for value in (90, 90.0, "90s", "1m30s", timedelta(minutes=1.5), 89.9995):
            self.assertEqual(self.service.queue("times", delay=value).options()["delay"], "1m30s", value)
            self.service.queue("times", delay=0)
        later = datetime.now() + timedelta(hours=1)
        aware = later.astimezone(timezone.utc)
        for value in (later, aware, time.time() + 3600, aware.isoformat()):
            self.jobs.send("later", deliver_at=value)
        self.jobs.send("now", deliver_at=datetime(2001, 1, 1))
        self.assertEqual((bodies_in(self.jobs), self.jobs.statistics().delayed), (["now"], 4))

    def test_bad_arguments_are_named_and_store_nothing(self):
        jobs, invalid = self.jobs, peerq.InvalidArgument
        for kind, text, call in [
            (TypeError, "the body must be bytes or a str, not dict", lambda: jobs.send({})),
            (TypeError, "not int", lambda: jobs.send(5)),
            (invalid, "`deliver_at` is 1h after the start of 1970", lambda: jobs.send("a", deliver_at=3600)),
            (TypeError, r"Queue.send\(\) got an unexpected keyword", lambda: jobs.send("a", dealy=1)),
            (TypeError, "delay must be a timedelta", lambda: jobs.send("a", delay=True)),
            (TypeError, r"attributes\['n'\] must be", lambda: jobs.send("a", attributes={"n": 1})),
            (TypeError, "takes a list", lambda: jobs.send_batch("abc")),
            (TypeError, "cannot be pickled", lambda: pickle.dumps(jobs)),
            (invalid, "delay must be finite and not negative", lambda: jobs.send("a", delay=-1)),
            (invalid, "delay must be finite", lambda: jobs.send("a", delay=float("nan"))),
            (invalid, "delay.*soon", lambda: jobs.send("a", delay="soon")),
            (invalid, "priority", lambda: jobs.send("a", priority=10)),
            (invalid, "null character", lambda: jobs.send("a", attributes={"a\0b": "c"})),
            (invalid, "null character", lambda: self.service.open_queue("jobs\0x")),
            (invalid, "dealy", lambda: jobs.send_batch(["a", peerq.Outgoing("b", dealy=1)])),
            (invalid, "visibility", lambda: self.service.queue("other", visibility=1)),
            (invalid, "empty path", lambda: peerq.open("")),
            (invalid, "must be one of ack", lambda: jobs.settle("receipt", "delete")),
            (peerq.InvalidReceipt, "receipt", lambda: jobs.settle("receipt", "ack")),
            (peerq.InvalidName, "a b", lambda: self.service.queue("a b")),
            (peerq.QueueNotFound, "absent", lambda: self.service.open_queue("absent")),
            (peerq.BatchTooLarge, "1,?000", lambda: jobs.send_batch(["a"] * 1_001)),
        ]:
            with self.subTest(text):
                self.assertRaisesRegex(kind, text, call)
        self.assertEqual((self.jobs.statistics().sent, self.service.list_queues()), (0, ["jobs"]))

    def test_a_refused_pickle_says_what_to_do(self):
        self.jobs.send("job")
        with peerq.temporary() as temporary:
            for each in (self.service, temporary, self.jobs, self.service.topic("news"), self.jobs.consume(),
                         self.service.transaction(), self.jobs.receive()):
                with self.subTest(type(each).__name__):
                    self.assertRaisesRegex(TypeError, "open the service in the child", pickle.dumps, each)
        self.assertEqual(copy.copy(self.service).list_queues(), self.service.list_queues())

    def test_an_error_has_its_code_and_can_be_pickled(self):
        small = self.service.queue("small", max_messages=1)
        small.send("one")
        with self.assertRaises(peerq.QueueFull) as caught:
            small.send("two")
        for error in (caught.exception, pickle.loads(pickle.dumps(caught.exception))):
            self.assertIs(type(error), peerq.QueueFull)
            self.assertEqual((error.code, error.may_have_happened), ("queue_full", False))
            self.assertEqual((error.is_retryable, peerq.InvalidArgument("no").is_retryable), (True, False))

    def test_a_batch_reports_each_message(self):
        small = self.service.queue("small", max_message_size=10)
        bodies = ["a", "x" * 11, peerq.Outgoing("c", priority=9)]
        with self.assertRaises(peerq.MessageTooLarge):
            small.send_batch(bodies, atomic=True)
        self.assertEqual(bodies_in(small), [])
        with self.assertRaisesRegex(peerq.BatchError, "1 of 3 items failed, first item 1") as caught:
            small.send_batch(iter(bodies), priority=1)
        self.assertEqual([type(each) for each in caught.exception.results],
                         [peerq.Sent, peerq.MessageTooLarge, peerq.Sent])
        self.assertTrue(caught.exception.may_have_happened)
        self.assertEqual({each.text: each.priority for each in small.receive_batch(5)}, {"a": 1, "c": 9})
        self.assertEqual(small.send_batch([]), [])


class Settling(QueueCase):
    options = {"retry_base": 0.01}

    def test_the_end_of_a_block_settles_the_message(self):
        self.jobs.send("job")
        with self.assertRaises(KeyError), self.jobs.receive():
            raise KeyError("missing")
        for interruption in (KeyboardInterrupt, SystemExit):
            with self.assertRaises(interruption), self.jobs.receive(wait=PATIENCE) as message:
                raise interruption
            self.assertEqual((message.receive_count, message.last_error), (2, "KeyError: 'missing'"))
        with self.jobs.receive() as message:
            message.release()
        self.assertEqual(self.counts(), (1, 0, 0))
        with self.jobs.receive() as message:
            message.extend("2h")
            self.assertGreater(message.lease_left, timedelta(hours=1))
        self.assertEqual(self.counts(), (0, 0, 1))

    def test_a_failed_ack_raises_but_a_failed_nack_does_not_hide_the_exception(self):
        self.jobs.send("job")
        late = self.jobs.receive(visibility_timeout=0.001)
        self.assertEqual(self.jobs.receive(wait=PATIENCE).attempt, 2)
        with self.assertRaises(peerq.StaleReceipt), late:
            pass
        with self.assertRaises(ZeroDivisionError), late:
            1 / 0
        self.assertEqual(self.counts(), (0, 1, 0))

    def test_nack_reject_and_receipts(self):
        failed = self.service.queue("failed")
        jobs = self.service.queue("jobs", dead_letter_queue=failed, max_receives=9)
        jobs.send_batch(["later", "bad", "elsewhere"])
        later, bad, elsewhere = jobs.receive_batch(3)
        later.nack(delay="1h")
        bad.reject("unreadable")
        self.open().open_queue("jobs").settle(elsewhere.receipt, "ack")
        self.assertEqual((self.counts(), jobs.statistics().delayed), ((0, 0, 1), 1))
        dead = failed.receive(wait=PATIENCE)
        self.assertEqual((dead.text, dead.last_error, dead.failure_cause, dead.source_queue),
                         ("bad", "unreadable", "rejected", "jobs"))

    def test_a_batch_settles_what_is_left(self):
        self.jobs.send_batch("a b c d".split())
        batch = self.jobs.receive_batch(10)
        batch[0].ack()
        batch.nack()
        wait_until(lambda: self.counts() == (3, 0, 1), "the end of the backoff")
        batch = self.jobs.receive_batch(10)
        batch[1:].release()
        batch.ack()
        self.assertEqual(self.counts(), (2, 0, 2))

        batch = self.jobs.receive_batch(10)
        batch[1].extend(0.001)
        self.assertEqual(self.jobs.receive(wait=PATIENCE).id, batch[1].id)
        with self.assertRaises(peerq.BatchError) as caught:
            batch.ack()
        self.assertEqual([type(each) for each in caught.exception.results], [type(None), peerq.StaleReceipt])
        batch = self.jobs.receive_batch(10)
        self.assertEqual(len(batch), 0)
        batch.ack()

    def test_a_transaction_applies_everything_or_nothing(self):
        results = self.service.queue("results", max_messages=1)
        self.jobs.send("job")

        def process(outputs, error=None):
            with self.jobs.receive(wait=PATIENCE) as message, self.service.transaction() as transaction:
                transaction.ack(message)
                for output in outputs:
                    transaction.send(results, output, priority=3)
                if error:
                    raise error

        self.assertRaises(KeyError, process, ["a"], KeyError)
        results.send("old")
        self.assertRaises(peerq.QueueFull, process, ["a"])
        wait_until(lambda: self.counts() == (1, 0, 0), "the end of the backoff")
        self.assertEqual(bodies_in(results), ["old"])
        process(["a"])
        self.assertEqual((self.counts(), bodies_in(results)), ((0, 0, 1), ["a"]))

    def test_a_block_inside_a_transaction_leaves_its_message_to_the_commit(self):
        results = self.service.queue("results", max_messages=1)
        self.jobs.send_batch(["job", "other"])

        def process(outputs, error=None):
            with self.service.transaction() as transaction:
                with self.jobs.receive(wait=PATIENCE, keep_alive=True) as message:
                    transaction.ack(message)
                    for output in outputs:
                        transaction.send(results, output)
                if error:
                    raise error

        self.assertRaises(KeyError, process, ["a"], KeyError)
        results.send("old")
        self.assertRaises(peerq.QueueFull, process, ["a"])
        wait_until(lambda: self.counts() == (2, 0, 0), "the messages to return")
        self.assertEqual(bodies_in(results), ["old"])
        batch = self.jobs.receive_batch(2)
        with self.service.transaction() as transaction:
            transaction.ack(batch[0])
            transaction.send(results, "a")
            batch.ack()
        self.assertEqual((self.counts(), bodies_in(results)), ((0, 0, 2), ["a"]))

    def test_a_transaction_commits_once(self):
        with self.service.transaction() as transaction:
            transaction.send(self.jobs, "once")
            (sent,) = transaction.commit()
        self.assertRaisesRegex(peerq.InvalidArgument, "is over", transaction.commit)
        self.assertEqual([message.id for message in self.jobs.receive_batch(5)], [sent.id])
        self.assertEqual(self.service.transaction().commit(), [])


class Consuming(QueueCase):
    def test_a_lease_is_extended_while_the_interpreter_is_busy(self):
        def outlasts_its_lease(seconds):
            queue = self.service.queue(f"lease-{seconds}", visibility_timeout=seconds)
            queue.send("slow")
            message = next(queue.consume())
            ctypes.PyDLL(None).usleep(seconds * 1_200_000)  # It holds the interpreter's lock.
            return queue.receive() is None and message.lease_left > timedelta(0)

        # An overloaded machine can be too late for a short lease.
        self.assertTrue(any(map(outlasts_its_lease, (1, 4, 16))))

    def test_the_lease_of_a_dropped_message_ends(self):
        self.jobs.send("dropped")
        next(self.jobs.consume(visibility_timeout=0.2))
        self.assertEqual(self.jobs.receive(wait=PATIENCE).receive_count, 2)

    def test_a_loop_that_does_not_settle_is_warned_once(self):
        for count in (1, 5):
            self.jobs.send_batch(["job"] * count)
            with self.assertLogs("peerq", "WARNING") as log:
                for message in self.jobs.consume(idle_timeout=0):
                    pass
                del message
            self.assertEqual(len(log.output), 1)
            self.assertIn("without settling", log.output[0])
        self.jobs.send_batch(["with", "ack", "receipt"])
        with self.assertNoLogs("peerq"):
            for message in self.jobs.consume(idle_timeout=0):
                if message.text == "with":
                    with message:
                        pass
                elif message.text == "ack":
                    message.ack()
                else:
                    self.jobs.settle(message.receipt, "ack")

    def test_threads_share_a_consumer_until_it_is_stopped_or_closed(self):
        def work(consumer):
            handled = []
            for message in consumer:
                with message:
                    handled.append(int(message.body))
            return handled

        for turn in (1, 2):
            consumer = self.jobs.consume()
            waiting = consumer._shutdown._calls
            with ThreadPoolExecutor(3) as pool:
                workers = [pool.submit(work, consumer) for _ in range(3)]
                try:
                    self.jobs.send_batch(map(str, range(30)))
                    wait_until(lambda: self.counts() == (0, 0, 30 * turn) and len(waiting) == 3,
                               "idle workers")
                finally:
                    (consumer.stop if turn == 1 else self.service.close)()
            self.assertEqual(sorted(sum((worker.result() for worker in workers), [])), list(range(30)))
        self.assertRaises(peerq.Closed, self.jobs.send, "late")

    def test_a_deleted_queue_ends_the_loop_with_an_error(self):
        deletion = threading.Thread(target=self.service.delete_queue, args=["jobs"])
        deletion.start()
        self.assertRaises(peerq.QueueDeleted, list, self.jobs.consume())
        deletion.join()


class Managing(QueueCase):
    def test_options_can_be_read_and_passed_back(self):
        queue = self.service.queue(
            "full", retention=3600, time_to_live=60, priority_aging=5, max_bytes="1MB", retry_factor=1.5,
            content_based_deduplication=True, weights=[1] * 10, tags={"Team": "a"},
            window=["01:00-02:00", "03:00-04:00"])
        options = queue.options()
        self.assertEqual((options["retention"], options["retry_factor"], options["tags"]),
                         ("1h", "1.5", {"Team": "a"}))
        self.assertEqual(len(options["window"]), 2)
        self.assertEqual(self.service.queue("copy", **options).options(), options)
        self.assertEqual(self.service.queue("full", retention=None, max_bytes="none").options(),
                         {**options, "max_bytes": "none"})
        # A number must mean seconds for every option that is a duration.
        durations = {name for name, value in options.items() if re.fullmatch(r"\d+(m?s|[mhd])", str(value))}
        self.assertIn("retry_cap", durations)
        self.assertLessEqual(durations, _options.DURATIONS)

    def test_statistics_have_each_counter_of_the_library(self):
        of_library = dict(self.jobs._record(_native.library.peerq_queue_statistics))
        self.assertEqual(set(vars(self.jobs.statistics())), {*of_library, "oldest_age"})

    def test_pause_purge_list_and_delete(self):
        self.assertIsNone(self.jobs.statistics().oldest_age)
        self.jobs.send_batch(["a", "b"])
        self.jobs.pause()
        self.assertEqual((self.jobs.receive(), self.jobs.statistics().paused), (None, True))
        self.assertIsInstance(self.jobs.statistics().oldest_age, timedelta)
        self.jobs.resume()
        self.jobs.receive().ack()
        self.assertEqual(self.jobs.purge(), 1)
        self.service.queue("jobs", dead_letter_queue=self.service.queue("failed"), max_receives=1)
        self.assertEqual((self.service.list_queues(), self.service.list_queues("j")),
                         (["failed", "jobs"], ["jobs"]))
        self.assertRaises(peerq.InUse, self.service.delete_queue, "failed")
        self.service.delete_queue("failed", force=True)
        self.assertEqual(self.service.list_queues(), ["jobs"])


if __name__ == "__main__":
    unittest.main()
