#pragma once
// Where queues are stored. In a cluster, a queue of durability `interval` or `memory` is stored on one peer,
// its home (S82). The catalog names the home, and the other peers forward the queue's requests to it. On a
// single node every queue is local.

#include <cstdint>
#include <string>

#include "shard/shard_set.hpp"

namespace peerq::node {

/// It only reads. **Thread** the strand.
class Placement {
 public:
  Placement(const Context& context, const ShardSet& shards) noexcept : context_(context), shards_(shards) {}

  /// Gives a new queue that needs a home, and names none, this peer.
  void choose_home(engine::CreateQueue& command) const;
  /// Checks the home of a queue that is created or updated. **Errors** invalid_argument, not_supported.
  Error check_home(const Request& request) const;

  bool is_member(PeerId peer) const;
  /// Whether another peer is the queue's home.
  bool is_remote(const engine::QueueConfig& queue) const;
  /// Whether the queue's shard knows it. A remote queue counts as known, because its home sees to that.
  bool is_configured(const engine::QueueConfig& queue) const;
  /// False if the queue may be in a part of the catalog that this peer has not applied yet.
  bool has_heard_of(QueueId queue) const;
  /// Whether messages of a shard can move to the queue. In a cluster, none leave a home and none enter it.
  bool reaches(const Replica& from, const engine::QueueConfig& target) const;

 private:
  const Context& context_;
  const ShardSet& shards_;
};

/// "peer 7 only", or "all peers" for 0.
std::string home_text(std::uint64_t home);

}  // namespace peerq::node
