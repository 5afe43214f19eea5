"""Topics, bridges and dead-letter queues on the dashboard, in headless Chromium."""

import harness
from test_dashboard import PASSWORD, BrowserTest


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


if __name__ == "__main__":
    harness.main()
