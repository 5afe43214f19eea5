"""The dashboard in headless Chromium. Screenshots go to the folder PEERQ_TEST_SCREENSHOTS, if that is set."""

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
        options.add_argument("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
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
        self.browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.browser.get(f"{self.server.endpoint}/ui/")

    def tearDown(self):
        self.browser.get("about:blank")
        logged = [entry["message"] for entry in self.browser.get_log("browser")]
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

    def log_in(self, user="ann", password=PASSWORD):
        for name, value in (("user", user), ("password", password)):
            self.find(f"[name={name}]").clear()
            self.find(f"[name={name}]").send_keys(value)
        self.find("[name=password]").send_keys(Keys.ENTER)

    def open(self, page, user="ann"):
        self.log_in(user)
        self.find("button", "Log out")
        self.browser.get(f"{self.server.endpoint}/ui/#/{page}")

    def screenshot(self, name):
        if folder := os.environ.get("PEERQ_TEST_SCREENSHOTS"):
            self.browser.save_screenshot(f"{folder}/{name}.png")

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
        self.find("button", "Log out").click()
        self.find("h1", "Log in")
        self.browser.refresh()
        self.find("h1", "Log in")

    def test_depth_changes_without_disturbing_focus_or_selection(self):
        self.create("live", bodies=["one"])
        self.create("other")
        self.open("queues")
        self.find("[data-key=other]")
        search = self.find("[type=search]")
        search.send_keys("li")
        harness.wait_until(lambda: not self.browser.find_elements(By.CSS_SELECTOR, "[data-key=other]"))
        self.server.tool("send", "live", "two")
        self.find("[data-key=live] td:nth-child(2)", "2")
        self.assertEqual(self.browser.switch_to.active_element, search)
        link = self.find("td a", "live")
        self.browser.execute_script("getSelection().selectAllChildren(arguments[0])", link)
        self.server.tool("send", "live", "three")
        self.find("[data-key=live] td:nth-child(2)", "3")
        self.find(".legend", "Ready 3")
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
        self.find("button.link").send_keys(Keys.ENTER)
        self.find("dialog", "The message is delayed until")
        self.find("dialog", "The queue is paused")
        self.screenshot("why")
        self.server.tool("queue", "resume", "later")
        harness.wait_until(lambda: "paused" not in self.find("dialog").text)

    def test_redrive(self):
        self.create("payments", "--dead-letter-queue", "payments-failed", bodies=['{"order": 1041}'])
        [kept] = self.server.tool_json("receive", "payments", "--keep", "--visibility-timeout", "1h")
        self.server.tool("reject", "payments", kept["receipt"], "--reason", "card declined")
        self.open("dead-letters")
        self.find("h1", "Dead letters")
        self.find("td a", "payments-failed").click()
        self.find("td", "card declined")
        self.screenshot("dead-letter")
        self.find("button", "Redrive").click()
        self.screenshot("redrive")
        self.find("dialog button", "Redrive").click()
        self.find("[data-key=Moved]", "1 of 1")
        self.assertEqual(self.server.stats("payments")["ready"], 1)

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
        self.find("button.link").click()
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
        self.find("button.link")
        self.assertEqual(self.matching("main .actions button") + self.matching("nav a", "Cluster"), [])
        self.server.tool("user", "remove", "bob")
        self.find("h1", "Log in")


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
        self.open("cluster")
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


if __name__ == "__main__":
    harness.main()
