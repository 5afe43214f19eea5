"""Which of the processes on a directory is its host."""

import os
import unittest

from support import TOOL, Case, bodies_in


class Hosts(Case):
    def test_a_script_hands_over_to_the_application(self):
        script = self.python("""
            import sys, peerq
            jobs = peerq.open("data", yield_host=True).queue("jobs")
            jobs.send("as the host")
            print("sent")
            sys.stdin.read()
            jobs.send("as a client")
            """)
        script.wait_for("sent")
        jobs = self.open().open_queue("jobs")
        self.wait_for_host(os.getpid())
        script.finish()
        self.assertEqual(bodies_in(jobs), ["as the host", "as a client"])

    def test_the_tool_hands_over_to_the_application(self):
        self.tool("--dir", "data", "queue", "create", "jobs")
        receiver = self.start(TOOL, "--dir", "data", "receive", "jobs", "--wait", "1h")
        self.wait_for_host(receiver.pid)
        jobs = self.open().open_queue("jobs")
        self.wait_for_host(os.getpid())
        jobs.send("handed over")
        self.assertIn("handed over", receiver.finish())

    def test_a_worker_that_gives_up_root_uses_the_queue_of_its_master(self):
        if os.geteuid() != 0:
            return  # only root can change users
        self.directory.chmod(0o711)
        data = self.directory / "data"
        data.mkdir(0o700)
        os.chown(data, 12345, 12345)
        self.python("""
            import os, sys, peerq
            jobs = peerq.open("data").queue("jobs")
            if os.fork() == 0:
                os.setuid(12345)
                jobs.send("from the worker")
                sys.exit()
            assert os.wait()[1] == 0
            jobs.send("from the master")
            """).finish()
        self.assertEqual({path.stat().st_uid for path in data.rglob("*")}, {12345})
        self.assertEqual(bodies_in(self.open().open_queue("jobs")), ["from the worker", "from the master"])


class ChangedPaths(Case):
    def test_a_forked_child_and_the_next_host_do_not_need_a_removed_link(self):
        output = self.python("""
            import os, sys, peerq
            host = peerq.open("data")
            os.symlink("data", "link")
            jobs = peerq.open("link").queue("jobs")
            os.unlink("link")
            host.close()
            jobs.send("from the next host")
            if os.fork() == 0:
                jobs.send("from its child")
                sys.exit()
            assert os.wait()[1] == 0
            print(jobs.statistics().ready, os.path.lexists("link"))
            """).finish()
        self.assertEqual(output, "2 False\n")


if __name__ == "__main__":
    unittest.main()
