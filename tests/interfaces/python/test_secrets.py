"""Plants a password and keys, and searches for them in all that peerq and Celery print, log and return."""

import json
import re
import unittest
from base64 import b64encode

from support import PATIENCE, ROOT, TOOL, free_ports
from rig import request
from test_celery import CeleryCase

PASSWORD = "plantedPassword"
WRONG_PASSWORD = "plantedMistake"
ACCESS_SECRET = "plantedSecretOfAnAccessKey"
KEY_FILES = ("ann.key", "tls.key")
COMMANDS = ["user list", "user show ann", "user access-key list", "queue list", "queue show celery",
            "stats --all", "health", "cluster status", "export"]
CONFIGURATION = """
dir = data
listen = {tls}
http = {http}
cert-file = tls.crt
cert-key-file = tls.key

[queue outbox]

[bridge uplink]
queue = outbox
to = {tls}
to-queue = missing
to-ca-file = tls.crt
to-user = ann
to-password-file = password
"""
PROGRAM = """
import logging, sys, traceback, kombu, peerq, peerq.celery

logging.basicConfig(level=logging.DEBUG)
address, password, wrong = sys.argv[1:]
host = address.removeprefix("tls://")
for login in ({"password": password}, {"key_file": "ann.key"}):
    with peerq.connect(address, user="ann", tls_authority="tls.crt", connect_timeout="1h", **login) as client:
        queue = client.queue("python")
        queue.send("hello")
        print(client, queue, queue.receive(), queue.options(), client.metrics(), client.readiness())
mistakes = [lambda: peerq.connect(address, user="ann", password=wrong, tls_authority="tls.crt"),
            lambda: peerq.connect(address.replace("tls", "tcp"), user="ann", password=password),
            lambda: peerq.connect(address, user="ann", key_file="password", tls_authority="tls.crt"),
            lambda: peerq.connect(address, user="ann", key_file="ann.key", tls_authority="tls.key")]
for url in (f"tls://ann:{password}@{host}", f"peerq+tls://ann:{password}@{host}", f"ann:{password}@{host}",
            f"tls://{host}?user=ann&password={password}", f"tls://ann:{password};{password}@{host}",
            f"tls://ann:{password}@{host}; tls://ann:{password}@{host}"):
    mistakes.append(lambda url=url: kombu.Connection(url, transport="peerq").ensure_connection(max_retries=0))
    if ";" not in url:
        mistakes.append(lambda url=url: peerq.connect(url))
    if ";" not in url and "://" in url:
        print(kombu.Connection(url, transport="peerq"))
for mistake in mistakes:
    try:
        mistake()
        sys.exit("a mistake was accepted")
    except Exception:
        traceback.print_exc()
"""


class Secrets(CeleryCase):
    pool = "solo"

    def logged(self, command, status=0):
        return self.start(TOOL, *command.split()).finish(status)

    def plant(self):
        """Starts a server, on which the administrator ann has a password, a key and an access key."""
        for name, text in {"password": PASSWORD, "wrong": WRONG_PASSWORD, "secret": ACCESS_SECRET}.items():
            self.write(name, text)
        self.certify("tls", key="ed25519")
        key = self.logged("user key ann.key").split()[-1]
        self.logged("--dir data queue create celery")
        self.logged(f"--dir data user add ann --administrator --new-password-file password --key={key}")
        self.logged("--dir data user access-key add ann --id ann-1 --secret-file secret")
        self.host, self.http_host = [f"127.0.0.1:{port}" for port in free_ports(2)]
        self.address = f"tls://{self.host}"
        self.url = f"tls://ann:{PASSWORD}@{self.host}"
        self.write("peerq.conf", CONFIGURATION.format(tls=self.address, http=f"http://{self.http_host}"))
        self.spawn([TOOL, "serve", "--config", "peerq.conf"]).wait_for("listening on", 2)

    def use_tool(self):
        remote = f"--server {self.address} --ca-file tls.crt --timeout {PATIENCE}s --user ann"
        for command in COMMANDS:
            for login in ("--password-file password", "--json --key-file ann.key"):
                self.logged(f"{remote} {login} {command}")
        self.start(TOOL, *f"{remote} --password-file password bridge outbox --status".split()).wait()
        self.logged(f"{remote} --password-file wrong queue list", 4)
        for mistake in (f"{remote} --key-file password queue list", f"{remote} --password={PASSWORD} stats",
                        f"{remote} --key-file ann.key --ca-file tls.key stats", "serve --config ann.key",
                        f"--server {self.url} queue list", f"--server peerq+{self.url} health",
                        f"--server {self.address}?password={PASSWORD} --json health",
                        f"--dir data bridge outbox --until-empty --to peerq+{self.url}"):
            self.assertNotEqual(self.start(TOOL, *mistake.split()).wait(), 0, mistake)

    def use_dashboard(self):
        def ask(path, arguments=None, **headers):
            body = None if arguments is None else json.dumps(arguments)
            response = request(self.http_host, "POST" if body else "GET", path, body,
                               {"Content-Type": "application/json", "X-Peerq-Dashboard": "1", **headers})
            self.keep(f"{path}: {response.headers}{response.text}")
            return response

        for password, status in ((WRONG_PASSWORD, 401), (PASSWORD, 200)):
            basic = b64encode(f"ann:{password}".encode()).decode()
            self.assertEqual(ask("/metrics", Authorization=f"Basic {basic}").status, status)
            login = ask("/ui/api/login", {"user": "ann", "password": password})
            self.assertEqual(login.status, status)
        calls = re.findall(r'ApiRoute\{"(\w+)"', (ROOT / "lib/http/dashboard/api.cpp").read_text())
        answered = [call for call in ("session", *calls)
                    if ask(f"/ui/api/{call}", {"queue": "outbox"}, Cookie=login.cookie()).status == 200]
        self.assertLessEqual({"session", "overview", "queue", "cluster"}, set(answered))

    def use_python(self):
        self.assertIn("<peerq.Service", self.python(PROGRAM, self.address, PASSWORD, WRONG_PASSWORD).finish())
        for target, password in ((self.url, PASSWORD), (self.address, WRONG_PASSWORD)):
            self.module("peerq", "work", target, "python", "os:getcwd", "--option=user=ann",
                        f"--option=password={password}", "--option=tls_authority=tls.crt").finish(1)

    def use_celery(self):
        options = {"tls_authority": str(self.directory / "tls.crt")}
        url, address = [f"peerq+{each}" for each in (self.url, self.address)]
        logins = {"url": {"broker_url": url},
                  "list": {"broker_url": [url, f"{address}?password={PASSWORD}"],
                           "broker_read_url": f"{url};{url}", "broker_write_url": url},
                  "option": {"broker_url": address,
                             "broker_transport_options": {**options, "user": "ann", "password": PASSWORD}}}
        logins = {name: {"broker_transport_options": options, **login} for name, login in logins.items()}
        workers = [self.worker(f"--hostname={name}@test", "--loglevel=debug", "--task-events",
                               "--without-mingle", **login) for name, login in logins.items()]
        app = self.app(**logins["list"])
        with self.monitor(app) as wait_for_event:
            app.tasks["add"].delay(1, "fails")
            connection = self.receiver.connection
            self.keep(f"{wait_for_event('task-failed')} {connection!r} {self.receiver.queue(connection)!r}")
        inspect = app.control.inspect(limit=len(workers), timeout=PATIENCE)
        for command in ("conf", "report", "active_queues", "registered", "stats"):
            replies = getattr(inspect, command)()
            self.assertEqual([name for name in replies if "error" not in replies[name]], list(replies))
            self.keep(f"{command}: {replies}")
        self.assertEqual(replies["url@test"]["broker"]["hostname"].rpartition("@")[2], self.host)
        self.assertIn("broker_write_url", self.celery("report", **logins["list"]).finish())
        for worker in workers:
            worker.signal()
        for worker in workers:
            worker.finish()

    def keep(self, text):
        with (self.directory / "replies.log").open("a") as log:
            print(text, file=log)

    def secrets(self):
        yield from (PASSWORD, WRONG_PASSWORD, ACCESS_SECRET, "$argon2")
        for name in KEY_FILES:
            lines = re.findall(r"[\w+/-]{40,}", (self.directory / name).read_text())
            self.assertTrue(lines)
            yield from lines

    def test_no_output_has_a_planted_secret(self):
        self.plant()
        self.use_tool()
        self.use_dashboard()
        self.use_python()
        self.use_celery()
        shown = [f"{log.name}: {found[0]}" for log in sorted(self.directory.glob("*.log"))
                 for secret in self.secrets()
                 for found in re.finditer(f".{{0,80}}{re.escape(secret)}", log.read_text(errors="replace"))]
        self.assertFalse(shown, "\n" + "\n".join(shown))


if __name__ == "__main__":
    unittest.main()
