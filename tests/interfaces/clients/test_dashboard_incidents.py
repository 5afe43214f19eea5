"""Finding a fault from the dashboard, in headless Chromium."""

import contextlib
import re

from selenium.webdriver.common.keys import Keys

import harness
from test_dashboard import PASSWORD, BrowserTest


class Incidents(BrowserTest):
    @contextlib.contextmanager
    def frozen_server(self):
        process = self.server.peers[0].process
        process.freeze()
        try:
            yield
        finally:
            process.thaw()

    def fail_next(self, queue, verb, *options, count=1):
        """Receives messages, settles them with `verb`, and returns their ids."""
        kept = self.server.tool_json("receive", queue, "-n", count, "--keep", "--visibility-timeout", "1h")
        self.server.tool(verb, queue, *(one["receipt"] for one in kept), *options)
        return [one["id"] for one in kept]

    def expect_buttons(self, *texts):
        self.expect("main > .heading button", list(texts))

    def test_the_sources_of_dead_letters_are_counted_filtered_and_named(self):
        for number in range(10):
            self.create(f"svc{number}", "--dead-letter-queue", "shared")
        for queue, count in (("svc2", 1), ("svc7", 3), ("svc9", 2)):
            self.server.tool("send", queue, *[f"for {queue}"] * count)
            self.reject_all(queue)
        sources = "svc7 (3), svc9 (2), svc2 (1)"
        self.open("dead-letters")
        self.find("[data-key=shared] td", f"Failed in {sources}")
        self.screenshot("sources-list")
        self.find("td a", "shared").click()
        self.find(".routes", f"Failed in {sources}")
        self.find(".routes a", "svc7").click()
        self.expect("td code", ["for svc7"] * 3)
        self.screenshot("sources-search")
        self.find("button", "Retry all").click()
        confirm = self.find("dialog button", "Retry 3 messages")
        self.assertEqual(self.find("dialog [data-key='Failed in'] dd").text, "svc7 (3)")
        self.screenshot("sources-retry")
        confirm.click()
        self.find("dialog button", "Close").click()
        self.find("a", "Show all").click()
        self.find("main .sources", "Failed in svc9 (2), svc2 (1)")

        self.find("a", "Queue details").click()
        self.find("button", "Redrive").click()
        self.find("dialog", "They failed in svc9 (2), svc2 (1).")
        self.find("option", "svc2").click()
        self.screenshot("sources-redrive")
        self.find("dialog button", "Redrive").click()
        self.find("[data-key=redrive]", "Last redrive")
        ready = [self.server.stats(queue)["ready"] for queue in ("svc2", "svc7", "svc9", "shared")]
        self.assertEqual(ready, [1, 3, 0, 2])

    def test_a_frozen_server_shows_the_age_of_its_figures(self):
        def age():
            notice = self.find("[role=alert]", "does not answer")
            return int(re.search(r"What you see is (\d+) s old", notice.text)[1])

        self.log_in()
        self.find(".banner.good")
        self.find(".tiles")
        with self.frozen_server():
            first = age()
            self.assertGreaterEqual(first, 5)
            harness.wait_until(lambda: age() > first, "the age to grow")
            self.expect(".banner.good", [])
            self.screenshot("frozen")
        self.find(".banner.good")
        self.expect(".stale", [])

    def test_a_purge_that_was_sent_cannot_be_cancelled(self):
        self.create("slow", bodies=["one", "two"])
        self.open("queues/slow")
        self.find("button", "Purge").click()
        self.find("[name=confirm]").send_keys("slow")
        with self.frozen_server():
            self.find("dialog button", "Purge").click()
            self.find("dialog button", "Cancel").click()
            self.find("dialog", "The request has been sent, and cannot be cancelled.")
            self.find("[name=confirm]").send_keys(Keys.ESCAPE)
            self.find("dialog[open]")
            self.screenshot("purge-sent")
            self.browser.back()
            self.find("#toast", "cannot be cancelled")
        self.find("#toast", "Purged 2 messages")

    def test_stuck_groups_come_first_with_their_reason_and_message(self):
        self.create("ordered", "--type", "fifo")
        self.server.tool("send", "ordered", "--group", "busy", input="job\n" * 1_100)
        self.server.tool("receive", "ordered", "--keep", "--visibility-timeout", "1h")
        self.server.tool("send", "ordered", "bad", "second", "--group", "y-parked")
        [parked] = self.fail_next("ordered", "reject", "--reason", "<b>no such account")
        self.assertEqual(self.server.stats("ordered")["held_by"], "parked group")
        self.server.tool("send", "ordered", "late", "later", "--group", "z-delayed")
        delayed, _ = self.fail_next("ordered", "nack", "--delay", "1h", "--reason", "HTTP 503", count=2)
        for number in range(10):
            self.server.tool("send", "ordered", "job", "--group", f"g{number}")

        table = self.server.tool("group", "list", "ordered").splitlines()
        self.assertRegex(table[1], f"^y-parked .* {parked} +<b>no such account$")
        self.assertRegex(table[2], f"^z-delayed .* {delayed} +HTTP 503$")
        self.open("queues/ordered")
        names = "[data-key=groups] td.name"
        self.expect(names, ["y-parked", "z-delayed", "busy", *(f"g{number}" for number in range(7))])
        self.screenshot("groups")
        self.find("[data-key=groups] button", "Next").click()
        self.expect(names, ["g7", "g8", "g9"])
        self.find("[data-key=groups] button", "Previous").click()
        self.find("[data-key=groups] tbody tr:first-child", "<b>no such account")
        self.find("[data-key=groups] a.link", parked[-8:]).click()
        self.find("dialog pre", "bad")
        self.find("dialog button", "Close").click()

        self.server.tool("group", "unpark", "ordered", "y-parked")
        self.assertEqual(self.server.stats("ordered")["held_by"], "group retry")
        self.assertIn("HTTP 503", self.find("[data-key=groups] tbody tr:first-child", "z-delayed").text)
        self.expect_buttons("Retry now", "Pause", "Purge")
        self.find("[data-key=groups] a.link", delayed[-8:]).click()
        self.find("dialog button", "Retry now").click()
        self.expect_buttons("Pause", "Purge")
        self.assertEqual(self.server.stats("ordered")["held_by"], "group")

    def test_retries_differ_from_scheduled_jobs_and_buttons_can_act(self):
        self.create("jobs", "--dead-letter-queue", "jobs-failed")
        self.server.tool("send", "jobs", "scheduled", "--delay", "2h")
        self.server.tool("send", "jobs", "failing", "hopeless")
        self.fail_next("jobs", "nack", "--delay", "1h", "--reason", "HTTP 429")
        self.reject_all("jobs")
        self.open("queues/jobs")
        self.assertRegex(self.find("tr", "failing").text, r"Waits for a retry\s+until .*\d:\d\d.*\s+HTTP 429")
        self.assertRegex(self.find("tr", "scheduled").text, r"Scheduled\s+until .*\d:\d\d")
        self.expect_buttons("Retry now", "Pause", "Purge")
        self.screenshot("retries")
        self.server.tool("retry-now", "jobs", "--all")
        self.server.tool("redrive", "jobs-failed")
        self.server.tool("send", "jobs-failed", "no dead letter")
        self.find(".tiles [data-key=Ready]", "2")
        self.expect_buttons("Pause", "Purge")
        self.find("dd a", "jobs-failed").click()
        self.find("td", "no dead letter")
        self.expect_buttons("Pause", "Purge")

    def left_edges(self, selector, words):
        """Where each word is drawn in the element."""
        return self.browser.execute_script("""
            const walker = document.createTreeWalker(arguments[0], NodeFilter.SHOW_TEXT);
            const nodes = [];
            while (walker.nextNode()) nodes.push(walker.currentNode);
            return arguments[1].map((word) => {
              const node = nodes.find(({ data }) => data.includes(word));
              const range = new Range();
              range.setStart(node, node.data.indexOf(word));
              range.setEnd(node, range.startOffset + word.length);
              return range.getBoundingClientRect().left;
            });""", self.find(selector), words)

    def test_text_appears_as_typed(self):
        family = "\U0001f469\u200d\U0001f469\u200d\U0001f467 \u2764\ufe0f\u200d\U0001f525"
        scotland = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"
        typed = f'خطأ جديد\n["علي","عمر",17]\nمی\u200cخواهم {{"a":1,"b":2}}\n{family} {scotland}\n'
        self.create("texts", bodies=[typed + "ad\u200dmin\U000e0061"])
        self.open("queues/texts")
        self.find(".link").click()
        self.expect("dialog pre", [typed + "adU+200DminU+E0061"])
        self.screenshot("texts")
        for words in (["جديد", "خطأ"], ["[", "علي", "عمر", "17"], ["خواهم", '"a"', '"b"']):
            edges = self.left_edges("dialog pre", words)
            self.assertEqual(edges, sorted(edges), words)

    def expect_to_fit(self, name):
        self.screenshot(f"narrow-{name}")
        self.assertEqual(self.browser.execute_script("""
            return [...document.querySelectorAll("html, .scroll, dialog, .card")]
              .filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.innerText);"""), [], name)

    def test_long_names_and_parked_messages_fit_a_phone(self):
        source, failed, plain, fifo, topic = (letter * 80 for letter in "mnopq")
        self.create(source, "--dead-letter-queue", failed)
        self.server.tool("topic", "create", topic)
        self.server.tool("topic", "subscribe", topic, source, "--subject", "w" * 80)
        self.server.tool("schedule", "set", source, "w" * 60, "@yearly", "body")
        self.create(plain)
        self.create(fifo, "--type", "fifo")
        for queue in (source, plain, fifo):
            self.server.tool("send", queue, "w" * 200, "--group", "w" * 100, "-a", f"{topic}={topic}")
            self.fail_next(queue, "reject", "--reason", "w" * 200)
        self.resize(390, 1600)
        self.log_in()
        self.find(f"[data-key={plain}] .badge", "1 parked")
        self.expect_to_fit("queues")
        for name, page, selector, text in (
                ("parked", f"queues/{plain}", "h1", "1 parked"),
                ("parked-search", f"dead-letters/{plain}?parked=true", ".reasons a", "www"),
                ("groups", f"queues/{fifo}", "[data-key=groups] td", "Rejected"),
                ("blocked", f"queues/{fifo}", "[data-key=messages] td", "Group parked"),
                ("source", f"queues/{source}", "[data-key=schedules]", "@yearly"),
                ("topics", "topics", "td", topic),
                ("dead-letters", "dead-letters", "td", f"Failed in {source}"),
                ("search", f"dead-letters/{failed}", ".sources", source),
                ("failed", f"queues/{failed}", ".routes", f"Failed in {source}")):
            self.browser.get(f"{self.server.endpoint}/ui/#/{page}")
            self.find(selector, text)
            self.expect_to_fit(name)
        self.find("button", "Redrive").click()
        self.find("option", source)
        self.expect_to_fit("redrive")
        self.find("dialog button", "Cancel").click()
        self.find(".link").click()
        self.find("dialog button", f"Retry in {source}")
        self.expect_to_fit("message")

    def test_a_session_that_ends_changes_nothing_and_resumes_on_its_page(self):
        self.expected_refusal = 401
        self.create("private", bodies=["secret"])
        self.server.add_user("bob", {"private": "look manage"}, password=PASSWORD)
        self.open("queues/private", user="bob")
        self.find("button", "Purge").click()
        self.find("[name=confirm]").send_keys("private")
        self.server.tool("user", "update", "bob", "--new-password-file", "-", input="another password")
        self.find("#toast", "Your session has ended")
        self.find("h1", "Log in")
        self.expect("dialog", [])
        self.assertNotRegex(self.browser.page_source, "private|secret")
        # The refusal of a call from before the new login arrives only after it.
        self.browser.execute_script("""
            const [real, gate] = [fetch, Promise.withResolvers()];
            const { call } = await import(new URL("api.js", location.href));
            const refusal = await real("api/health", { method: "POST", headers: { "X-Peerq-Dashboard": "1" },
                                                       body: "{}" });
            window.fetch = () => gate.promise;
            const late = call("health").catch((error) => error.code);
            window.fetch = real;
            window.deliver = () => (gate.resolve(refusal), late);""")
        self.log_in("bob", "another password")
        self.find("td code", "secret")
        self.assertEqual(self.browser.execute_script("return deliver()"), "auth_required")
        self.assertEqual(self.matching("h1", "Log in"), [])


if __name__ == "__main__":
    harness.main()
