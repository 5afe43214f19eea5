"""Runs the examples of docs/manual/interfaces/python.md."""

import unittest

from support import Case, free_addresses, manual_examples, wait_until

import peerq


class Manual(Case):
    def test_the_examples_print_what_they_say(self):
        examples, _ = manual_examples()
        self.assertGreaterEqual(len(examples), 5)
        for code, process in [(code, self.python(code)) for code in examples]:
            with self.subTest(code):
                self.check_example(code, process)

    def test_the_cluster_example_delivers_the_greeting_of_each_peer(self):
        _, code = manual_examples()
        addresses = free_addresses(3, "tls")
        peerq.create_cluster_credentials(self.directory / "cluster.pem", addresses)
        peers = [self.python(code, f"{name}.peerq", address, *addresses)
                 for name, address in zip("abc", addresses)]

        def lines():
            # Standard error has a warning for each peer that has not started yet.
            both = "".join(peer.output() for peer in peers).splitlines()
            return [line for line in both if not line.startswith("peerq: warning: ")]

        wait_until(lambda: len(lines()) >= 3, "three greetings")
        self.assertCountEqual(lines(), [f"hello from {address}" for address in addresses])


if __name__ == "__main__":
    unittest.main()
