"""The dashboard of three peers, in headless Chromium."""

import concurrent.futures

import harness
from test_dashboard import BrowserTest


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
