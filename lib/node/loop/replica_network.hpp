#pragma once
// Adapts the peer network for one replica of a spread shard, whose Raft peers are the shard's other replicas.
// Every message names its sending and its receiving replica. A peer's new replica of a shard is therefore
// never mistaken for a replica that the same peer had before.

#include <charconv>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "peerq/port/peer_network.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::node {

/// **Thread** any.
class ReplicaNetwork final : public port::PeerNetwork {
 public:
  ReplicaNetwork(std::shared_ptr<port::PeerNetwork> peers, port::ReplicaName self) noexcept
      : peers_(std::move(peers)), self_(self) {}

  /// Records which peer has each replica. The `address` of a replica is the id of its peer. This method opens
  /// no connection, because the node's main store maintains the connections to all peers.
  void connect(const port::Membership&, const std::vector<port::Server>& coming) override {
    for (const port::Server& server : coming) {
      PeerId peer;
      std::from_chars(server.address.data(), server.address.data() + server.address.size(), peer.value);
      if (peer != PeerId()) learn(port::replica_id(server.id), peer);
    }
  }

  void send(PeerId replica, std::vector<port::PeerEnvelope>&& messages) override {
    for (port::PeerEnvelope& message : messages) {
      message.shard = self_.shard;
      message.sender = self_.replica;
      message.receiver = port::replica_id(replica);
    }
    if (const PeerId peer = peer_of(replica); peer != PeerId()) peers_->send(peer, std::move(messages));
  }

  std::optional<std::size_t> unsent_bytes(PeerId replica) const override {
    const PeerId peer = peer_of(replica);
    return peer != PeerId() ? peers_->unsent_bytes(peer) : std::nullopt;
  }

  /// Records that `replica` is on `peer`. Returns false if the replica is already known to be on another
  /// peer. `LocalNode` calls this for the sender of each message, so a joining replica learns where its
  /// leader is.
  bool learn(ReplicaId replica, PeerId peer) {
    const std::lock_guard lock(mutex_);
    return places_.try_emplace(replica, peer).first->second == peer;
  }

  /// Returns the newest replica that is known to be on the peer, or 0 if there is none.
  ReplicaId replica_on(PeerId peer) const {
    const std::lock_guard lock(mutex_);
    ReplicaId newest;
    for (const auto& [replica, place] : places_) {
      if (place == peer) newest = replica;
    }
    return newest;
  }

 private:
  PeerId peer_of(PeerId replica) const {
    const std::lock_guard lock(mutex_);
    const auto found = places_.find(port::replica_id(replica));
    return found != places_.end() ? found->second : PeerId();
  }

  const std::shared_ptr<port::PeerNetwork> peers_;
  const port::ReplicaName self_;
  mutable std::mutex mutex_;
  std::map<ReplicaId, PeerId> places_;
};

}  // namespace peerq::node
