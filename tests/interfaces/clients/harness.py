"""Runs the real `peerq serve` for tests with clients that others wrote. All traffic stays on loopback.

A script `test_NAME.py` in this folder is the test `clients: NAME`. It derives from `ServerTest`, ends with
`harness.main()`, and is run as `/usr/bin/python3 -B test_NAME.py PEERQ [UNITTEST ARGUMENTS]`.
"""

import base64
import collections
import json
import os
import pathlib
import platform
import secrets
import signal
import ssl
import sys
import unittest

import boto3
import botocore.auth
import botocore.awsrequest
import botocore.config
import botocore.credentials

SOURCE = pathlib.Path(__file__).resolve().parents[3]
sys.path.append(str(SOURCE / "tests/harness"))

from rig import PATIENCE, Cluster, Rig, json_lines, request, run, wait_until  # noqa: E402, F401

REGION = "us-east-1"

# The path of the tool; set by main().
TOOL = None

Key = collections.namedtuple("Key", "id secret")
DUMMY_KEY = Key("DUMMYACCESSKEYID0000", "dummy-secret-that-belongs-to-nobody-0000")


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


class Server(Cluster):
    """A single node or a cluster on a rig, with an administrator `admin` whose key is `key`.

    `options` are further arguments of `peerq serve`. With `tls`, the endpoint is https:// and its
    certificate is signed by the private authority in `ca_file`.
    """

    def __init__(self, rig, peers=1, options=(), tls=False):
        self.directory = rig.directory
        self.ca_file = None
        if tls:
            rig.certify("ca")
            self.ca_file = self.directory / "ca.crt"
            options = [*options, *rig.certify("server", authority="ca")]
        super().__init__(rig, "shm", *options, size=peers)
        for peer in self.peers:
            peer.endpoint = "https://127.0.0.1:0" if tls else "http://127.0.0.1:0"
        self.start()
        self.endpoint = self.peers[0].endpoint
        self.key = self.add_user("admin", administrator=True)

    def spawn(self, name, command, **options):
        """Starts a program that ends with the rig. By default it gets environment()."""
        return self.rig.spawn(command, name, **{"env": self.environment()} | options)

    def wait_for(self, text):
        """Waits until the first peer has logged the text, and returns its log."""
        self.peers[0].process.wait_for(text)
        return self.peers[0].process.output()

    def tool_json(self, *arguments, **options):
        """Runs the tool with --json, and returns the list of objects that it printed."""
        return json_lines(self.tool("--json", *arguments, **options))

    def stats(self, queue):
        return self.tool_json("stats", queue)[0]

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
        self.tool("user", "access-key", "add", user, "--id", key.id, "--secret-file", "-", input=key.secret)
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
        self.rig.callback(client.close)
        return client

    def request(self, method, path, body=None, headers=None, endpoint=None):
        """Sends one HTTP request as it is, on a new connection, and returns the Response."""
        tls = self.ca_file and ssl.create_default_context(cafile=self.ca_file)
        return request(endpoint or self.endpoint, method, path, body, headers, tls)

    def metrics(self, key=None):
        response = self.request("GET", "/metrics", headers=basic(*(key or self.key)))
        assert response.status == 200, response.text
        return response.text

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


def basic(name, password):
    return {"Authorization": "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()}


def json_headers(action):
    return {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"AmazonSQS.{action}"}


class ServerTest(unittest.TestCase):
    """The tests of a class share `server`, and `sqs`, a boto3 client of its administrator."""

    peers = 1
    options = ()
    tls = False

    @classmethod
    def setUpClass(cls):
        cls.server = Server(cls.enterClassContext(Rig(TOOL)), cls.peers, cls.options, cls.tls)
        cls.sqs = cls.server.boto3()

    def serve(self, configuration, peers=1):
        """Replaces the server, for this test, by one with this configuration file."""
        rig = self.enterContext(Rig(TOOL))
        rig.write("peerq.conf", configuration)
        self.server = Server(rig, peers, ["--config", "peerq.conf"])
        self.sqs = self.server.boto3()

    def run(self, result=None):  # noqa: F811
        before = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > before:
            print(self.server.rig.logs(), file=sys.stderr)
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
