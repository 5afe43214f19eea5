"""The dashboard in headless Chromium. Screenshots go to the folder PEERQ_TEST_SCREENSHOTS, if that is set."""

import json
import os
import shutil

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


if __name__ == "__main__":
    harness.main()
