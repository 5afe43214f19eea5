"""The guide's Python producer feeds its C++ consumer. The build extracts both and compiles the consumer."""

import os
import pathlib
import sys
import unittest

import harness


class Readme(unittest.TestCase):
    def test_python_feeds_cpp(self):
        programs = pathlib.Path(os.environ["PEERQ_TEST_BUILD_DIR"]) / "readme"
        consumer = self.enterContext(harness.Rig(harness.TOOL)).spawn([programs / "consumer"])
        endpoint = consumer.wait_for_match(r"(.*)\n")[1]
        self.assertRegex(endpoint, r"^http://127\.0\.0\.1:\d+$")

        harness.run([sys.executable, programs / "producer.py", endpoint])
        consumer.wait_for("received: hello from Python\n")


if __name__ == "__main__":
    harness.main()
