"""`peerq.temporary` leaves nothing behind."""

import os
import textwrap
import unittest

from support import Case


class Temporary(Case):
    def check(self, code, status=0):
        """Runs a program that must print nothing, and leave its temporary folder empty."""
        folder = self.directory / "tmp"
        folder.mkdir()
        first = f"import os, sys, time, peerq; os.environ['TMPDIR'] = {str(folder)!r}\n"
        self.assertEqual(self.python(first + textwrap.dedent(code)).finish(status), "")
        self.assertEqual(os.listdir(folder), [])

    def test_every_end_frees_files_memory_threads_and_descriptors(self):
        self.check("""
            import asyncio, gc, pathlib, unittest

            def resources():
                shared = pathlib.Path("/proc/self/maps").read_text().count("-s ")
                return shared, len(os.listdir("/proc/self/fd")), len(os.listdir("/proc/self/task"))

            def use(service):
                jobs = service.queue("jobs")
                jobs.send("job")
                assert os.listdir("tmp") == [os.path.basename(service.directory)]
                return jobs

            def block():
                with peerq.temporary() as service:
                    return service, use(service).receive(keep_alive=True)

            async def async_block():
                async with peerq.temporary() as service:
                    return use(service)

            def last_reference():
                use(peerq.temporary()).receive().ack()
                use(peerq.temporary()).receive_batch(1).ack()
                next(use(peerq.temporary()).consume()).ack()

            def cycle():
                service = peerq.temporary()
                service.jobs = use(service)
                del service
                gc.collect()

            def failed_open():
                unittest.TestCase().assertRaises(peerq.InvalidArgument, peerq.temporary, colour="red")

            before = resources()
            for end in (block, lambda: asyncio.run(async_block()), last_reference, cycle, failed_open):
                kept = end()
                assert os.listdir("tmp") == [], end
                deadline = time.monotonic() + 60
                while resources() != before:
                    assert time.monotonic() < deadline, (end, before, resources())
                    time.sleep(0.01)
        """)

    def test_the_exit_removes_it_after_the_handlers_of_the_program(self):
        self.check("""
            import atexit, logging
            logging.basicConfig()
            atexit.register(lambda: jobs.send("last"))
            jobs = peerq.temporary().queue("jobs")
            os.chdir("/")
            sys.exit(3)
        """, status=3)

    def test_a_forked_child_leaves_the_directory_of_its_parent(self):
        self.check("""
            service = peerq.temporary()
            for end in ("service.close()", "del service", "pass"):
                if os.fork() == 0:
                    service.queue("jobs").send(end)
                    exec(end)
                    sys.exit()
                assert os.wait()[1] == 0
            assert os.path.exists(service.directory + "/FORMAT")
            assert service.queue("jobs").statistics().ready == 3
        """)

    def test_a_child_that_outlives_it_does_not_create_it_again(self):
        self.check("""
            import multiprocessing, unittest
            context = multiprocessing.get_context("fork")
            service = peerq.temporary()
            jobs = service.queue("jobs")
            barrier = context.Barrier(3)

            def outlive(sends_before):
                if sends_before:
                    jobs.send("job")
                barrier.wait()
                barrier.wait()
                unittest.TestCase().assertRaises(peerq.Error, jobs.send, "late", timeout=0.5)

            for sends_before in (False, True):
                context.Process(target=outlive, args=[sends_before]).start()
            barrier.wait()
            service.close()
            barrier.wait()
        """)

    def test_no_other_client_takes_over_between_the_close_and_the_removal(self):
        self.check("""
            import shutil, unittest
            remove_tree = shutil.rmtree

            def remove_late(path, **options):
                unittest.TestCase().assertRaises(peerq.Error, jobs.send, "late", timeout=2)
                remove_tree(path, **options)

            shutil.rmtree = remove_late
            with peerq.temporary() as service:
                service.queue("wide", placement="spread", partitions=2).send("job")
                jobs = peerq.open(service.directory).queue("jobs")
        """)

    def test_a_child_of_multiprocessing_removes_its_own(self):
        self.check("""
            import multiprocessing
            kept = []
            multiprocessing.get_context("fork").Process(target=lambda: kept.append(peerq.temporary())).start()
        """)


if __name__ == "__main__":
    unittest.main()
