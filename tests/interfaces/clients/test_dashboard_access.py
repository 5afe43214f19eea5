"""The dashboard behind a shared address, HTTPS and a proxy, in headless Chromium."""

import base64
import hashlib
import http.server
import json
import re
import ssl
import tempfile
import threading

import harness
from test_dashboard import BrowserTest


class SharedAddress(BrowserTest):
    def test_guesses_at_other_names_do_not_lock_out_a_known_browser(self):
        def guess(name):
            login = json.dumps({"user": name, "password": "wrong"})
            return self.server.request("POST", "/ui/api/login", login, {"X-Peerq-Dashboard": "1"}).status

        self.log_in()
        self.log_out()
        self.assertIn(429, (guess(f"user{number}") for number in range(200)))
        self.log_in()
        self.find("button", "Log out")


class Proxy(http.server.BaseHTTPRequestHandler):
    """Serves the server's `endpoint` below /mq. With `rewrites`, it removes that prefix and replaces Host."""

    def forward(self):
        if not self.path.startswith("/mq"):
            return self.send_error(404)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if not self.server.endpoint:
            return self.send_error(502)
        path, headers = self.path, dict(self.headers)
        if self.server.rewrites:
            path = path.removeprefix("/mq") or "/"
            del headers["Host"]
        response = harness.request(self.server.endpoint, self.command, path, body, headers)
        self.send_response_only(response.status)
        for name, value in response.headers.items():
            self.send_header(name, value)
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(response.body)

    do_GET = do_POST = forward


class Https(BrowserTest):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="peerq."))
        manual = (harness.SOURCE / "docs/manual/node/server.md").read_text().replace("\\\n", " ")
        [recipe] = re.findall(r"^openssl req .*", manual, re.MULTILINE)
        harness.run(["sh", "-c", recipe], cwd=folder)
        cls.proxy = cls.enterClassContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy))
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(f"{folder}/server.crt", f"{folder}/server.key")
        cls.proxy.socket = tls.wrap_socket(cls.proxy.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=cls.proxy.serve_forever).start()
        cls.addClassCleanup(cls.proxy.shutdown)
        cls.public_url = f"https://localhost:{cls.proxy.server_port}/mq"
        cls.options = ("--http", "https://127.0.0.1:0", "--http-public-url", cls.public_url,
                       "--cert-file", f"{folder}/server.crt", "--cert-key-file", f"{folder}/server.key")
        # The certificate is self-signed, so the browser is told to trust this one key.
        pem = harness.run("openssl x509 -in server.crt -noout -pubkey".split(), cwd=folder).stdout
        digest = hashlib.sha256(base64.b64decode("".join(pem.splitlines()[1:-1]))).digest()
        cls.browser_flags = [f"--ignore-certificate-errors-spki-list={base64.b64encode(digest).decode()}"]
        super().setUpClass()

    def test_the_certificate_of_the_manual(self):
        self.create("orders", bodies=["one"])
        process = self.server.peers[0].process
        process.wait_for("listening on https")
        [port] = re.findall(r"^listening on https://127.0.0.1:(\d+)", process.output(), re.MULTILINE)
        self.browser.get(f"https://localhost:{port}/")
        self.log_in()
        self.find("[data-key=orders] td:nth-child(2)", "1")
        cookies = self.browser.execute_cdp_cmd("Storage.getCookies", {})["cookies"]
        self.assertEqual({cookie["secure"] for cookie in cookies}, {True})

    def test_a_proxy_with_a_path_prefix(self):
        self.expected_refusal = 502
        for self.proxy.rewrites in (False, True):
            self.proxy.endpoint = self.server.endpoint
            self.create("proxied", bodies=["one"])
            self.browser.get(self.public_url)
            self.log_in()
            self.find("td a", "proxied").click()
            self.find("a.link").click()
            link = self.find("[name=link]").get_property("value")
            self.assertTrue(link.startswith(f"{self.public_url}/ui/#/queues/proxied?message="), link)
            cookies = self.browser.execute_cdp_cmd("Storage.getCookies", {})["cookies"]
            self.assertEqual({(one["secure"], one["path"]) for one in cookies}, {(True, "/mq/ui/api")})
            self.find("dialog button", "Delete").click()
            self.proxy.endpoint = None
            self.find("dialog button.danger").click()
            self.find("dialog form [role=alert]", "status 502, so the change may or may not have been made")
            self.proxy.endpoint = self.server.endpoint
            self.find("dialog button.danger").click()
            self.find(".empty", "No messages")
            self.log_out()


if __name__ == "__main__":
    harness.main()
