"""Handlers that fail, hang or reconfigure their process, in each kind of worker."""

import itertools
import re
import unittest

from support import IS_LONG, PATIENCE, ServiceCase, wait_until

TASKS = """
import asyncio, ctypes, fcntl, gc, os, re, time, peerq

full = peerq.open("data").queue("full", max_messages=0)

def fail(message):
    gc.disable()
    lock = open("lock", "w")
    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    if message.text == "block":
        with message:
            raise ValueError
    if message.text == "cycle":
        try:
            raise KeyError
        except KeyError as cause:
            error = ValueError()
            raise error from cause
    if message.text == "batch":
        full.send_batch(["job"])
    if message.text == "caught":
        message.ack()
        for call in (lambda: message.extend(1), lambda: full.send("job"), lambda: full.send_batch(["job"])):
            try:
                call()
            except peerq.Error:
                pass
    raise ValueError

async def fail_async(message):
    fail(message)

def fail_with_megabyte(message):
    data = b"x" * 1_000_000
    with open("/proc/self/status") as status:
        print("KiB", re.search(r"RssAnon:\\s*(\\d+)", status.read())[1])
    raise ValueError

def wait_for_file(message):
    os.write(1, b"began\\n")
    while not os.path.exists("finish"):
        time.sleep(0.02)

def hang(message):
    wait_for_file(message)

async def wait_for_event():
    await asyncio.Event().wait()

async def hang_async(message):
    await wait_for_event()

def hold_gil(message):
    ctypes.PyDLL(None).sleep(600)
"""

PROGRAMS = {"work": "jobs.work(handler, **options)",
            "work_async": "asyncio.run(jobs.work_async(handler, **options))",
            "consume": "for each in jobs.consume():\n"
                       "    with contextlib.suppress(Exception), each: handler(each)"}
WORKERS = ("work", "work_async", "command")


class FaultCase(ServiceCase):
    numbers = itertools.count()

    def work(self, form, handler, bodies, first="", then="", **options):
        """Starts a worker on a new queue. `first` begins the handler's module; `then` follows the worker."""
        self.jobs = self.service.queue(f"jobs{next(self.numbers)}", max_receives=1, visibility_timeout="1h")
        self.jobs.send_many(bodies)
        module = f"tasks_{self.jobs.name}"
        self.write(f"{module}.py", first + TASKS)
        if form == "command":
            flags = [f"--{name}={value}" for name, value in options.items()]
            return self.module("peerq", "work", "data", self.jobs.name, f"{module}:{handler}", *flags)
        return self.python(f"from {module} import {handler} as handler\nimport asyncio, contextlib, peerq\n"
                           f"jobs = peerq.open('data').queue({self.jobs.name!r})\noptions = {options}\n"
                           f"{PROGRAMS[form]}\n{then}")

    def wait_for_failures(self, count):
        wait_until(lambda: self.jobs.statistics().parked >= count, f"{count} failed jobs")


class Failures(FaultCase):
    def test_a_failed_job_lets_go_of_its_variables_without_the_garbage_collector(self):
        cases = [(form, handler) for form in WORKERS for handler in ("fail", "fail_async")]
        for form, handler in [*cases, ("consume", "fail")]:
            with self.subTest(form=form, handler=handler):
                # A loop's exceptions belong to the program, and so do their cycles.
                bodies = ["plain", "block", "batch", "caught", "plain" if form == "consume" else "cycle"]
                worker = self.work(form, handler, [*bodies, "last"])
                wait_until(lambda: any(job.text == "last" for job in self.jobs.list("parked")), "the end")
                worker.kill()
                (self.directory / "lock").unlink()
                self.assertEqual([job.last_error.split(":")[0] for job in self.jobs.list()],
                                 ["ValueError", "ValueError", "BatchError", "ValueError", "ValueError"])

    def test_memory_is_level_after_many_failed_jobs(self):
        count = 10_000 if IS_LONG else 100
        for form in (*WORKERS, "consume"):
            with self.subTest(form):
                worker = self.work(form, "fail_with_megabyte", ["job"] * count)
                for done in range(100, count + 1, 100):
                    self.wait_for_failures(done)
                worker.kill()
                sizes = [int(size) for size in re.findall(r"KiB (\d+)", worker.output())]
                print(f"{form}: {sizes[0]} KiB at first, {sizes[count // 2]} halfway, at most {max(sizes)}")
                self.assertLess(max(sizes) - sizes[0], 8 * 1_024)

    def test_a_logging_configuration_hides_no_failure(self):
        configure = ("import logging.config, peerq\n"
                     "def configure(): logging.config.dictConfig({'version': 1})\n"
                     "def reconfigure(message): configure(); raise ValueError\nconfigure()")
        for form in WORKERS:
            with self.subTest(form):
                worker = self.work(form, "reconfigure", ["a", "b"], first=configure)
                self.wait_for_failures(2)
                self.assertEqual(worker.terminate().count("failed on attempt"), 2)

    def test_a_logger_that_is_disabled_by_name_stays_silent(self):
        disable = "import logging; logging.getLogger('peerq.worker').disabled = True"
        worker = self.work("work", "fail", ["a"], first=disable, idle_timeout=0)
        self.assertNotIn("failed on attempt", worker.finish())


class Hangs(FaultCase):
    def test_an_overdue_job_shows_where_it_hangs(self):
        places = {"hang": "in wait_for_file", "hang_async": "in wait_for_event", "hold_gil": "in hold_gil"}
        cases = [(form, handler) for form in WORKERS for handler in ("hang", "hang_async")]
        workers = {case: self.work(*case, ["a"], timeout=2) for case in [*cases, ("command", "hold_gil")]}
        for (form, handler), worker in workers.items():
            with self.subTest(form=form, handler=handler):
                worker.wait_for(places[handler])
                if handler != "hold_gil":
                    self.assertIn("has reached its timeout, and is at", worker.output())

    def test_a_stuck_handler_does_not_keep_the_process_after_the_grace_period(self):
        for form in WORKERS:
            with self.subTest(form):
                worker = self.work(form, "hang", ["a"], grace=0)
                worker.wait_for("began")
                self.assertIn("in wait_for_file", worker.terminate())

    def test_a_handler_that_outlasts_its_event_loop_keeps_its_lease_and_is_settled(self):
        worker = self.work("work_async", "hang", ["a"], then="print('returned'); input()", grace=0)
        worker.wait_for("began")
        worker.signal()
        worker.wait_for("returned")
        self.assertEqual(self.jobs.statistics().in_flight, 1)
        self.write("finish")
        wait_until(lambda: self.jobs.statistics().deleted, "the ack")

    def test_the_command_can_wait_for_its_server(self):
        def work(*options):
            return self.module("peerq", "work", f"{self.address},{self.address}.absent", "jobs",
                               "builtins:id", f"--option=connect_timeout={PATIENCE}s", *options)

        hasty, stopped, patient = work(), work("--wait-for-server"), work("--wait-for-server")
        stranger = work("--wait-for-server", "--option=user=ann", "--option=password=a wrong one")
        self.assertIn("--wait-for-server", hasty.finish(1))
        for worker in (stopped, patient):
            worker.wait_for("waiting for a server")
        stopped.terminate()
        self.service.close()
        self.serve()
        jobs = self.open().queue("jobs")
        jobs.send("a")
        jobs.wait_until_empty(timeout=PATIENCE)
        self.assertIn("password", stranger.finish(1))

    def test_the_pauses_between_attempts_to_connect_grow_up_to_a_limit(self):
        address = f"shm://{self.directory}/absent"
        output = self.python("""
            import peerq.__main__, sys, time
            pauses = []

            def sleep(seconds):
                pauses.append(seconds)
                print("pause", seconds)
                if len(pauses) == 6:
                    sys.exit()

            time.sleep = sleep
            peerq.__main__.main()
        """, "work", f"{address}1,{address}2", "jobs", "builtins:id", "--wait-for-server").finish()
        pauses = [float(each) for each in re.findall(r"^pause (.*)", output, re.M)]
        for pause, limit in zip(pauses, [1, 2, 4, 8, 10, 10], strict=True):
            self.assertTrue(limit / 2 <= pause <= limit, pauses)


class Gevent(FaultCase):
    patch = "import gevent.monkey; gevent.monkey.patch_all()"

    def test_jobs_run_side_by_side_and_finish_after_a_signal(self):
        cases = [(form, self.patch) for form in WORKERS]
        for form, patch in [*cases, ("command", self.patch.replace("()", "(select=False)"))]:
            with self.subTest(form=form, patch=patch):
                (self.directory / "finish").unlink(missing_ok=True)
                worker = self.work(form, "hang", ["a" * 250_000, "b"], first=patch, concurrency=3)
                worker.wait_for("began", times=2)
                worker.signal()
                self.write("finish")
                self.assertNotIn("Traceback", worker.finish())
                wait_until(lambda: self.jobs.statistics().deleted == 2, "the acks")

    def test_a_returned_greenlet_decides_the_job(self):
        output = self.python(f"""
            {self.patch}
            import peerq
            jobs = peerq.temporary().queue("jobs", max_receives=1)
            jobs.send_batch(["1", "one"])
            jobs.work(lambda message: gevent.spawn_later(0.05, int, message.text), idle_timeout=0)
            print("left:", [(job.text, job.status) for job in jobs.list()])
        """).finish()
        self.assertIn("left: [('one', 'parked')]", output)

    def test_greenlets_in_a_list_or_a_killed_one_decide_the_job(self):
        for patch in (self.patch, "import gevent"):
            output = self.python(f"""
                {patch}
                import peerq

                def handle(message):
                    greenlets = [gevent.spawn_later(0.05, int, text) for text in message.text.split()]
                    if message.text == "0":
                        greenlets[0].kill()
                        return greenlets[0]
                    return greenlets

                jobs = peerq.temporary().queue("jobs", max_receives=1)
                jobs.send_batch(["0", "1 2", "1 two"])
                jobs.work(handle, idle_timeout=0)
                print("left:", sorted((job.text, job.status) for job in jobs.list()))
            """).finish()
            self.assertIn("left: [('0', 'parked'), ('1 two', 'parked')]", output)

    def test_an_overdue_job_shows_where_it_hangs(self):
        cases = [("work", "hang"), ("command", "hang"), ("command", "hang_async")]
        for case, worker in [(case, self.work(*case, ["a"], first=self.patch, timeout=2)) for case in cases]:
            with self.subTest(case):
                worker.wait_for("in wait_for_")


if __name__ == "__main__":
    unittest.main()
