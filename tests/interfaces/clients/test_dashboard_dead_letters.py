"""Working through many dead letters in the dashboard, in headless Chromium."""

from selenium.webdriver.common.keys import Keys

import harness
from test_dashboard import PASSWORD, BrowserTest

REASONS = ("order {}: card declined", "order {}: HTTP 503 from the gateway", "unknown currency")


def fail_for_three_reasons(server, queue, count):
    """Makes dead letters in runs of 1,000, whose reasons take turns."""
    # The tool rejects one message at a time, which must not wait for the disk.
    server.tool("queue", "create", f"{queue}-failed", "--durability", "interval")
    server.tool("queue", "create", queue, "--durability", "interval",
                "--dead-letter-queue", f"{queue}-failed")
    server.tool("send", queue, input="".join(f'{{"order":{number}}}\n' for number in range(count)))
    for run in range(count // 1000):
        reject(server, queue, REASONS[run % 3].format(4000 + run))


def reject(server, queue, reason):
    kept = server.tool_json("receive", queue, "-n", "1000", "--keep", "--visibility-timeout", "1h")
    server.tool("reject", queue, *(one["receipt"] for one in kept), "--reason", reason)


class DeadLetters(BrowserTest):
    def make(self, queue, reason, *send_arguments):
        self.server.tool("queue", "create", queue, "--dead-letter-queue", f"{queue}-failed")
        self.server.tool("send", queue, *send_arguments)
        reject(self.server, queue, reason)

    def ready(self, queue):
        return [self.server.stats(name)["ready"] for name in (queue, f"{queue}-failed")]

    def search(self, by, text):
        self.find("option", by).click()
        self.find("[type=search]").clear()
        self.find("[type=search]").send_keys(text, Keys.ENTER)

    def hold(self, call):
        """Delays the requests of this call until release(), so that the test can act during a step."""
        self.browser.execute_script("""
            const real = fetch;
            const gate = Promise.withResolvers();
            Object.assign(window, { release: gate.resolve, held: [] });
            window.fetch = async (url, options) => {
              if (url.endsWith(arguments[0])) {
                held.push(options);
                await gate.promise;
              }
              return real(url, options);
            };""", call)

    def release(self):
        self.browser.execute_script("release()")

    def expect_held(self, aborted):
        script = "return held.map(({ signal }) => signal.aborted)"
        harness.wait_until(lambda: self.browser.execute_script(script) == aborted)

    def test_one_of_three_causes_is_retried_in_five_clicks(self):
        fail_for_three_reasons(self.server, "payments", 20_000)
        self.log_in()
        self.find(".tiles [data-key='Dead letters'] a", "payments-failed").click()
        self.find("a", "Group and search").click()
        self.expect(".reasons td b", ["7,000", "7,000", "6,000"])
        self.find("[data-key=messages] tbody tr:first-child", '{"order":19999}')
        self.find(".reasons a", "order #: card declined").click()
        self.find("[data-key=messages] tbody tr:first-child", '{"order":18999}')
        self.screenshot("reasons")
        self.find("button", "Retry all").click()
        self.find("dialog button", "Retry 7,000 messages").click()
        self.find("dialog", "Retried 7,000 of 7,000 messages.")
        self.find("dialog button", "Close").send_keys(Keys.ESCAPE)

        self.expect(".reasons td b", ["7,000", "6,000"])
        self.expect(".reasons a", ["order #: HTTP 503 from the gateway", "unknown currency"])
        self.assertEqual(self.ready("payments"), [7_000, 13_000])
        self.assertEqual(self.server.tool_json("receive", "payments")[0]["body"], '{"order":0}')
        self.assertRegex(self.server.rig.logs(), 'audit: user "ann": retry .*"payments-failed"')
        self.stop_and_continue_a_delete()

    def stop_and_continue_a_delete(self):
        """Uses the dead letters that are left, because it needs more than one step can delete."""
        self.find("[aria-label='Delete all: unknown currency']").click()
        self.hold("delete_dead_letters")
        self.find("dialog button", "Delete 6,000 messages").click()
        self.find("dialog button", "Stop").send_keys(Keys.ENTER)
        self.release()
        resume = self.find("dialog button", "Continue")
        self.find("dialog", f"Stopped. Deleted {13_000 - self.ready('payments')[1]:,} of 6,000 messages.")
        resume.click()
        self.find("dialog", "Deleted 6,000 of 6,000 messages.")
        self.assertEqual(self.ready("payments")[1], 7_000)

    def test_searches_links_and_the_back_button(self):
        self.make("mail", "bounced", "to Ann & 50%", "--attribute", "tenant=a=b")
        self.make("mail", "bounced", *(f"to {number}" for number in range(25)), "--attribute", "tenant=c")
        self.open("dead-letters/mail-failed")
        self.expect("td code", [f"to {number}" for number in reversed(range(25))])
        self.find("button", "Next").click()
        self.expect("td code", ["to Ann & 50%"])
        self.search("Attribute", "tenant=a")
        self.find(".empty", "No dead letter matches")
        self.search("Attribute", "tenant = a=b")
        self.expect("td code", ["to Ann & 50%"])
        self.search("Exact reason", "bounce")
        self.find(".empty", "No dead letter matches")
        self.search("Exact reason", "bounced")
        self.expect(".reasons td b", ["26"])
        self.search("Text", "TO 17")
        self.expect("td code", ["to 17"])
        self.search("Text", "& 50%")
        self.expect("td code", ["to Ann & 50%"])

        self.find("a.link").send_keys(Keys.ENTER)
        self.find("dialog [data-key=Receives] dd", "1")
        link = self.find("[name=link]").get_property("value")
        sqs_id = self.find("[data-key='SQS MessageId'] dd").text
        self.browser.back()
        self.expect("dialog", [])
        self.assertEqual(self.browser.switch_to.active_element, self.find("a.link"))
        self.find("a.link").click()
        self.find("dialog button", "Close").click()
        harness.wait_until(lambda: "message=" not in self.browser.current_url)
        self.find("nav a", "Topics").click()
        self.find("h1", "Topics")
        self.browser.back()
        self.expect("td code", ["to Ann & 50%"])
        self.assertEqual(self.find("[type=search]").get_property("value"), "& 50%")
        self.browser.back()
        self.expect("td code", ["to 17"])
        self.search("Id", sqs_id)
        self.expect("td code", ["to Ann & 50%"])

        self.browser.get("about:blank")
        self.browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.browser.get(link)
        self.log_in()
        self.find("dialog pre", "to Ann & 50%")

    def test_a_scan_is_cancelled_by_its_button_and_by_leaving(self):
        self.make("slow", "timeout", "one")
        self.open("dead-letters/slow-failed")
        self.find(".scan", "Scanned 1 message")
        self.hold("count_dead_letters")
        self.find("button", "Refresh").click()
        self.expect_held(aborted=[False])
        self.expect("td code", ["one"])
        self.find("button", "Cancel").click()
        self.expect_held(aborted=[True])
        self.release()
        self.find("button", "Continue").click()
        self.expect(".reasons td b", ["1"])

        self.hold("count_dead_letters")
        self.find("button", "Refresh").click()
        self.expect_held(aborted=[False])
        self.find("nav a", "Topics").click()
        self.expect_held(aborted=[True])

    def test_an_action_covers_what_was_confirmed_and_reports_what_happened(self):
        self.expected_refusal = 404
        self.make("jobs", "broken", "leased", "gone", "retried", "deleted")
        self.open("dead-letters/jobs-failed")
        self.find("td [type=checkbox]").send_keys(Keys.SPACE)
        self.find("button", "Delete selected").send_keys(Keys.ENTER)
        self.find("dialog button", "Delete 1 message").send_keys(Keys.ENTER)
        self.find("dialog button", "Close").send_keys(Keys.ENTER)
        self.expect("td code", ["retried", "gone", "leased"])

        self.find("button", "Retry all").click()
        confirm = self.find("dialog button", "Retry 3 messages")
        self.server.tool("receive", "jobs-failed", "--keep", "--visibility-timeout", "1h")
        self.server.tool("receive", "jobs-failed")
        self.make("jobs", "broken", "later")
        self.find("[name=target]").send_keys("nowhere")
        confirm.click()
        self.find("dialog [role=alert]", "nowhere")
        self.find("[name=target]").clear()
        self.find("dialog button", "Retry 3 messages").click()
        self.find("dialog", "Retried 1 of 3 messages. 1 other message could no longer be found.")
        self.find("dialog [role=alert]", "1 message stayed here")
        self.screenshot("outcome")
        self.find("dialog button", "Close").click()
        self.expect("td code", ["later", "leased"])

    def test_a_retry_waits_for_room(self):
        self.expected_refusal = 503
        self.make("small", "broken", "failed")
        self.server.tool("queue", "update", "small", "--max-messages", "1")
        self.server.tool("send", "small", "in the way")
        self.server.tool("queue", "create", "roomy", "--dead-letter-queue", "small-failed")
        self.server.tool("send", "roomy", "behind")
        reject(self.server, "roomy", "broken")
        self.open("dead-letters/small-failed")
        self.find("button", "Retry all").click()
        self.find("dialog button", "Retry 2 messages").click()
        self.find("dialog [role=alert]", 'because queue "small" is full')
        self.find("dialog", "Retried 1 of 2 messages.")
        self.server.tool("receive", "small")
        self.find("dialog", "Retried 2 of 2 messages.")

    def test_parked_messages_are_grouped_searched_retried_and_deleted(self):
        self.server.tool("queue", "create", "plain")
        for reason, bodies in (("HTTPError: 503", ["busy", "slow"]), ("HTTPError: 404", ["gone"])):
            self.server.tool("send", "plain", *bodies)
            reject(self.server, "plain", reason)
        self.server.tool("send", "plain", "healthy")
        self.open("queues/plain")
        self.find("a", "Search parked messages").click()
        self.expect(".reasons a", ["HTTPError: 503", "HTTPError: 404"])
        self.screenshot("parked")
        self.find("[aria-label='Delete all: HTTPError: 404']").click()
        self.find("dialog button", "Delete 1 message").click()
        self.find("dialog button", "Close").click()
        self.search("Text", "busy")
        self.expect("td code", ["busy"])
        self.find("button", "Retry all").click()
        confirm = self.find("dialog button", "Retry 1 message")
        self.assertEqual(self.matching("[name=target]"), [])
        confirm.click()
        self.find("dialog", "Retried 1 of 1 message.")
        statistics = self.server.stats("plain")
        self.assertEqual((statistics["ready"], statistics["parked"]), (2, 1))

    def test_rows_fit_a_phone_and_text_stays_text(self):
        markup = "<img src=x onerror=alert()>\u202e" + "w" * 100
        self.make("wide", markup, markup)
        self.resize(375, 667)
        self.open("queues/wide-failed")
        overflow = """return [document.documentElement, ...document.querySelectorAll('.scroll, dialog')]
                        .filter((box) => box.scrollWidth > box.clientWidth).length"""
        self.find("td code", "<img src=x onerror=alert()>U+202E")
        self.assertEqual(self.browser.execute_script(overflow), 0)
        self.find("a", "Group and search").click()
        self.find(".reasons a", "<img").click()
        self.find(".chosen", "<img")
        self.find("td code", "<img src=x onerror=alert()>U+202E")
        self.find("td", "1 receive")
        self.find("button", "Delete all").click()
        self.find("dialog button", "Delete 1 message")
        self.find("dialog dd", "<img")
        self.assertEqual(self.browser.execute_script(overflow), 0)
        self.assertEqual(self.matching(":is(main, dialog) img"), [])

    def test_rights_hide_messages_and_buttons(self):
        self.make("private", "secret reason", "secret body")
        self.server.add_user("bob", {"private-failed": "monitor"}, password=PASSWORD)
        self.open("dead-letters/private-failed", user="bob")
        self.find(".empty", "You may not read")
        self.assertNotRegex(self.find("main").text, "secret|Search|Retry|Delete")
        self.server.tool("user", "grant", "bob", "private-failed", "look")
        self.find(".reasons a", "secret reason")
        self.find("td code", "secret body")
        self.assertEqual(self.matching("main :is(.actions, [type=checkbox])"), [])


if __name__ == "__main__":
    harness.main()
