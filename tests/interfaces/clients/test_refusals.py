"""What the HTTP server refuses, how early it does so, and what it logs and counts."""

import http.client
import json
import pathlib
import re
import select
import socket
import ssl
import sys
import time
import urllib.parse

import harness
from sqs_support import ActionTest, name_of

MIB = 1 << 20


def kernel_name(address):
    host, port = address
    return f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}:{port:04X}"


def wait_until_empty(sockets):
    """Waits until the kernel holds no data for these sockets, which are pairs of local and remote address."""
    pending = {(kernel_name(local), kernel_name(remote)) for local, remote in sockets}

    def all_were_seen_empty():
        # The table can skip rows while other sockets close, so a missing row proves nothing.
        table = pathlib.Path("/proc/net/tcp").read_text()
        pending.difference_update(re.findall(r": (\S+) (\S+) \S\S 0+:0+ ", table))
        return not pending

    harness.wait_until(all_were_seen_empty, "the server to read the uploads")


def wait_until_read(clients):
    """Waits until the server has read all that these clients have sent."""
    wait_until_empty((client.getsockname(), client.getpeername()) for client in clients)
    wait_until_empty((client.getpeername(), client.getsockname()) for client in clients)


class RefusalTest(ActionTest):
    """A server logs each code at most once a second, so tests of the same code need separate classes."""

    def connect(self, source="127.0.0.1"):
        client = self.enterContext(socket.socket())
        client.settimeout(harness.PATIENCE)
        client.bind((source, 0))
        client.connect(("127.0.0.1", urllib.parse.urlsplit(self.server.endpoint).port))
        return client

    def begin(self, path, length, headers=None, source="127.0.0.1"):
        """Sends the headers of a POST request, and returns the socket."""
        fields = {"Host": urllib.parse.urlsplit(self.server.endpoint).netloc, "Content-Length": length}
        lines = "".join(f"{name}: {value}\r\n" for name, value in (fields | (headers or {})).items())
        client = self.connect(source)
        client.sendall(f"POST {path} HTTP/1.1\r\n{lines}\r\n".encode())
        return client

    def response_of(self, client):
        response = self.enterContext(http.client.HTTPResponse(client))
        response.begin()
        return response

    def log(self):
        return self.server.peers[0].process.output()

    def refusals(self, code):
        page = self.server.metrics()
        return sum(map(int, re.findall(rf'peerq_http_refused_total{{code="{code}"}} (\d+)', page)))


class Insecure(RefusalTest):
    options = ["--insecure"]

    def test_a_navigation_from_the_address_bar_changes_nothing(self):
        url = self.queue()
        headers = {"Sec-Fetch-Site": "none", "Sec-Fetch-Mode": "navigate", "User-Agent": "Mozilla/5.0"}
        path = f"/?Action=DeleteQueue&QueueUrl={url}"
        self.assertEqual(self.server.request("GET", path, headers=headers).status, 403)
        self.assertEqual(self.counts(url), (0, 0, 0))
        self.assertEqual(self.server.request("GET", "/", headers=headers).headers["Location"], "/ui/")
        self.assertEqual(self.server.request("GET", path).status, 200)

    def test_there_is_no_sns(self):
        with self.assertRaisesRegex(Exception, "InvalidAction.*there is no SNS"):
            self.server.boto3(service="sns").create_topic(Name="news")


class Secure(RefusalTest):
    test_there_is_no_sns = Insecure.test_there_is_no_sns

    def test_an_upload_without_credentials_is_refused_at_its_headers(self):
        unknown_key = self.server.sign("POST", "/", key=harness.DUMMY_KEY)
        for path, headers, status in [("/", {}, 403), ("/", unknown_key, 403), ("/ui/api/login", {}, 413),
                                      ("/healthz", {}, 413), ("/", {"Expect": "100-continue"}, 403)]:
            self.assertEqual(self.response_of(self.begin(path, 8 * MIB, headers)).status, status, path)
        self.assertEqual(self.refusals("too_large"), 2)
        self.assertIn("HTTP: refused a request from 127.0.0.1: too_large: status 413", self.log())

    def test_metrics_and_the_dashboard_share_the_limit_on_wrong_passwords(self):
        def scrape():
            return self.server.request("GET", "/metrics", headers=harness.basic("ann", "a guess")).status

        def log_in():
            body = json.dumps({"user": "ann", "password": "a guess"})
            return self.server.request("POST", "/ui/api/login", body, {"X-Peerq-Dashboard": "1"}).status

        self.server.add_user("ann", password="a long password")
        began = time.monotonic()
        self.assertEqual([attempt() for attempt in [scrape, log_in] * 6], [401] * 10 + [429] * 2)
        codes = ("metrics_login", "dashboard_login", "login_limit")
        self.assertEqual([self.refusals(code) for code in codes], [5, 5, 2])
        for code in ("metrics_login", "dashboard_login"):
            lines = self.log().count(f'"ann" from 127.0.0.1: {code}: the user name or password is wrong')
            self.assertTrue(1 <= lines <= 1 + time.monotonic() - began, lines)
        self.assertNotIn("a guess", self.log())

    def test_a_wrong_signature_is_logged_with_its_user(self):
        self.error_of("ListQueues", self.server.key._replace(secret="wrong"))
        self.assertIn('by user "admin" from 127.0.0.1: SignatureDoesNotMatch', self.log())

    def test_a_refused_change_is_not_audited_as_an_update(self):
        url = self.queue()
        with self.refused("InvalidAttributeValue"):
            self.set(url, DelaySeconds=901)
        self.assertNotIn(f'update queue "{name_of(url)}"', self.log())
        self.assertIn(f'refused SetQueueAttributes on queue "{name_of(url)}" by user "admin"', self.log())
        self.set(url, DelaySeconds=900)
        self.server.wait_for(f'update queue "{name_of(url)}"')


class OneAddress(RefusalTest):
    def test_unfinished_uploads_of_one_address_leave_memory_for_the_others(self):
        url = self.queue()
        headers = self.server.sign("POST", "/", key=self.server.key._replace(secret="wrong"))
        uploads = []
        for _ in range(36):
            uploads.append(self.begin("/", 8 * MIB, headers, "127.0.0.2"))
            uploads[-1].sendall(bytes(8 * MIB - 1))
        answered, _, _ = select.select(uploads, [], [], harness.PATIENCE)
        self.assertIn(b"unfinished requests from this address", self.response_of(answered[-1]).read())
        self.send(url, "x" * MIB)
        self.assertIn("from 127.0.0.2: memory_limit: status 503", self.log())


class ManyAddresses(RefusalTest):
    def test_unfinished_uploads_of_many_addresses_are_evicted_for_a_signed_send(self):
        url = self.queue()
        headers = self.server.sign("POST", "/", key=self.server.key._replace(secret="wrong"))
        uploads = [self.begin("/", 8 * MIB, headers, f"127.0.0.{2 + i % 4}") for i in range(32)]
        for _ in range(8):
            for upload in uploads:
                upload.sendall(bytes(MIB - 1))
        wait_until_read(uploads)
        self.send(url, "x" * MIB)
        answered, _, _ = select.select(uploads, [], [], harness.PATIENCE)
        self.assertIn(b"this address has the most", self.response_of(answered[0]).read())
        self.assertEqual(len(answered), 1)


class Tls(RefusalTest):
    tls = True

    def test_a_failed_handshake_is_logged_and_an_ordinary_close_is_not(self):
        self.assertEqual(self.refusals("tls_handshake"), 0)
        self.connect().close()
        with self.assertRaises(ssl.SSLCertVerificationError):
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_socket(self.connect(), server_hostname="127.0.0.1")
        self.server.wait_for("refused a TLS handshake from 127.0.0.1: tls_handshake")
        self.assertEqual(self.refusals("tls_handshake"), 1)

    def test_text_from_a_client_is_logged_as_it_is(self):
        name = "`rate` is 1e999 `max_bytes`"
        self.error_of("GetQueueUrl", QueueName=name)
        self.assertIn(name, self.log())


if __name__ == "__main__":
    harness.main()
