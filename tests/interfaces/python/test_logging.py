"""The library's warnings in `logging`. A host warns when it has restored a file that was removed."""

import signal
import textwrap
import unittest

from support import PATIENCE, Case

import peerq

WARNING = "restored SOCKET"
HELPERS = f"""
import os, sys, threading, time, peerq
PATIENCE = {PATIENCE}

def provoke(service):
    path = os.path.join(service.directory, "SOCKET")
    os.unlink(path)
    while not os.path.exists(path):
        time.sleep(0.01)

def set_up_logging():
    import logging
    logging.basicConfig(format="%(name)s %(levelname)s %(message)s")
    logged = threading.Event()
    handler = logging.Handler()
    handler.emit = lambda record: (time.sleep(0.01), logged.set())
    logging.getLogger().addHandler(handler)
    return logged
"""
# The slow filter stands for a thread that gets no processor before the job has killed the process.
DYING = """
import asyncio, logging
set_up_logging()
logging.getLogger("peerq").addFilter(lambda record: time.sleep(0.2) or True)

def die(message):
    os.kill(os.getpid(), 9)

async def die_async(message):
    die(message)

"""


class Shared:
    first = ""

    def output_of(self, code):
        return self.python(self.first + HELPERS + textwrap.dedent(code)).finish()

    def test_an_idle_program_gets_each_warning_once(self):
        output = self.output_of("""
            service = peerq.open("data")
            logged = set_up_logging()
            for _ in range(2):
                logged.clear()
                provoke(service)
                assert logged.wait(PATIENCE)
        """)
        self.assertRegex(output, rf"\A(peerq WARNING /\S+/data: {WARNING}.*\n){{2}}\Z")

    def test_parent_and_child_each_get_their_own_warnings(self):
        output = self.output_of("""
            logged = set_up_logging()
            service = peerq.open("parent")
            if child := os.fork():
                assert os.waitpid(child, 0)[1] == 0
            else:
                service.queue("jobs").send("job")
                service = peerq.open("child")
            provoke(service)
            assert logged.wait(PATIENCE)
        """)
        self.assertRegex(output, rf"\A.*/child: {WARNING}.*\n.*/parent: {WARNING}.*\n\Z")

    def test_a_close_delivers_the_last_warning_as_plain_text(self):
        output = self.output_of(r"""
            set_up_logging()
            with peerq.open("100%s\n\x1b\x9b") as service:
                provoke(service)
            os._exit(0)
        """)
        self.assertIn(WARNING, output)
        self.assertTrue(output.removesuffix("\n").isprintable(), repr(output))


class Threads(Shared, Case):
    def test_a_job_that_kills_its_process_is_named_before_its_fourth_attempt(self):
        ways = {"loop": "for message in jobs.consume(): die(message)",
                "worker": "jobs.work(die, concurrency=2)",
                "tasks": "asyncio.run(jobs.work_async(die_async))"}
        for way, line in ways.items():
            with self.subTest(way):
                with peerq.open(self.directory / way) as service:
                    job = service.queue("jobs").send("job").id
                opening = f"jobs = peerq.open('{way}').queue('jobs', visibility_timeout=1)\n"
                program = HELPERS + DYING + opening + line
                for _ in range(3):
                    self.assertEqual(self.python(program).finish(-signal.SIGKILL), "")
                self.assertRegex(self.python(program).finish(-signal.SIGKILL),
                                 rf"\Apeerq WARNING .* jobs: starting attempt 4 of message {job};.*\n\Z")

    def test_a_job_is_not_named_if_its_loop_stops_before_it_starts(self):
        output = self.output_of("""
            import concurrent.futures, logging.handlers
            from peerq._log import forward_unread_lines
            handler = logging.handlers.BufferingHandler(100)
            logging.getLogger().addHandler(handler)
            jobs = peerq.open("data").queue("jobs", retry_base=0.01, retry_cap=0.01)
            jobs.send("running")
            other_loop = jobs.consume()
            running = next(other_loop)
            job = jobs.send("job").id
            for _ in range(3):
                jobs.receive(wait=PATIENCE)._settle("fail", cause="crashed", quiet=True).wait()

            def wait_until_ready():
                while jobs.get(job).status != "ready":
                    time.sleep(0.01)
                forward_unread_lines()

            wait_until_ready()
            handler.flush()
            consumer = jobs.consume()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                receive = pool.submit(next, consumer, None)
                while jobs.get(job).attempt == 3:  # The job is received, but may not start beside the other.
                    time.sleep(0.01)
                consumer.stop()
            assert receive.result() is None
            running.ack()
            wait_until_ready()
            print(len(handler.buffer))
            with next(jobs.consume()) as message:
                print(len(handler.buffer), message.receive_count)
        """)
        self.assertEqual(output, "0\n1 4\n")

    def test_a_retried_job_does_not_wait_for_a_busy_handler(self):
        self.output_of("""
            import logging
            from peerq import _log
            _log._PATIENCE_SECONDS = 3_600
            busy, finished = threading.Event(), threading.Event()
            handler = logging.Handler()
            handler.emit = lambda record: (busy.set(), finished.wait(PATIENCE) or os._exit(1))
            logging.getLogger().addHandler(handler)
            with peerq.open("data") as service:
                provoke(service)
                assert busy.wait(PATIENCE)
                jobs = service.queue("jobs")
                jobs.send("job")
                for message in jobs.consume():
                    if message.receive_count == 12:
                        break
                    message.nack(delay=0)
                finished.set()
        """)

    def test_a_logger_needs_no_earlier_import_of_logging(self):
        """That is what a worker finds if Python's imports are lazy."""
        self.output_of("""
            from peerq._warnings import get_logger
            sys.modules.pop("logging", None)
            assert get_logger("peerq.worker").name == "peerq.worker"
        """)

    def test_a_settled_message_is_not_reported_although_its_mark_lives_on(self):
        """Without the GIL, that happens if another thread settles it."""
        output = self.output_of("""
            jobs = peerq.open("data").queue("jobs")
            jobs.send("job")
            message = next(jobs.consume())
            marks = list(message._unattended)
            message.ack()
            del message
        """)
        self.assertEqual(output, "")

    def test_the_option_log_keeps_its_effect(self):
        output = self.output_of("""
            set_up_logging()
            for level in ("warning", "none"):
                with peerq.open(level, log=level) as service:
                    provoke(service)
        """)
        self.assertRegex(output, rf"\Apeerq: warning: \S+/warning: {WARNING}.*\n\Z")

    def test_a_program_that_has_not_set_up_logging_prints_each_warning_once(self):
        for first in ("", "import logging\n"):
            output = self.output_of(first + "with peerq.open('data') as data: provoke(data)")
            self.assertRegex(output, rf"\Apeerq: warning: \S+/data: {WARNING}.*\n\Z")

    def test_the_default_log_keeps_the_end_of_a_long_traceback(self):
        output = self.output_of("""
            def fail(job):
                raise ValueError("x" * 9000 + " the end")
            with peerq.open("data") as service:
                jobs = service.queue("jobs", max_receives=1)
                jobs.send("job")
                jobs.work(fail, idle_timeout=0.2)
        """)
        self.assertRegex(output, r"\.\.\.x{2000,2100} the end\n")

    def test_a_null_handler_silences_the_library_and_the_worker(self):
        output = self.output_of("""
            import logging
            logging.getLogger("peerq").addHandler(logging.NullHandler())
            with peerq.open("data") as service:
                provoke(service)
                jobs = service.queue("jobs", max_receives=1)
                jobs.send("job")
                jobs.work(lambda job: 1 / 0, idle_timeout=0.2)
        """)
        self.assertEqual(output, "")

    def test_the_reader_cannot_be_joined_and_takes_no_signal(self):
        self.output_of("""
            import signal
            logged = set_up_logging()
            service = peerq.open("data")
            provoke(service)
            assert logged.wait(PATIENCE)
            for thread in threading.enumerate()[1:]:
                thread.join()
            while len(sys._current_frames()) > 2:
                time.sleep(0.01)
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
            os.kill(os.getpid(), signal.SIGTERM)
            signal.sigwait([signal.SIGTERM])
        """)

    def test_a_warning_of_the_package_is_printed_if_logging_cannot_be_imported(self):
        output = self.output_of("""
            sys.modules["logging"] = None
            jobs = peerq.open("data").queue("jobs")
            jobs.send("job")
            next(jobs.consume())
        """)
        self.assertIn("without settling a message", output)


class Gevent(Shared, Case):
    first = "import gevent.monkey; gevent.monkey.patch_all()"

    def test_an_open_service_does_not_keep_the_event_loop_running(self):
        self.assertEqual(self.output_of("service = peerq.open('data'); print(gevent.wait())"), "True\n")

    def test_a_service_outlives_the_event_loop_that_opened_it(self):
        output = self.output_of("""
            set_up_logging()
            pool = gevent.get_hub().threadpool
            service, hub = pool.apply(lambda: (peerq.open("data"), gevent.get_hub()))
            loop = hub.loop
            pool.kill()
            while loop.ptr:
                time.sleep(0.01)
            provoke(service)
            service.close()
        """)
        self.assertRegex(output, rf"\Apeerq WARNING .*{WARNING}.*\n\Z")

    def closed_by(self, closing):
        """Another thread would crash the event loop, but only now and then, so its watchers check."""
        return self.output_of(f"""
            import gc, logging
            from peerq._log import _live_readers

            def note(what):
                print(what, threading.get_native_id() == os.getpid())

            class Watcher:
                def __init__(self, real):
                    self.real = real

                def __getattr__(self, name):
                    return getattr(self.real, name)

                def close(self):
                    note("closed in the loop's thread:")
                    self.real.close()
                    closed.set()

            set_up_logging()
            logging.getLogger("peerq").addFilter(lambda _: note("logged in the loop's thread:"))
            closed = threading.Event()
            gc.disable()
            service = peerq.temporary()
            reader, = _live_readers()
            reader._gevent_watcher = Watcher(reader._gevent_watcher)
            reader._gevent_watcher.stop()  # Otherwise the loop may be the first to see the end.
            {closing}
            assert closed.wait(PATIENCE)
        """)

    def test_a_close_logs_and_leaves_the_event_loop_in_its_thread(self):
        self.assertEqual(self.closed_by("provoke(service); service.close()"),
                         "closed in the loop's thread: True\nlogged in the loop's thread: True\n")

    def test_a_close_in_a_native_thread_leaves_the_watcher_to_the_event_loop(self):
        for closing in ("pool.apply(service.close)",
                        "service.cycle = service; del service; pool.apply(gc.collect)"):
            with self.subTest(closing):
                self.assertEqual(self.closed_by(f"pool = gevent.get_hub().threadpool; {closing}"),
                                 "closed in the loop's thread: True\n")


if __name__ == "__main__":
    unittest.main()
