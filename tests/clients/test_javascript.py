"""The AWS SDK for JavaScript (JSON protocol) and sqs-consumer; see javascript/sqs.test.js."""

import os
import pathlib
import shutil

import harness

PROJECT = pathlib.Path(__file__).resolve().parent / "javascript"
# npm needs the user's registry and proxy settings, which harness.main() removes.
NPM_ENVIRONMENT = dict(os.environ)


def install():
    """Copies the project into the build tree, and installs the locked packages there unless they are."""
    copy = pathlib.Path(os.environ["PEERQ_TEST_BUILD_DIR"]) / "javascript"
    shutil.copytree(PROJECT, copy, dirs_exist_ok=True)
    lock, installed = (PROJECT / "package-lock.json").read_bytes(), copy / "node_modules/.installed-lock"
    if not installed.exists() or installed.read_bytes() != lock:
        harness.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"],
                    cwd=copy, env=NPM_ENVIRONMENT, timeout=300)
        installed.write_bytes(lock)
    return copy


class JavaScript(harness.ServerTest):
    tls = True

    def test_sdk_and_consumer(self):
        environment = self.server.environment() | {"NODE_EXTRA_CA_CERTS": str(self.server.ca_file)}
        done = harness.run(["node", "sqs.test.js"], cwd=install(), env=environment, timeout=280)
        print(done.stdout)
        self.assertRegex(done.stdout, r"\bpass [1-9]")


if __name__ == "__main__":
    harness.main()
