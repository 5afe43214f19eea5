"""Three peers for cases.py. Every connection passes a relay on the loopback interface, which can hold it."""

import contextlib
import itertools

from relay import Relay
from rig import Cluster, Peer, Rig


class RelayedCluster(Cluster):
    def __init__(self, rig: Rig) -> None:
        super().__init__(rig, "tcp", "--insecure")
        self._peer_relays = {ends: self._relay(ends[1]) for ends in itertools.permutations(self.peers, 2)}
        for peer in self.peers:
            routes = [f"{self.client_relays[target].address}={relay.address}"
                      for (source, target), relay in self._peer_relays.items() if source is peer]
            peer.options += ["--local", ",".join(routes)]
        self.start()

    def advertise(self) -> list[str]:
        self.client_relays = {peer: self._relay(peer) for peer in self.peers}
        return [relay.address for relay in self.client_relays.values()]

    def beginning_with(self, first: Peer) -> list[Peer]:
        return sorted(self.peers, key=lambda peer: peer is not first)

    def cut_off(self, peer: Peer) -> None:
        """Separates the peer from the others. Clients still reach it."""
        for ends, relay in self._peer_relays.items():
            if peer in ends:
                relay.passes_data.clear()

    def heal(self) -> None:
        for relay in self._peer_relays.values():
            relay.passes_data.set()

    def _relay(self, target: Peer) -> Relay:
        return self.rig.enter_context(contextlib.closing(Relay(target.address)))
