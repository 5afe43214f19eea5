"""Runs the real `peerq serve` for tests with clients that others wrote. All traffic stays on loopback.

A script `test_NAME.py` in this folder is the test `clients: NAME`. It derives from `ServerTest`, ends with
`harness.main()`, and is run as `/usr/bin/python3 -B test_NAME.py PEERQ [UNITTEST ARGUMENTS]`.
"""

import collections
import contextlib
import http.client
import json
import os
import pathlib
import platform
import secrets
import signal
import ssl
import subprocess
import sys
import tempfile
import unittest
import urllib.parse

import boto3
import botocore.auth
import botocore.awsrequest
import botocore.config
import botocore.credentials

SOURCE = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(SOURCE / "tests/harness"))

from waiting import wait_until  # noqa: E402

REGION = "us-east-1"
PATIENCE = 120  # seconds; only a failing test waits this long

# The path of the tool; set by main().
TOOL = None

Key = collections.namedtuple("Key", "id secret")
DUMMY_KEY = Key("DUMMYACCESSKEYID0000", "dummy-secret-that-belongs-to-nobody-0000")


class Response(collections.namedtuple("Response", "status headers body")):
    """An HTTP response. Names in `headers` are case-insensitive; `body` is bytes."""

    @property
    def text(self):
        return self.body.decode()

    def json(self):
        return json.loads(self.body)


def isolated_environment(key=DUMMY_KEY):
    """An environment without the user's credentials, configuration files and proxies."""
    return {
        "PATH": os.environ.get("PATH", os.defpath),
        "LC_ALL": "C.UTF-8",
        "PYTHONDONTWRITEBYTECODE": "1",
        "AWS_ACCESS_KEY_ID": key.id,
        "AWS_SECRET_ACCESS_KEY": key.secret,
        "AWS_REGION": REGION,
        "AWS_DEFAULT_REGION": REGION,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        "BOTO_CONFIG": os.devnull,
        "AWS_PAGER": "",
    }


def run(command, status=0, **options):
    """Runs a program to its end and checks its exit status, unless `status` is None."""
    options.setdefault("input", "")
    options.setdefault("timeout", PATIENCE)
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, **options)
    if status is not None and done.returncode != status:
        raise AssertionError(f"{done.args} ended with status {done.returncode}, not {status}:\n"
                             f"{done.stdout}{done.stderr}")
    return done


class Process:
    """A program in the background, in a process group of its own. Its output goes to the file `log`."""

    def __init__(self, command, log, **options):
        self.log = pathlib.Path(log)
        with self.log.open("w") as output:
            self._process = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL,
                                             stdout=output, stderr=output, process_group=0, **options)
        self.pid = self._process.pid

    def output(self):
        return self.log.read_text(errors="replace")

    def is_running(self):
        return self._process.poll() is None

    def wait_for_output(self, text):
        def printed():
            was_running = self.is_running()
            if text in self.output():
                return True
            assert was_running, f"{self._process.args} ended without printing {text!r}:\n{self.output()}"
            return False

        wait_until(printed, f"{text!r} in {self.log.name}")

    def wait(self):
        """Waits for the program's end and returns its exit status."""
        return self._process.wait(PATIENCE)

    def stop(self):
        """Sends SIGTERM and returns the exit status."""
        self._process.terminate()
        return self.wait()

    def kill(self):
        """Sends SIGKILL to the program and its children."""
        if self._process.returncode is None:  # once it has been reaped, its id may belong to another process
            os.killpg(self.pid, signal.SIGKILL)
            self._process.wait()


class Peer:
    """One `peerq serve`. `address` is its shm:// address, `endpoint` its HTTP address."""

    def __init__(self, directory, name, scheme, options):
        self.name = name
        self.address = f"shm://{directory}/{name}.sock"
        self.endpoint = f"{scheme}://127.0.0.1:0"
        self.data = directory / name / "data"
        self.process = None
        self._options = options
        self._runs = 0

    def start(self):
        """Starts the process. After a restart it listens on the same port as before."""
        self.data.parent.mkdir(exist_ok=True)
        self._runs += 1
        command = [TOOL, "serve", self.data, "--listen", self.address, "--http", self.endpoint]
        self.process = Process(command + self._options, self.data.parent / f"{self.name}.{self._runs}.log")

    def wait_until_listening(self):
        self.process.wait_for_output("listening on http")
        lines = self.process.output().splitlines()
        self.endpoint = next(line for line in lines if line.startswith("listening on http")).split()[2]

    def kill(self):
        if self.process:
            self.process.kill()


class Server:
    """A single node or a cluster in a temporary directory, with an administrator `admin` whose key is `key`.

    `options` are further arguments of `peerq serve`. With `tls`, the endpoint is https:// and its
    certificate is signed by the private authority in `ca_file`. Use it in `with`, or call close().
    """

    def __init__(self, peers=1, options=(), tls=False):
        with contextlib.ExitStack() as cleanup:
            self._cleanup = cleanup
            self.directory = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="peerq.")))
            self.ca_file = None
            options = list(options) + (self._certify() if tls else [])
            names = "abcdefg"[:peers]
            if peers > 1:
                options += ["--peer", ",".join(f"shm://{self.directory}/{name}.sock" for name in names)]
            self.peers = [Peer(self.directory, name, "https" if tls else "http", options) for name in names]
            for peer in self.peers:
                cleanup.callback(peer.kill)
                peer.start()
            for peer in self.peers:
                peer.wait_until_listening()
            self.endpoint = self.peers[0].endpoint
            self.key = self.add_user("admin", administrator=True)
            self._cleanup = cleanup.pop_all()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self._cleanup.close()

    def _certify(self):
        self.ca_file = self.directory / "ca.crt"
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2".split()
        run(request + "-subj /CN=authority -keyout ca.key -out ca.crt".split(), cwd=self.directory)
        run(request + "-subj /CN=server -keyout server.key -out server.crt -CA ca.crt -CAkey ca.key".split()
            + ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"],
            cwd=self.directory)
        return ["--cert-file", self.directory / "server.crt",
                "--cert-key-file", self.directory / "server.key"]

    def logs(self):
        """What the peers and the programs from spawn() have printed."""
        files = sorted(self.directory.glob("*/*.log")) + sorted(self.directory.glob("*.log"))
        return "".join(f"--- {file.name}\n{file.read_text(errors='replace')[-8000:]}" for file in files)

    def spawn(self, name, command, **options):
        """Starts a program that close() kills. By default it gets environment()."""
        options.setdefault("env", self.environment())
        options.setdefault("cwd", self.directory)
        process = Process(command, self.directory / f"{name}.log", **options)
        self._cleanup.callback(process.kill)
        return process

    def tool(self, *arguments, status=0, input=""):
        """Runs the tool as the owner, and returns its standard output."""
        servers = ",".join(peer.address for peer in self.peers if peer.process.is_running())
        return run([TOOL, "--server", servers, *arguments], status, input=input, cwd=self.directory).stdout

    def tool_json(self, *arguments, **options):
        """Runs the tool with --json, and returns the list of objects that it printed."""
        return [json.loads(line) for line in self.tool("--json", *arguments, **options).splitlines()]

    def stats(self, queue):
        return self.tool_json("stats", queue)[0]

    def leader(self):
        def find():
            members = self.tool_json("cluster", "status", status=None)
            leaders = [member["address"] for member in members if member.get("role") == "leader"]
            return next((peer for peer in self.peers if peer.address in leaders), None)

        return wait_until(find, "a leader")

    def add_user(self, name, rights=None, administrator=False, password=None):
        """Adds a user and returns its access key. `rights` is like {"orders.*": "send receive"}."""
        if password is None:
            login = ["--key", self.tool("user", "key", f"{name}.user-key").strip()]
        else:
            login = ["--new-password-file", "-"]
        self.tool("user", "add", name, *login, *(["--administrator"] if administrator else []),
                  input=password or "")
        for queues, granted in (rights or {}).items():
            self.tool("user", "grant", name, queues, *granted.split())
        return self.add_access_key(name)

    def add_access_key(self, user):
        key = Key("TEST" + secrets.token_hex(8).upper(), secrets.token_hex(20))
        file = self.directory / f"{key.id}.secret"
        file.touch(mode=0o600)
        file.write_text(key.secret)
        self.tool("user", "access-key", "add", user, "--id", key.id, "--secret-file", file)
        return key

    def environment(self, key=None, endpoint=None):
        """The environment for a client program. Older SDKs ignore AWS_ENDPOINT_URL: pass it to them too."""
        return isolated_environment(key or self.key) | {
            "HOME": str(self.directory),
            "AWS_ENDPOINT_URL": endpoint or self.endpoint,
        }

    def boto3(self, key=None, endpoint=None, service="sqs", **config):
        """A boto3 client that does not retry. `config` is botocore's.

        Debian 12's boto3 speaks the Query protocol, and conda-forge's speaks JSON.
        """
        key = key or self.key
        config = {"retries": {"total_max_attempts": 1}, "read_timeout": PATIENCE} | config
        client = boto3.client(service, endpoint_url=endpoint or self.endpoint, region_name=REGION,
                              aws_access_key_id=key.id, aws_secret_access_key=key.secret,
                              verify=self.ca_file and str(self.ca_file),
                              config=botocore.config.Config(**config))
        self._cleanup.callback(client.close)
        return client

    def request(self, method, path, body=None, headers=None, endpoint=None):
        """Sends one HTTP request as it is, on a new connection, and returns the Response."""
        host = urllib.parse.urlsplit(endpoint or self.endpoint).netloc
        if self.ca_file:
            context = ssl.create_default_context(cafile=self.ca_file)
            connection = http.client.HTTPSConnection(host, timeout=PATIENCE, context=context)
        else:
            connection = http.client.HTTPConnection(host, timeout=PATIENCE)
        with contextlib.closing(connection):
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def sign(self, method, path, body=b"", headers=None, key=None, endpoint=None, service="sqs"):
        """Returns `headers` with botocore's Signature V4 of the request added."""
        request = botocore.awsrequest.AWSRequest(method, (endpoint or self.endpoint) + path, headers, body)
        credentials = botocore.credentials.Credentials(*(key or self.key))
        botocore.auth.SigV4Auth(credentials, service, REGION).add_auth(request)
        return dict(request.headers)

    def call(self, action, parameters=None, key=None, endpoint=None):
        """Calls an SQS action in the JSON protocol, signed, and returns the Response."""
        body = json.dumps(parameters or {}).encode()
        headers = self.sign("POST", "/", body, json_headers(action), key, endpoint)
        return self.request("POST", "/", body, headers, endpoint)


def json_headers(action):
    return {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"AmazonSQS.{action}"}


class ServerTest(unittest.TestCase):
    """The tests of a class share `server`, and `sqs`, a boto3 client of its administrator."""

    peers = 1
    options = ()
    tls = False

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(Server(cls.peers, cls.options, cls.tls))
        cls.sqs = cls.server.boto3()

    def run(self, result=None):
        before = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > before:
            print(self.server.logs(), file=sys.stderr)
        return result


def main():
    """Runs the tests of the calling script."""
    global TOOL
    if len(sys.argv) < 2:
        sys.exit(f"usage: {sys.argv[0]} PEERQ [UNITTEST ARGUMENTS]")
    TOOL = os.path.abspath(sys.argv.pop(1))
    kept = {name: value for name, value in os.environ.items() if name.startswith("PEERQ_TEST_")}
    environment = isolated_environment() | kept
    os.environ.clear()
    os.environ.update(environment)
    print(f"Python {platform.python_version()}, boto3 {boto3.__version__}, botocore {botocore.__version__}",
          flush=True)
    # An interrupt ends the run after the current test, so that the class's server is still closed.
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))
    unittest.main(verbosity=2, catchbreak=True, warnings="ignore")
