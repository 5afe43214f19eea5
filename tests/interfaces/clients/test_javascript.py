"""The AWS SDK for JavaScript (JSON protocol) and sqs-consumer; see javascript/sqs.test.js.

To update the packages, change their versions in javascript/package.json, and run
`npm install --package-lock-only --omit-lockfile-registry-resolved` in that folder.
"""

import json
import os
import pathlib
import shutil

import harness

PROJECT = pathlib.Path(__file__).resolve().parent / "javascript"
# npm needs the user's registry and proxy settings, which harness.main() removes.
NPM_ENVIRONMENT = dict(os.environ)
NPM_OPTIONS = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]


def install():
    """Copies the project into the build tree, and installs the locked packages there unless they are."""
    copy = pathlib.Path(os.environ["PEERQ_TEST_BUILD_DIR"]) / "javascript"
    shutil.copytree(PROJECT, copy, dirs_exist_ok=True)
    lock, installed = (PROJECT / "package-lock.json").read_bytes(), copy / "node_modules/.installed-lock"
    if not installed.exists() or installed.read_bytes() != lock:
        harness.run(["npm", "ci", *NPM_OPTIONS], cwd=copy, env=NPM_ENVIRONMENT, timeout=300)
        installed.write_bytes(lock)
    return copy


def install_newest():
    """Does the same with the newest version of each package, and prints the versions."""
    copy = pathlib.Path(os.environ["PEERQ_TEST_BUILD_DIR"]) / "javascript_newest"
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(PROJECT, copy, ignore=shutil.ignore_patterns("package-lock.json"))
    packages = [f"{name}@latest" for name in json.loads((copy / "package.json").read_text())["dependencies"]]
    harness.run(["npm", "install", *NPM_OPTIONS, *packages], cwd=copy, env=NPM_ENVIRONMENT, timeout=300)
    print(json.loads((copy / "package.json").read_text())["dependencies"])
    return copy


class JavaScript(harness.ServerTest):
    tls = True

    def test_sdk_and_consumer(self):
        environment = self.server.environment() | {"NODE_EXTRA_CA_CERTS": str(self.server.ca_file)}
        project = install_newest() if "PEERQ_TEST_NEWEST" in os.environ else install()
        done = harness.run(["node", "sqs.test.js"], cwd=project, env=environment, timeout=280)
        print(done.stdout)
        self.assertRegex(done.stdout, r"\bpass [1-9]")


if __name__ == "__main__":
    harness.main()
