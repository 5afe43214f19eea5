"""The Python package across fork, signals and the exit of the process."""

import signal
import time
import unittest

from support import IS_LONG, Case, bodies_in, free_addresses, wait_until
from rig import state_of


class Fork(Case):
    def test_children_use_the_queues_of_their_parent(self):
        self.python("""
            import ctypes, multiprocessing, os, peerq
            service = peerq.open("data")
            jobs = service.queue("jobs")
            os.chdir("/")

            def send(name):
                with service.transaction() as transaction:
                    transaction.send(jobs, name)

            with multiprocessing.get_context("fork").Pool(3) as pool:
                pool.map(send, "abcdef")
            for fork in (os.fork, ctypes.PyDLL(None).fork):  # The second runs none of Python's hooks.
                if (child := fork()) == 0:
                    jobs.send("child")
                    service.close()
                    os._exit(0)
                assert os.waitpid(child, 0)[1] == 0
            jobs.send("parent")
        """).finish()
        self.assertEqual(sorted(bodies_in(self.open().queue("jobs"))),
                         sorted([*"abcdef", "child", "child", "parent"]))

    def test_a_child_cannot_settle_a_message_of_its_parent_and_its_exit_changes_nothing(self):
        output = self.python("""
            import os, sys, peerq
            with peerq.open("data") as service:
                jobs = service.queue("jobs", visibility_timeout="1h")
                jobs.send("job")
                with next(jobs.consume()) as message:
                    if os.fork() == 0:
                        try:
                            message.ack()
                        except peerq.Forked:
                            print("forked", message.text)
                        sys.exit()
                    assert os.wait()[1] == 0
                    print("in flight", jobs.statistics().in_flight)
                print("deleted", jobs.statistics().deleted)
            if os.fork() == 0:
                try:
                    jobs.send("late")
                except peerq.Closed:
                    print("closed")
                sys.exit()
            os.wait()
        """).finish()
        self.assertEqual(output, "forked job\nin flight 1\ndeleted 1\nclosed\n")

    def test_a_child_of_multiprocessing_closes_after_its_threads(self):
        self.python("""
            import multiprocessing, threading, peerq

            def send_and_exit():
                global jobs
                jobs = peerq.open("data").queue("jobs", durability="interval", sync_interval="10s")
                jobs.send("written by the close")

            def leave_a_thread():
                late = peerq.open("data").queue("late")
                threading.Thread(target=lambda: (threading.main_thread().join(), late.send("late"))).start()

            for target in (send_and_exit, leave_a_thread):
                child = multiprocessing.get_context("fork").Process(target=target)
                child.start()
                child.join()
        """).finish()
        service = self.open()
        self.assertEqual(bodies_in(service.open_queue("jobs")), ["written by the close"])
        self.assertEqual(bodies_in(service.open_queue("late")), ["late"])

    def test_a_child_continues_after_its_parent_is_killed(self):
        parent = self.python("""
            import os, signal, sys, peerq
            jobs = peerq.open("data").queue("jobs", type="fifo")
            jobs.send("parent", group_id="g")
            if os.fork() == 0:
                jobs.send("before", group_id="g")
                os.kill(os.getppid(), signal.SIGKILL)
                jobs.send("after", group_id="g")
                print("done")
            else:
                os.wait()
        """)
        parent.finish(-signal.SIGKILL)
        wait_until(parent.output, "the child")
        self.assertEqual(bodies_in(self.open().open_queue("jobs")), ["parent", "before", "after"])


class Signals(Case):
    def interrupt(self, program):
        """Sends Ctrl-C once the program's main thread sleeps after it printed "waiting"."""
        program.wait_for("waiting")
        wait_until(lambda: state_of(f"{program.pid}/task/{program.pid}") == "S", "the program to sleep")
        sent_at = time.monotonic()
        program.signal(signal.SIGINT)
        return sent_at

    def test_ctrl_c_ends_a_receive_which_then_takes_no_message(self):
        program = self.python("""
            import time, peerq
            jobs = peerq.open("data").queue("jobs", visibility_timeout="1h")
            try:
                print("waiting")
                jobs.receive(wait="10m")
            except KeyboardInterrupt:  # The traceback keeps the call's objects alive.
                print(time.monotonic())
                jobs.send("job")
                print(jobs.receive(wait="1h").receive_count)
        """)
        sent_at = self.interrupt(program)
        _, ended_at, receive_count = program.finish().split()
        self.assertEqual(receive_count, "1")
        print(f"\nCtrl-C ended a receive in {(float(ended_at) - sent_at) * 1_000:.1f} ms")

    def test_ctrl_c_ends_every_kind_of_wait(self):
        addresses = free_addresses(3)
        for wait in ("list(jobs.consume())",
                     "asyncio.run(anext_of(jobs.consume()))",
                     "full.send('second', timeout='10m')",
                     f"peerq.open_peer('peer', address='{addresses[0]}', peers={addresses}, key_file='key',"
                     " forming_timeout='10m')"):
            with self.subTest(wait):
                program = self.python(f"""
                    import asyncio, os, peerq
                    service = peerq.open("data")
                    jobs = service.queue("jobs")
                    full = service.queue("full", max_messages=1, overflow="block")
                    if not os.path.exists("key"):
                        peerq.create_key("key")
                        full.send("first")

                    async def anext_of(consumer):
                        await anext(consumer)

                    print("waiting")
                    {wait}
                """)
                self.interrupt(program)
                self.assertTrue(program.finish(-signal.SIGINT).endswith("KeyboardInterrupt\n"))

    def test_a_signal_that_does_not_wake_the_main_thread_ends_its_wait(self):
        """The same happens if the signal comes after Python's last check, and before the system call."""
        addresses = free_addresses(3)
        for wait in ("jobs.receive(wait='10m')",
                     "jobs.work(print)",
                     "asyncio.run(jobs.work_async(print))",
                     "runpy.run_module('peerq', run_name='__main__')",
                     f"peerq.open_peer('peer', address='{addresses[0]}', peers={addresses}, key_file='key',"
                     " forming_timeout='10m')"):
            with self.subTest(wait):
                output = self.python(f"""
                    import asyncio, os, runpy, signal, sys, threading, peerq
                    jobs = peerq.open("data").queue("jobs")
                    if not os.path.exists("key"):
                        peerq.create_key("key")
                    sys.argv = ["peerq", "work", "data", "jobs", "builtins:print"]
                    threading.Timer(1, signal.raise_signal, [signal.SIGINT]).start()
                    try:
                        {wait}
                    except KeyboardInterrupt:
                        pass
                    except SystemExit as stop:
                        assert stop.code in (None, 0, 128 + signal.SIGINT), stop
                    print("ended")
                """).finish()
                self.assertTrue(output.endswith("ended\n"), output)

    def test_ctrl_c_ends_a_close_that_waits_for_a_stopped_host(self):
        host = self.python("import peerq; service = peerq.open('data'); print('open'); input()")
        host.wait_for("open")
        self.python("""
            import os, signal, sys, threading, time, peerq
            host = int(sys.argv[1])
            signal.signal(signal.SIGALRM, signal.default_int_handler)

            def is_interrupted_while_closing():
                service = peerq.open("data")
                service.queue("jobs").send("job")
                os.kill(host, signal.SIGSTOP)
                try:
                    signal.setitimer(signal.ITIMER_REAL, 0.1)
                    service.close()
                    time.sleep(60)
                except KeyboardInterrupt:
                    return threading.active_count() > 1
                finally:
                    os.kill(host, signal.SIGCONT)

            # The close gives up by itself, on an overloaded machine possibly before the signal arrives.
            assert any(is_interrupted_while_closing() for _ in range(10))
        """, str(host.pid)).finish()

    def test_no_interrupt_of_a_busy_loop_is_lost(self):
        output = self.python("""
            import signal, peerq
            jobs = peerq.open("data").queue("jobs")

            def make_and_free_handles():
                while True:
                    try:
                        jobs.send("job", priority=10)
                    except peerq.InvalidArgument:
                        pass

            signal.signal(signal.SIGALRM, signal.default_int_handler)
            for turn in range(300):
                try:
                    signal.setitimer(signal.ITIMER_REAL, 0.0001 + turn / 1e6)
                    make_and_free_handles()
                except KeyboardInterrupt:
                    pass
        """).finish()
        self.assertEqual(output, "")

    def test_a_signal_handler_stops_a_consumer(self):
        program = self.python("""
            import signal, peerq
            consumer = peerq.open("data").queue("jobs").consume()
            signal.signal(signal.SIGINT, lambda *_: consumer.stop())
            print("waiting")
            print(list(consumer))
        """)
        self.interrupt(program)
        self.assertEqual(program.finish(), "waiting\n[]\n")


class Exit(Case):
    program = """
        import atexit, os, sys, threading, peerq
        number, ending = sys.argv[1:]
        service = peerq.open("data")
        # In a shared queue, one message would see many exits in a row, and be reported as their cause.
        jobs, held = service.queue("jobs"), service.queue(f"held-{number}", visibility_timeout=0.1)
        held.send("held")
        message = next(held.consume())
        transaction = service.transaction()
        transaction.send(jobs, "never committed")
        cycle = [service, message, transaction]
        cycle.append(cycle)

        def keep_sending():
            while True:
                held.send("more", time_to_live=1)

        idle = service.queue("idle")
        for work in (lambda: list(idle.consume()), keep_sending):
            threading.Thread(target=work, daemon=True).start()
        if ending.startswith("os._exit"):
            jobs.send(number)
        else:
            atexit.register(lambda: service.open_queue("jobs").send(number))
        exec(ending)
    """
    endings = [("pass", 0, ""), ("sys.exit(3)", 3, ""), ("os._exit(4)", 4, ""),
               ("sys.exit('failed')", 1, "failed\n")]

    def test_exits_with_open_handles_neither_hang_nor_crash_nor_lose_a_send(self):
        rounds = 250 if IS_LONG else 2
        for turn in range(rounds):  # The programs of a round run at once, so some host the others.
            programs = [self.python(self.program, str(4 * turn + index), ending)
                        for index, (ending, _, _) in enumerate(self.endings)]
            for program, (_, status, output) in zip(programs, self.endings):
                self.assertEqual(program.finish(status), output)
        self.assertEqual(sorted(map(int, bodies_in(self.open().queue("jobs")))), list(range(4 * rounds)))


if __name__ == "__main__":
    unittest.main()
