"""The library's warnings in `logging`. A host warns when it has restored a file that was removed."""

import textwrap
import unittest

from support import Case

WARNING = "restored SOCKET"
HELPERS = """
import os, sys, threading, time, peerq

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
                assert logged.wait(100)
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
            assert logged.wait(100)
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
    def test_the_option_log_keeps_its_effect(self):
        output = self.output_of("""
            set_up_logging()
            for level in ("warning", "none"):
                with peerq.open(level, log=level) as service:
                    provoke(service)
        """)
        self.assertRegex(output, rf"\Apeerq: warning: \S+/warning: {WARNING}.*\n\Z")

    def test_a_program_that_has_not_set_up_logging_prints_nothing(self):
        self.assertEqual(self.output_of("import logging\nwith peerq.open('data') as data: provoke(data)"), "")

    def test_the_reader_cannot_be_joined_and_takes_no_signal(self):
        self.output_of("""
            import signal
            logged = set_up_logging()
            service = peerq.open("data")
            provoke(service)
            assert logged.wait(100)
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


if __name__ == "__main__":
    unittest.main()
