"""The guide's Python producer feeds its C++ consumer. The build extracts both and compiles the consumer."""

import os
import pathlib
import sys
import tempfile
import unittest

import harness


class Readme(unittest.TestCase):
    def test_python_feeds_cpp(self):
        programs = pathlib.Path(os.environ["PEERQ_TEST_BUILD_DIR"]) / "readme"
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="peerq.")))
        consumer = harness.Process([programs / "consumer"], directory / "consumer.log", cwd=directory)
        self.addCleanup(consumer.kill)
        consumer.wait_for_output("\n")
        endpoint = consumer.output().strip()
        self.assertRegex(endpoint, r"^http://127\.0\.0\.1:\d+$")

        harness.run([sys.executable, programs / "producer.py", endpoint])
        consumer.wait_for_output("received: hello from Python\n")


if __name__ == "__main__":
    harness.main()
