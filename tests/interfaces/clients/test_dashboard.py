"""The dashboard in headless Chromium. Screenshots go to the folder PEERQ_TEST_SCREENSHOTS, if that is set."""

import base64
import concurrent.futures
import hashlib
import http.server
import json
import os
import re
import shutil
import ssl
import tempfile
import threading

from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

import harness

PASSWORD = "a long password"


class BrowserTest(harness.ServerTest):
    browser_flags = ()

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server.add_user("ann", administrator=True, password=PASSWORD)
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in ("headless disable-gpu disable-quic no-first-run disable-background-networking "
                     "no-proxy-server disable-component-update disable-sync disable-dev-shm-usage "
                     "window-size=1200,1000").split():
            options.add_argument(f"--{flag}")
        for flag in cls.browser_flags:
            options.add_argument(flag)
        options.add_argument(
            "--host-resolver-rules=MAP localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
        options.add_argument(f"--user-data-dir={cls.server.directory}/chromium")
        if os.geteuid() == 0:
            options.add_argument("--no-sandbox")
        options.add_experimental_option("prefs", {"credentials_enable_service": False,
                                                  "profile.password_manager_leak_detection": False})
        options.set_capability("goog:loggingPrefs", {"browser": "WARNING"})
        service = Service(shutil.which("chromedriver"), env=cls.server.environment())
        cls.browser = webdriver.Chrome(service=service, options=options)
        cls.addClassCleanup(cls.browser.quit)

    def setUp(self):
        # The status of a request that the test expects to be refused; Chromium logs it as an error.
        self.expected_refusal = None
        self.has_logged_out = False
        self.browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.browser.get(f"{self.server.endpoint}/ui/")

    def tearDown(self):
        self.browser.get("about:blank")
        logged = [entry["message"] for entry in self.browser.get_log("browser")]
        # The dialog of a message polls until it closes, so a poll can overlap the message's removal.
        logged = [line for line in logged if not ("/api/message " in line and "status of 404" in line)]
        # Likewise, a poll of the page can overlap a logout.
        logged = [line for line in logged if not (self.has_logged_out and "status of 401" in line)]
        self.assertEqual([line for line in logged if f"status of {self.expected_refusal}" not in line], [])

    def matching(self, selector, text=""):
        elements = self.browser.find_elements(By.CSS_SELECTOR, selector)
        return [found for found in elements if text in found.text]

    def find(self, selector, text=""):
        """Waits for an element that contains the text."""
        def look():
            try:
                return self.matching(selector, text)
            except StaleElementReferenceException:
                return None

        return harness.wait_until(look, f"{selector} with {text!r}")[0]

    def expect(self, selector, texts):
        script = "return [...document.querySelectorAll(arguments[0])].map((found) => found.textContent)"
        harness.wait_until(lambda: self.browser.execute_script(script, selector) == texts, f"{texts}")

    def log_in(self, user="ann", password=PASSWORD):
        for name, value in (("user", user), ("password", password)):
            self.find(f"[name={name}]").clear()
            self.find(f"[name={name}]").send_keys(value)
        self.find("[name=password]").send_keys(Keys.ENTER)

    def log_out(self):
        self.has_logged_out = True
        self.find("button", "Log out").click()
        self.find("h1", "Log in")

    def open(self, page, user="ann"):
        self.log_in(user)
        self.find("button", "Log out")
        self.browser.get(f"{self.server.endpoint}/ui/#/{page}")

    def screenshot(self, name):
        if folder := os.environ.get("PEERQ_TEST_SCREENSHOTS"):
            self.browser.save_screenshot(f"{folder}/{name}.png")

    def resize(self, width, height):
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
        self.addCleanup(self.browser.execute_cdp_cmd, "Emulation.clearDeviceMetricsOverride", {})

    def on_first_screen(self, selector, text):
        """Waits for the element, and checks that all of it is visible without scrolling."""
        element = self.find(selector, text)
        beyond = self.browser.execute_script("""
            const box = arguments[0].getBoundingClientRect();
            return {scrolled: scrollY, above: -box.top, below: box.bottom - innerHeight,
                    right: box.right - innerWidth, page: document.documentElement.scrollWidth - innerWidth};
            """, element)
        self.assertLessEqual(max(beyond.values()), 0, f"{selector} with {text!r}: {beyond}")
        return element

    def reject_all(self, queue):
        kept = self.server.tool_json("receive", queue, "-n", "1000", "--keep", "--visibility-timeout", "1h")
        self.server.tool("reject", queue, *(one["receipt"] for one in kept), "--reason", "card declined")

    def create(self, queue, *options, bodies=()):
        self.server.tool("queue", "create", queue, *options)
        if bodies:
            self.server.tool("send", queue, *bodies)


class SingleNode(BrowserTest):
    def test_login_and_logout(self):
        self.expected_refusal = 401
        self.find(".login", "user add")
        self.log_in(password="wrong")
        self.find("[role=alert]", "password is wrong")
        self.screenshot("login")
        self.open("cluster")
        self.find(".tiles", "Single node")
        self.assertEqual(self.browser.execute_script("return document.cookie"), "")
        self.log_out()
        self.browser.refresh()
        self.find("h1", "Log in")

    def test_the_bridge_of_another_process_is_shown_with_its_error(self):
        self.create("outbox", bodies=["one"])
        self.addCleanup(self.server.tool, "queue", "delete", "outbox")
        bridge = self.server.spawn("bridge", [harness.TOOL, "--server", self.server.peers[0].address,
                                              "bridge", "outbox", "--exec", "echo '<b>down</b>'"])
        self.addCleanup(bridge.stop)
        self.open("queues")
        self.find(".banner", "Bridge exec of queue outbox is not forwarding: offline")
        self.find("[data-key=bridges] td", "<b>down</b>").click()
        self.screenshot("bridges")

    def test_a_dead_letter_is_found_by_its_sqs_id_and_shows_its_expiry(self):
        self.create("sought.dead", "--retention", "1h")
        self.create("sought", "--dead-letter-queue", "sought.dead")
        for queue in ("sought.dead", "sought"):
            self.addCleanup(self.server.tool, "queue", "delete", queue)
        url = self.sqs.get_queue_url(QueueName="sought")["QueueUrl"]
        message_id = self.sqs.send_message(QueueUrl=url, MessageBody="x")["MessageId"]
        self.reject_all("sought")
        self.expected_refusal = 404
        self.open("queues/sought")
        self.find("button", "Find by id").click()
        self.find("[name=message]").send_keys(message_id, Keys.ENTER)
        self.find("dialog .notice", "It expires at")
        self.find("dialog dd", message_id)
        self.screenshot("found")

    def test_depth_changes_without_disturbing_focus_or_selection(self):
        self.create("live", bodies=["one"])
        self.create("other")
        self.open("queues")
        self.find("[data-key=other]")
        search = self.find("[type=search]")
        search.send_keys("IV")
        harness.wait_until(lambda: not self.browser.find_elements(By.CSS_SELECTOR, "[data-key=other]"))
        self.server.tool("send", "live", "two")
        self.find("[data-key=live] td:nth-child(2)", "2")
        self.assertEqual(self.browser.switch_to.active_element, search)
        link = self.find("td a", "live")
        self.browser.execute_script("getSelection().selectAllChildren(arguments[0])", link)
        self.server.tool("send", "live", "three")
        self.find("[data-key=live] td:nth-child(2)", "3")
        self.assertEqual(self.browser.execute_script("return String(getSelection())"), "live")

    def test_a_send_shows_in_the_rate_chart(self):
        def heights(line):
            points = self.browser.execute_script(
                "return document.querySelector(arguments[0])?.getAttribute('points') ?? ''",
                f"polyline.{line}")
            return {100 - float(point.split(",")[1]) for point in points.split()}

        self.create("rates")
        self.open("queues/rates")
        self.find("h1", "rates")
        harness.wait_until(lambda: heights("added") == {0})
        self.server.tool("send", "rates", "one", "two")
        harness.wait_until(lambda: max(heights("added")) > 0)
        self.assertEqual(heights("received"), {0})

    def test_why_a_message_waits(self):
        self.create("later", "--delay", "1h", bodies=["one"])
        self.open("queues/later")
        self.find("button", "Pause").click()
        self.find("dialog button", "Pause").click()
        self.find("h1", "paused")
        self.find("a.link").send_keys(Keys.ENTER)
        self.find("dialog", "The message is delayed until")
        self.find("dialog", "The queue is paused")
        self.screenshot("why")
        self.server.tool("queue", "resume", "later")
        harness.wait_until(lambda: "paused" not in self.find("dialog").text)

    def test_redrive(self):
        self.create("payments", "--dead-letter-queue", "payments-failed", bodies=['{"order": 1041}'])
        self.reject_all("payments")
        self.open("dead-letters")
        self.find("h1", "Dead letters")
        self.find("[data-key=payments-failed] td.wrap", "payments")
        self.find("td a", "payments-failed").click()
        self.find("td", "card declined")
        self.screenshot("dead-letter")
        self.find("button", "Redrive").click()
        self.screenshot("redrive")
        self.find("dialog button", "Redrive").click()
        self.find("[data-key=Moved]", "1 of 1")
        self.assertEqual(self.server.stats("payments")["ready"], 1)

    def test_a_dead_letter_is_read_and_deleted(self):
        body = '{"id":12345678901234567890123,"id":[1.10,{}],"note":"<b>a\\",[\u202e"}'
        self.create("mail", "--dead-letter-queue", "mail-failed", bodies=[body])
        self.reject_all("mail")
        self.open("queues/mail-failed")
        self.resize(375, 667)
        self.find(".tiles", "Dead letters")  # The layout changes once a sample has the new queue.
        self.on_first_screen("td a", "mail")
        self.screenshot("queue-375")
        self.find("a.link").click()
        self.find("dialog .notice.bad", "Rejected in mail after 1 attempt: card declined")
        self.assertNotIn("Nothing holds it back", self.find("dialog").text)
        self.assertEqual(self.find("dialog pre").text.split("\n"), [
            '{', '  "id": 12345678901234567890123,', '  "id": [', '    1.10,', '    {}', '  ],',
            '  "note": "<b>a\\",[U+202E"', '}'])
        self.find("button", "Show as sent").click()
        self.find("dialog pre", body.replace("\u202e", "U+202E"))
        self.find("dialog button", "Delete").click()
        self.find("dialog button.danger").click()
        self.find(".empty", "No messages")
        self.assertEqual(self.matching("dialog"), [])
        self.assertEqual([self.server.stats(queue)["ready"] for queue in ("mail", "mail-failed")], [0, 0])

    def test_a_topic_leads_to_its_subscriber_whose_running_job_is_stopped(self):
        self.server.tool("topic", "create", "edits")
        self.server.tool("topic", "subscribe", "edits", "indexer", "--subject", "<b>page.",
                         "--deduplication-mode", "keep_last")
        self.server.tool("publish", "edits", "text", "--subject", "<b>page.7")
        self.server.tool("publish", "edits", "a", "b")
        self.server.tool("receive", "indexer", "--keep", "--visibility-timeout", "1h")
        self.open("topics")
        self.find("td code", "<b>page.")
        self.assertEqual([cell.text for cell in self.matching("td.number")], ["3", "2"])
        self.screenshot("topics")
        self.find("td a", "indexer").click()
        self.find("dd", "The last is kept")
        self.find("a.link").click()
        self.find("dialog dd", "<b>page.7")
        self.find("dialog button", "Stop job").click()
        self.find("dialog button.danger").click()
        self.find(".empty", "No messages")
        self.assertEqual(self.server.stats("indexer")["cancelled"], 1)

    def test_a_dead_letter_without_a_source_is_retried_in_another_queue(self):
        self.expected_refusal = 404
        self.create("retired", "--dead-letter-queue", "retired-failed", bodies=["one"])
        self.create("successor")
        self.reject_all("retired")
        self.server.tool("queue", "delete", "retired")
        self.open("queues/retired-failed")
        self.resize(375, 667)
        self.find("a.link").click()
        self.find("dialog button", "Retry elsewhere")
        self.assertEqual(self.matching("dialog button", "Retry in retired"), [])
        self.browser.execute_script("scrollTo(0, 0)")  # the click on the message may have scrolled the page
        self.screenshot("retry-375")
        self.on_first_screen("dialog button", "Retry elsewhere").click()
        self.find("[name=target]").send_keys("success", Keys.ENTER)
        self.find("dialog form [role=alert]", "success")
        self.screenshot("retry-elsewhere-375")
        self.find("[name=target]").send_keys("or", Keys.ENTER)
        self.find("#toast", "ready in successor")
        self.find(".empty", "No messages")
        self.assertEqual(self.matching("dialog"), [])
        self.assertEqual([one["body"] for one in self.server.tool_json("receive", "successor")], ["one"])

    def test_groups_schedules_limits_and_consumers(self):
        self.create("ledger", "--type", "fifo", "--max-messages", "500", "--rate", "20")
        self.server.tool("send", "ledger", "one", "two", "--group", "<acme>")
        self.server.tool("group", "park", "ledger", "<acme>")
        self.server.tool("schedule", "set", "ledger", "close", "@yearly", "close the books", "--group", "all")
        receiver = self.server.spawn("receiver", [harness.TOOL, "--server", self.server.peers[0].address,
                                                  "receive", "ledger", "--wait", "10m"])
        self.open("queues/ledger")
        self.find(".tiles [data-key=Parked]", "1 group")
        self.find("[data-key=limits]", "2 of 500")
        self.find("[data-key=limits]", "20 per second")
        self.find("[data-key=schedules] td", "@yearly")
        self.find("[data-key=consumers]", "1 receive")
        self.assertNotRegex(self.find("main").text, r"Parked\s0")
        self.screenshot("queue")
        self.find("[data-key=groups] td", "<acme>")
        self.find("[data-key=groups] button", "Resume").click()
        self.find("dialog button", "Resume").click()
        receiver.wait_for("one")

    def test_retry_delays_are_ended(self):
        self.create("slow", bodies=["one", "two"])
        for _ in range(2):
            receipt = json.loads(self.server.tool("--json", "receive", "slow", "--keep"))["receipt"]
            self.server.tool("nack", "slow", receipt, "--delay", "1h")
        self.open("queues/slow")
        self.find("[data-key=messages] a.link").click()
        self.find("dialog button", "Retry now").click()
        self.find(".tiles [data-key=Ready]", "1")
        self.find("main .actions button", "Retry now").click()
        self.find("dialog button", "Retry now").click()
        self.find("#toast", "Ended 1 retry delay")
        self.assertEqual(self.server.stats("slow")["ready"], 2)

    def test_purge_needs_the_name(self):
        self.create("old", bodies=["one", "two"])
        self.open("queues/old")
        self.find("button", "Purge").click()
        self.find("[name=confirm]").send_keys("ol", Keys.ENTER)
        self.server.tool("send", "old", "three")
        self.find(".tiles [data-key=Ready]", "3")
        self.screenshot("purge")
        self.find("[name=confirm]").send_keys("d", Keys.ENTER)
        self.find("#toast", "Purged 3 messages")
        self.find(".empty", "No messages")
        self.assertEqual(self.server.stats("old")["ready"], 0)

    def test_markup_stays_text(self):
        markup = "<script>window.ran = 1</script><img src=x onerror='window.ran = 1'>"
        self.create("markup")
        self.server.tool("send", "markup", markup + "\u202e\x1b", "--attribute", "<i>=<u>value</u>")
        self.open("queues/markup")
        self.find("a.link").click()
        self.assertEqual(self.find("dialog pre").text, markup + "U+202EU+001B")
        self.find("dialog td", "<u>value</u>")
        self.screenshot("markup")
        self.assertEqual(self.matching(":is(main, dialog) :is(script, img, i, u)"), [])
        self.assertIsNone(self.browser.execute_script("return window.ran"))

    def test_rights_hide_buttons_and_removal_ends_the_session(self):
        self.expected_refusal = 401
        self.create("watched", bodies=["one"])
        self.server.add_user("bob", {"watched": "look"}, password=PASSWORD)
        self.open("queues/watched", user="bob")
        self.find("a.link")
        self.assertEqual(self.matching("main .actions button") + self.matching("nav a", "Cluster"), [])
        self.server.tool("user", "remove", "bob")
        self.find("h1", "Log in")


class Routing(BrowserTest):
    screens = ((1280, 720), (375, 667))

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        tool = cls.server.tool
        tool("topic", "create", "orders")
        tool("topic", "subscribe", "orders", "billing", "--subject", "<i>paid.", "--max-messages", "2")
        tool("topic", "subscribe", "orders", "outbox")
        tool("publish", "orders", "one", "two", "--subject", "<i>paid.eu")
        tool("topic", "create", "refunds")
        tool("topic", "subscribe", "refunds", "ledger", "--subject", "refund.")
        tool("publish", "refunds", "one", "--subject", "refnud.eu")
        bridge = cls.server.spawn("bridge", [harness.TOOL, "--server", cls.server.peers[0].address,
                                             "bridge", "outbox", "--exec", "echo '<i>down</i>'"])
        cls.addClassCleanup(bridge.stop)

    def expect_on_first_screens(self, name, *expected):
        for width, height in self.screens:
            self.resize(width, height)
            # A line that appears later would move the others.
            for selector, text in expected:
                self.find(selector, text)
            self.screenshot(f"{name}-{width}")
            for selector, text in expected:
                self.on_first_screen(selector, text)
        self.assertEqual(self.matching("main i"), [])

    def test_a_full_queue_an_unmatched_topic_and_an_offline_bridge_are_on_the_first_screen(self):
        self.log_in()
        self.expect_on_first_screens(
            "routing",
            (".banner p", "Queue billing is full"),
            (".banner p", "Messages to topic refunds matched no subscriber"),
            (".banner p", "Bridge exec of queue outbox is not forwarding: offline"),
            (".banner p", "<i>down</i>"))
        self.find("tbody tr:first-child[data-key=billing] .badge", "full")
        error = self.find("[data-key=bridges] td:last-child", "<i>down</i>")
        self.assertLessEqual(error.rect["x"] + error.rect["width"], 375)
        error.click()
        self.screenshot("routing-bridge-375")

    def test_subscribers_have_figures_and_name_their_topic_and_bridge(self):
        self.open("topics")
        self.expect_on_first_screens("routing-topics", ("[data-key=billing]", "2 ready · 0 in flight"),
                                     ("[data-key=billing] .badge", "full"),
                                     ("[data-key=refunds] .badge", "matches nobody"))
        self.find("td a", "outbox").click()
        self.expect_on_first_screens("routing-queue", (".routes", "Subscribes to topic orders"),
                                     (".routes", "Source of bridge exec"), (".banner", "<i>down</i>"))
        self.find(".routes a", "orders").click()
        self.find("td a", "billing").click()
        self.find("h1 .badge", "full")
        self.assertEqual(self.find(".routes").text, "Subscribes to topic orders <i>paid.…")

    def test_marks_follow_the_size_limit_and_the_latest_messages(self):
        self.create("images", "--max-message-size", "1000", "--max-bytes", "2000", bodies=["x" * 800] * 2)
        self.server.tool("topic", "create", "uploads")
        self.server.tool("publish", "uploads", "one", "two")
        self.log_in()
        self.find(".banner", "Queues billing, images are full")
        self.find(".banner", "topics refunds, uploads matched")
        self.server.tool("queue", "update", "images", "--max-bytes", "3000")
        self.server.tool("topic", "subscribe", "uploads", "thumbnails")
        self.server.tool("publish", "uploads", "three")
        self.find(".banner", "Queue billing is full")
        self.find(".banner", "topic refunds matched")

    def test_marks_and_figures_need_rights(self):
        rights = {"billing": "send", "refunds": "send", "outbox": "send"}
        self.server.add_user("bob", rights, password=PASSWORD)
        self.log_in("bob")
        self.assertNotIn("full", self.find("[data-key=billing]").text)
        self.find(".banner.good")
        self.find("td a", "outbox").click()
        self.find("[data-key=limits]")
        self.assertEqual(self.matching(".routes, .banner, [data-key=bridges]"), [])
        self.find("nav a", "Topics").click()
        self.assertNotRegex(self.find("[data-key=refunds]").text, "ready|nobody")

    def test_dead_letters_are_not_in_the_ready_column(self):
        self.create("mail", "--dead-letter-queue", "mail-failed", bodies=["one"] * 9)
        self.reject_all("mail")
        self.log_in()
        self.find(".tiles [data-key='Dead letters']", "9")
        self.assertEqual(self.find("[data-key=mail-failed] td:nth-child(2)").text, "0")
        self.find("[data-key=mail-failed] .badge", "9 dead letters")
        self.find("th button", "Ready").click()
        self.find("th[aria-sort]", "Ready")
        self.find("tbody tr:first-child[data-key=billing]")


class FormerDeadLetterQueues(BrowserTest):
    def expect_totals(self, ready, dead_letters):
        self.find(".tiles [data-key=Ready] dd", ready)
        self.find(".tiles [data-key='Dead letters'] dd", dead_letters)

    def test_dead_letters_are_counted_without_their_source(self):
        for queue, count in (("deleted", 200), ("changed", 30)):
            self.create(queue, "--dead-letter-queue", f"{queue}-failed", bodies=["one"] * count)
            self.reject_all(queue)
        self.log_in()
        self.expect_totals(ready="0", dead_letters="230")
        self.server.tool("queue", "delete", "deleted")
        self.server.tool("queue", "update", "changed", "--dead-letter-queue", "new-failed")
        # Only a sample from after the changes has this message.
        self.server.tool("send", "changed", "live")
        self.find("[data-key=changed] td:nth-child(2)", "1")
        self.assertIn("230", self.find(".tiles [data-key='Dead letters']").text)

        self.browser.get("about:blank")
        [peer] = self.server.peers
        peer.process.stop()
        peer.start()
        peer.wait_until_listening()
        self.browser.get(f"{self.server.endpoint}/ui/")
        self.log_in()
        self.expect_totals(ready="1", dead_letters="230")

        self.server.tool("queue", "purge", "deleted-failed")
        self.server.tool("send", "deleted-failed", input="live\n" * 76)
        self.expect_totals(ready="77", dead_letters="30")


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


class Incident(BrowserTest):
    peers = 3

    def test_the_first_screen_leads_to_the_problem(self):
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda number: self.sqs.create_queue(QueueName=f"app-{number:03}"), range(300)))
        self.create("orders", "--placement", "spread", "--partitions", "2")
        self.create("payments", "--dead-letter-queue", "payments-failed",
                    bodies=[f'{{"order":{1000 + number},"amount":19.90}}' for number in range(120)])
        self.reject_all("payments")
        self.server.tool("send", "orders", input="order\n" * 19_871)
        self.server.tool("send", "app-007", input="job\n" * 9)
        lost = next(peer for peer in self.server.peers[1:] if peer is not self.server.leader())
        lost.kill()

        self.log_in()
        for width, height in ((375, 667), (1280, 720)):
            self.resize(width, height)
            self.find(".banner", "2 of 3 peers reachable")
            self.find(".banner", "2 of 2 shards have too few working replicas")
            self.on_first_screen(".banner.bad", f"({lost.address}) is unreachable")
            self.on_first_screen(".tiles [data-key=Ready]", "19,880")
            self.on_first_screen(".tiles [data-key='Dead letters']", "120")
            self.screenshot(f"incident-{width}")
        self.find("h2", "303 queues")
        names = [cell.text for cell in self.matching("td.name a")[:3]]
        self.assertEqual(sorted(names[:2]) + names[2:], ["orders", "payments-failed", "app-007"])

        self.find(".tiles [data-key='Dead letters'] a", "payments-failed").click()
        self.on_first_screen("a.link", "").click()
        retry = self.on_first_screen("dialog button", "Retry in payments")
        self.screenshot("dead-letter-1280")
        retry.click()
        self.find("#toast", "ready in payments again")
        self.find(".tiles [data-key='Dead letters']", "119")
        [retried] = self.server.tool_json("receive", "payments")
        self.assertEqual(retried["body"], '{"order":1000,"amount":19.90}')

        self.find("nav a", "Queues").click()
        self.find("th button", "Name").click()
        self.find("tbody tr:first-child", "app-000")
        self.find("th button", "Name").click()
        self.find("tbody tr:first-child", "payments-failed")


class ThreePeers(BrowserTest):
    peers = 3

    def test_moves(self):
        self.create("moved", "--placement", "spread")
        self.open("cluster")
        self.find("[data-key=Moves]", "No shard is moving")
        # A real move ends between two refreshes, so the server's answer is edited.
        self.browser.execute_script("""
            const real = fetch;
            window.fetch = async (...call) => {
              const cluster = await (await real(...call)).json();
              Object.assign(cluster.shards[0].replicas[0], { stage: "leaving", peer: "11" });
              Object.assign(cluster.shards[0].replicas[1],
                            { stage: "joining", peer: "22", lag_bytes: "512" });
              return new Response(JSON.stringify(cluster));
            };""")
        row = self.find("[data-key=Moves] tbody tr")
        self.assertEqual(row.text.split()[1:], ["11", "22", "512", "B"])

    def test_peers_shards_and_loss_of_quorum(self):
        self.create("events", "--placement", "spread", "--partitions", "4")
        [home] = [one["peer"] for one in self.server.tool_json("cluster", "status")
                  if one.get("address") == self.server.peers[2].address]
        self.create("elsewhere", "--durability", "memory", "--home", home, bodies=["one", "two"])
        self.open("queues")
        self.find("[data-key=elsewhere] td:nth-child(2)", "2")
        self.find(".banner", "3 of 3 peers reachable")
        self.find("nav a", "Cluster").click()
        self.find(".tiles", "3 of 3")
        self.find("[data-key=Peers] td", "Leader")
        self.assertEqual(len(self.matching("[data-key=Peers] tbody tr")), 3)
        self.find("[data-key=Shards] tbody tr")
        self.screenshot("cluster")
        self.expected_refusal = 503
        for peer in self.server.peers[1:]:
            peer.kill()
        self.find(".tiles", "No quorum")
        self.screenshot("no-quorum")
        self.find("nav a", "Queues").click()
        self.find(".banner.bad", "No quorum")
        self.find("tbody tr:first-child[data-key=elsewhere]", "unavailable")


if __name__ == "__main__":
    harness.main()
