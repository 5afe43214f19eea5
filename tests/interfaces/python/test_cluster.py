"""The Python package as a cluster peer, and as a client of a server."""

import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from unittest import mock

from support import PATIENCE, Case, bodies_in, free_addresses, wait_until

import peerq

# A peer that runs each line of its input.
PEER = f"""
    import os, pathlib, sys, peerq
    directory, address, *peers = sys.argv[1:]
    service = peerq.open_peer(pathlib.Path(directory), address=address, peers=peers, key_file="key",
                              call_timeout={PATIENCE})
    jobs = service.queue("jobs", type="fifo", visibility_timeout="1h")

    def send_from_child():
        if os.fork() == 0:
            try:
                jobs.send("child", group_id="g")
            except peerq.Forked as error:
                print(error)
            os._exit(0)
        os.wait()

    print("formed")
    for line in sys.stdin:
        exec(line)
        print("done")
"""


class Peers(Case):
    def test_three_processes_survive_the_loss_of_any_one(self):
        peerq.create_key(self.directory / "key")
        addresses = free_addresses(3)
        expected = []

        def start(index):
            return self.python(PEER, f"peer{index}", addresses[index], *addresses)

        def run(peer, line):
            peer.wait_for("formed")
            done = peer.output().count("done")
            peer.tell(line)
            peer.wait_for("done", done + 1)

        def send(peer):
            expected.append(str(len(expected)))
            run(peer, f"jobs.send('{expected[-1]}', group_id='g')")

        peers = [start(index) for index in range(3)]
        for lost in range(3):  # One of them is the leader at its turn.
            for peer in peers:
                send(peer)
            peers[lost].kill()
            send(peers[lost - 1])
            send(peers[lost - 2])
            if lost < 2:
                peers[lost] = start(lost)
        run(peers[0], "print([message.text for message in jobs.receive_batch(100)])")
        self.assertIn(str(expected), peers[0].output())
        run(peers[1], "send_from_child()")
        self.assertIn("use peerq.connect in a forked child", peers[1].output())

    def test_killed_peers_do_not_hold_their_log_in_memory_when_they_restart(self):
        def peak_bytes(peer):
            """Without the pages of mapped files, which the kernel can reclaim."""
            sizes = peer.process.memory_in_kib()
            return 1_024 * (sizes["VmHWM"] - sizes["RssFile"] - sizes["RssShmem"])

        peerq.create_key(self.directory / "key")
        cluster = self.start_cluster("tcp", "--auto-join", "--cluster-key-file", "key")
        peers = cluster.peers
        with peerq.open(peers[0].data, call_timeout=PATIENCE) as service:
            jobs = service.queue("jobs")
            for _ in range(240):  # The queue stays empty, and 60 MB of log cause no checkpoint.
                jobs.send(bytes(250_000))
                jobs.receive().ack()
            running = max(map(peak_bytes, peers))
            for peer in peers:
                peer.kill()
        cluster.start()
        self.wait_until_ready(cluster)
        with peerq.open(peers[0].data, call_timeout=PATIENCE) as service:
            statistics = service.open_queue("jobs").statistics()
        self.assertEqual((statistics.sent, statistics.deleted), (240, 240))
        self.assertLess(max(map(peak_bytes, peers)), min(running + 10_000_000, 64 << 20))

    def test_a_credentials_file_is_all_that_encrypted_peers_and_their_owner_need(self):
        file = self.directory / "cluster.pem"
        addresses = free_addresses(3, "tls")
        peerq.create_cluster_credentials(file, valid_for=timedelta(days=30))
        self.assertRaisesRegex(peerq.InvalidArgument, "exists", peerq.create_cluster_credentials, file, "a")

        def start(index):
            return peerq.open_peer(self.directory / str(index), address=addresses[index], peers=addresses,
                                   auto_join=True, credentials_file=file, call_timeout=PATIENCE)

        with ThreadPoolExecutor(3) as pool:
            first, second, third = pool.map(start, range(3))
        with first, second, third:
            first.queue("jobs").send("one")
            peerq.renew_cluster_credentials(file, ["a.example", "b.example"])
            self.assertIn(first.metrics().tolerated_failures, (0, 1))
            with peerq.connect(addresses, credentials_file=file, connect_timeout=PATIENCE) as owner:
                self.assertEqual(owner.queue("jobs").receive(wait=PATIENCE).text, "one")
            with self.assertRaises(peerq.AuthRequired):
                peerq.connect(addresses, tls_authority=self.directory / "cluster.public.pem")


class Connection(Case):
    def test_a_failed_connection_raises(self):
        with self.assertRaises(peerq.Unreachable) as caught:
            peerq.connect(self.address)
        self.assertIsInstance(caught.exception, ConnectionError)

    def test_a_login_over_tls(self):
        (address,) = free_addresses(1, "tls")
        self.serve("--listen", address, *self.certify("server"))
        self.tool("--server", self.address, "user", "add", "ann", "--administrator",
                  "--new-password-file", "-", input="the password")
        certificate = self.directory / "server.crt"

        def connect(password="the password", **options):
            with peerq.connect(address, user="ann", password=password, connect_timeout=PATIENCE,
                               **options) as service:
                return service.list_queues()

        self.assertEqual(connect(tls_authority=certificate), [])
        self.assertRaises(peerq.AuthFailed, connect, "another", tls_authority=certificate)
        with self.assertRaises(peerq.Error) as caught:
            connect()
        self.assertEqual(caught.exception.code, "peer_rejected")
        # On a distribution without Debian's folder of authorities, it trusts those of Python.
        with (mock.patch("os.path.isdir", return_value=False),
              mock.patch("ssl.get_default_verify_paths", return_value=mock.Mock(cafile=str(certificate)))):
            self.assertEqual(connect(), [])

    def test_a_forked_child_connects_again(self):
        self.serve()
        self.python("""
            import os, sys, peerq
            jobs = peerq.connect(sys.argv[1:], connect_timeout="1h").queue("jobs")
            if os.fork() == 0:
                jobs.send("child")
            else:
                os.wait()
                jobs.send("parent")
        """, f"shm://{self.directory}/absent", self.address).finish()
        self.assertEqual(bodies_in(self.open().queue("jobs")), ["child", "parent"])

    def test_keep_alive_is_a_time(self):
        self.serve()
        for value in (90, "5m"):
            peerq.connect(self.address, connect_timeout=PATIENCE, keep_alive=value).close()
        with self.assertRaisesRegex(peerq.InvalidArgument, "keep_alive"):
            peerq.connect(self.address, keep_alive=0.5)
        self.assertRaises(TypeError, peerq.connect, self.address, keep_alive=True)

    def test_a_consumer_waits_out_an_outage(self):
        server = self.serve()
        self.tool("--server", self.address, "queue", "create", "jobs")
        self.keep_patch(mock.patch("peerq._consumer._LONG_POLL", 0.1))

        def open_impatiently():
            try:
                return peerq.connect(self.address, call_timeout=0.3).open_queue("jobs")
            except (peerq.Timeout, peerq.Unreachable, peerq.OutcomeUnknown):
                return None

        jobs = wait_until(open_impatiently, "a connection")
        server.kill()
        with self.assertRaises((peerq.Unreachable, peerq.OutcomeUnknown)):
            list(jobs.consume(idle_timeout=0))
        consumer = jobs.consume(visibility_timeout=1)
        with self.assertLogs("peerq", "WARNING") as log, ThreadPoolExecutor() as pool:
            try:
                received = pool.submit(next, consumer)
                wait_until(lambda: log.records, "a warning")
                self.serve()
                self.tool("--server", self.address, "send", "jobs", "after the outage")
                self.assertEqual(received.result(PATIENCE).text, "after the outage")
            finally:
                consumer.stop()


if __name__ == "__main__":
    unittest.main()
