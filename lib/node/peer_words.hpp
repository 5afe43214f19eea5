#pragma once
// Sorts the messages of one peer connection by the Raft group that they are for.

#include <utility>
#include <vector>

#include "peerq/port/peer_network.hpp"

namespace peerq::spread {

/// Whether the message is for the catalog or the shared data shard, and not for a spread shard.
inline bool is_root_message(const port::PeerEnvelope& word) noexcept { return word.receiver == ReplicaId(); }

/// Splits `messages` into runs that are for the root, or from one replica to one other. Keeps their order.
inline std::vector<std::vector<port::PeerEnvelope>> split_by_group(std::vector<port::PeerEnvelope> messages) {
  const auto belong_together = [](const port::PeerEnvelope& a, const port::PeerEnvelope& b) {
    return a.receiver == b.receiver && (is_root_message(a) || (a.shard == b.shard && a.sender == b.sender));
  };
  std::vector<std::vector<port::PeerEnvelope>> runs;
  for (port::PeerEnvelope& word : messages) {
    if (runs.empty() || !belong_together(runs.back().front(), word)) runs.emplace_back();
    runs.back().push_back(std::move(word));
  }
  return runs;
}

}  // namespace peerq::spread
