"""Common Python idioms do what they mean, or are refused."""

import dataclasses
import enum
import inspect
import os
import pickle
import sys
import textwrap
import typing
import unittest

from support import Case, JobsCase, bodies_in

import peerq


class Values(JobsCase):
    def test_members_of_enums_stand_for_their_values(self) -> None:
        key = enum.Enum("Key", {"SHOP": "shop"}, type=str).SHOP
        for kind in (enum.IntEnum("Priority", {"HIGH": 8}), enum.Enum("Priority", {"HIGH": 8}, type=int)):
            self.jobs.send("job", priority=kind.HIGH, attributes={key: key, b"raw": "1"})
            with self.jobs.receive() as message:
                self.assertEqual((message.priority, message.attributes), (8, {"shop": "shop", "raw": "1"}))

    def test_an_empty_list_removes_the_windows(self) -> None:
        self.service.queue("jobs", window=["01:00-02:00"])
        self.assertEqual(self.service.queue("jobs", window=[]).options()["window"], [])

    def test_a_mapping_is_no_batch(self) -> None:
        self.assertRaisesRegex(TypeError, "not a mapping", self.jobs.send_batch, {"a": 1})
        self.assertEqual(self.jobs.statistics().sent, 0)

    def test_a_tilde_is_the_home_directory_unless_the_literal_path_exists(self) -> None:
        home = self.directory / "home"
        home.mkdir()
        (self.directory / "~").mkdir()
        with self.open("~/old") as service:
            service.queue("kept")
        code = ("import peerq; peerq.open('~/new'); peerq.create_key('~/key'); "
                "peerq.open('~/old').open_queue('kept')")
        self.start(sys.executable, "-c", code, env={**os.environ, "HOME": str(home)}).finish()
        self.assertEqual(sorted(os.listdir(home)), ["key", "new"])


class Importing(Case):
    def test_a_script_that_sends_imports_no_slow_module(self) -> None:
        code = "import sys, peerq; peerq.open('data').queue('q').send('a', priority=1); print(*sys.modules)"
        loaded = set(self.start(sys.executable, "-S", "-c", code).finish().split())
        slow = {"asyncio", "dataclasses", "enum", "inspect", "json", "logging", "multiprocessing", "re",
                "shutil", "tempfile", "typing", "uuid", "peerq._worker", "peerq.celery"}
        self.assertEqual(loaded & slow, set())

    def test_calls_work_in_a_finalizer_at_the_exit_where_imports_fail(self) -> None:
        output = self.python("""
            import enum, peerq

            class Owner:
                jobs = peerq.open("data").queue("jobs")
                high = enum.IntEnum("Priority", {"HIGH": 8}).HIGH

                def __del__(self):
                    self.jobs.send_json("last", time_to_live=600, priority=self.high)
                    with next(self.jobs.consume(idle_timeout=0)) as message:
                        print(message.json())
                    print(self.jobs.statistics().deleted)

            Owner.jobs.send_json("first")
            owner = Owner()
        """).finish()
        self.assertEqual(output, "last\n1\n")

    def test_a_warning_starts_no_import_that_a_fork_could_interrupt(self) -> None:
        code = ("import sys, peerq; jobs = peerq.open('data').queue('q'); jobs.send('a'); "
                "before = set(sys.modules); next(jobs.consume()); print(set(sys.modules) - before)")
        warning, imported = self.start(sys.executable, "-S", "-c", code).finish().splitlines()
        self.assertIn("without settling a message", warning)
        self.assertEqual(imported, "set()")

    def test_a_child_inherits_no_unfinished_import(self) -> None:
        output = self.python("""
            import os, sys, threading, time, warnings, peerq
            warnings.simplefilter("ignore")
            is_importing = threading.Event()

            def delay(event, arguments):
                if event == "exec" and "_statistics.py" in repr(arguments):
                    is_importing.set()
                    time.sleep(0.2)

            sys.addaudithook(delay)
            threading.Thread(target=lambda: peerq.Statistics).start()
            is_importing.wait()
            if os.fork() == 0:
                peerq.Statistics
                os._exit(0)
            print(os.wait()[1])
        """).finish()
        self.assertEqual(output, "0\n")

    def test_the_annotations_of_fields_resolve(self) -> None:
        for name in peerq.__all__:
            if dataclasses.is_dataclass(kind := getattr(peerq, name)):
                self.assertCountEqual(typing.get_type_hints(kind), kind.__dataclass_fields__)
        self.assertEqual(typing.get_type_hints(peerq.Sent), {"id": str, "deduplicated": bool})
        self.assertEqual(typing.get_type_hints(peerq.Queue.statistics), {"return": peerq.Statistics})

    def test_asynchronous_forms_have_the_same_signatures(self) -> None:
        self.assertEqual(inspect.signature(peerq.Queue.send), inspect.signature(peerq.Queue.send_async))
        self.assertEqual(inspect.signature(peerq.Queue.receive), inspect.signature(peerq.Queue.receive_async))

    def test_results_are_plain_values(self) -> None:
        jobs = self.open().queue("jobs")
        results = jobs.send("job"), jobs.statistics()
        self.assertEqual(pickle.loads(pickle.dumps(results)), results)
        self.assertEqual(dataclasses.asdict(results[1])["ready"], 1)
        self.assertIn("Statistics", dir(peerq))


class Concurrency(Case):
    def test_calls_work_without_poll_which_eventlet_removes(self) -> None:
        self.python("import select, peerq; del select.poll; peerq.open('data').queue('q').send('a')").finish()
        self.assertEqual(bodies_in(self.open().queue("q")), ["a"])

    def test_a_spawned_process_takes_queues_and_services(self) -> None:
        self.write("program.py", textwrap.dedent("""
            import multiprocessing, os, peerq

            def send(service, jobs, body):
                with service.transaction() as transaction:
                    transaction.send(jobs, body)
                if body == "b":
                    service.close()

            if __name__ == "__main__":
                service = peerq.open("data")
                jobs = service.queue("jobs")
                os.mkdir("elsewhere")
                os.chdir("elsewhere")
                context = multiprocessing.get_context("spawn")
                child = context.Process(target=jobs.send, args=["a"])
                child.start()
                child.join()
                with context.Pool(1) as pool:
                    for body in "bcd":
                        pool.apply(send, (service, jobs, body))
        """))
        self.start(sys.executable, "program.py").finish()
        self.assertEqual(bodies_in(self.open().queue("jobs")), list("abcd"))


if __name__ == "__main__":
    unittest.main()
