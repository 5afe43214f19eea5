"""The dashboard's cluster page in headless Chromium, and `cluster status`, on three peers."""

import json

import harness
from test_dashboard import BrowserTest

MIB = 1024 * 1024


class ClusterPage(BrowserTest):
    peers = 3
    options = ("--max-disk", "512MiB")

    def status_at(self, peer):
        """The lines of `cluster status` by address."""
        done = harness.run([harness.TOOL, "--server", peer.address, "--json", "cluster", "status"], None)
        return {row["address"]: row for row in map(json.loads, done.stdout.splitlines())}

    def peer_cell(self, peer, column, text):
        return self.find(f"[data-key=Peers] [data-key$='{peer.address}'] [data-label='{column}']", text)

    def shard_cell(self, shard, column, text):
        return self.find(f"[data-key=Shards] [data-key='{shard}'] [data-label='{column}']", text)

    def wait_for_disks(self, condition, what):
        """Waits until every peer knows the disk of every peer, and its used bytes meet the condition."""
        def known():
            disks = [row["disk"] for peer in self.server.peers for row in self.status_at(peer).values()]
            return len(disks) == 9 and all(disk and condition(disk["used_bytes"]) for disk in disks) and disks

        return harness.wait_until(known, what)

    def check_without_spread_queues(self):
        leader = self.server.leader()
        self.shard_cell("main", "Replicas", "3 of 3 working")
        self.shard_cell("main", "Leader", leader.address)
        for peer in self.server.peers:
            self.assertTrue(self.peer_cell(peer, "Peer", "id ").text.startswith(peer.address))
            self.peer_cell(peer, "Replicas", "1")
            self.peer_cell(peer, "Shards led", "1" if peer is leader else "0")
            self.peer_cell(peer, "Disk", "of 512 MiB used")
        self.screenshot("cluster-unspread")

    def check_that_disks_include_spread_shards(self):
        disks = self.wait_for_disks(lambda used: used > 0, "all disks")
        self.assertEqual({disk["limit_bytes"] for disk in disks}, {512 * MIB})
        self.assertTrue(all(disk["free_bytes"] > 0 for disk in disks))
        grown = max(disk["used_bytes"] for disk in disks) + 2 * MIB
        self.create("events", "--placement", "spread")
        self.server.tool("send", "events", input=("x" * 100_000 + "\n") * 40)
        self.wait_for_disks(lambda used: used > grown, "the spread shard in all disks")
        self.shard_cell(4, "Replicas", "3 of 3 working")
        self.peer_cell(self.server.peers[1], "Replicas", "2")

    def check_with_a_stopped_peer(self):
        *running, stopped = self.server.peers
        stopped.kill()
        for shard in ("main", 4):
            self.shard_cell(shard, "Replicas", "2 of 3 working")
            self.shard_cell(shard, "Replicas", f"{stopped.address} unreachable")
            self.shard_cell(shard, "State", "too few replicas")
        self.peer_cell(stopped, "Disk", "unknown")
        self.peer_cell(running[1], "Disk", "used")
        self.screenshot("cluster-stopped")
        two = {"working": 2, "unknown": 0, "wanted": 3}
        expected = {"disk": None, "stored_replicas": 2, "led_shards": 0,
                    "replica_counts": {"main": two, "4": two}}
        for peer in running:
            harness.wait_until(lambda: expected.items() <= self.status_at(peer)[stopped.address].items(),
                               f"the stopped peer in the status of {peer.name}")
        text = self.server.tool("cluster", "status")
        self.assertRegex(text, r"c\.sock +2 +0 +unknown")
        self.assertIn("the main store has 2 of 3 replicas working", text)

    def check_on_a_phone(self):
        self.resize(375, 1900)
        self.screenshot("cluster-375")
        overflow = self.browser.execute_script("""
            return [...document.querySelectorAll("html, .scroll")]
              .map((box) => box.scrollWidth - box.clientWidth);""")
        self.assertEqual(max(overflow), 0)

    def check_without_a_quorum(self):
        self.server.peers[1].kill()
        for shard in ("main", 4):
            self.shard_cell(shard, "State", "no leader")
            self.shard_cell(shard, "Replicas", "1 of 3 working")
        self.peer_cell(self.server.peers[0], "Disk", "used")
        self.peer_cell(self.server.peers[1], "Disk", "unknown")

    def test_addresses_replicas_and_disks_as_peers_stop(self):
        self.open("cluster")
        self.check_without_spread_queues()
        self.check_that_disks_include_spread_shards()
        self.expected_refusal = 503
        self.check_with_a_stopped_peer()
        self.check_on_a_phone()
        self.check_without_a_quorum()


if __name__ == "__main__":
    harness.main()
