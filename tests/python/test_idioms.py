"""Common Python idioms do what they mean, or are refused."""

import enum
import os
import sys
import textwrap
import unittest

from support import Case, bodies_in

import peerq


class Values(Case):
    def test_members_of_enums_stand_for_their_values(self) -> None:
        jobs = self.open().queue("jobs")
        key = enum.Enum("Key", {"SHOP": "shop"}, type=str).SHOP
        for kind in (enum.IntEnum("Priority", {"HIGH": 8}), enum.Enum("Priority", {"HIGH": 8}, type=int)):
            jobs.send("job", priority=kind.HIGH, attributes={key: key, b"raw": "1"})
            with jobs.receive() as message:
                self.assertEqual((message.priority, message.attributes), (8, {"shop": "shop", "raw": "1"}))

    def test_an_empty_list_removes_the_windows(self) -> None:
        service = self.open()
        service.queue("jobs", window=["01:00-02:00"])
        self.assertEqual(service.queue("jobs", window=[]).options()["window"], [])

    def test_a_mapping_is_no_batch(self) -> None:
        jobs = self.open().queue("jobs")
        self.assertRaisesRegex(TypeError, "not a mapping", jobs.send_batch, {"a": 1})
        self.assertEqual(jobs.statistics().sent, 0)

    def test_a_tilde_is_the_home_directory_unless_the_literal_path_exists(self) -> None:
        home = self.directory / "home"
        home.mkdir()
        (self.directory / "~").mkdir()
        with peerq.open(self.directory / "~/old") as service:
            service.queue("kept")
        code = ("import peerq; peerq.open('~/new'); peerq.create_key('~/key'); "
                "peerq.open('~/old').open_queue('kept')")
        self.start(sys.executable, "-c", code, env={**os.environ, "HOME": str(home)}).finish()
        self.assertEqual(sorted(os.listdir(home)), ["key", "new"])


class Concurrency(Case):
    def test_calls_work_without_poll_which_eventlet_removes(self) -> None:
        self.python("import select, peerq; del select.poll; peerq.open('data').queue('q').send('a')").finish()
        self.assertEqual(bodies_in(self.open().queue("q")), ["a"])

    def test_a_spawned_process_takes_queues_and_services(self) -> None:
        (self.directory / "program.py").write_text(textwrap.dedent("""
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
