#pragma once
// Where queues are stored. In a cluster, a queue of durability `interval` or `memory` is stored on one peer,
// its home (S82). The catalog names the home, and the other peers forward the queue's requests to it. On a
// single node every queue is local.
//
// Each home configures its queues from its own copy of the catalog, so it need not be reachable for a change.
// Calls go straight to it, because a route through the leader would add a hop and need a majority. Dead
// letters and redrives cannot go from a home to replicated queues, which would need a retry protocol through
// the leader.

#include <cstdint>
#include <string>

#include "shard/node_view.hpp"

namespace peerq::node {

/// It only reads. **Thread** the strand of its view.
class Placement {
 public:
  Placement(const Context& context, const NodeView& view) noexcept : context_(context), view_(view) {}

  /// Gives a new queue that needs a home, and names none, this peer.
  void choose_home(engine::CreateQueue& command) const;
  /// Checks the home of a queue that is created or updated. **Errors** invalid_argument, not_supported.
  /// **Thread** the catalog's strand.
  Error check_home(const Request& request) const;

  bool is_member(PeerId peer) const;
  /// Whether a queue with this home is stored on another peer only.
  bool is_remote(PeerId home) const;
  /// Whether the queue's shard knows it. A remote queue counts as known, because its home sees to that. So
  /// does a spread queue; see `QueueConfigurator::is_configured`.
  bool is_configured(const engine::QueueConfig& queue) const;
  /// False if the queue may be in a part of the catalog that this peer has not applied yet.
  bool has_heard_of(QueueId queue) const;
  /// Whether messages of a shard can move to the queue. In a cluster, none leave a home and none enter it.
  bool reaches(const Replica& from, const QueuePlace& target) const;

 private:
  const Context& context_;
  const NodeView& view_;
};

inline ShardId shard_of(const engine::QueueConfig& queue) {
  return engine::shard_of(queue.options.durability);
}
inline PeerId home_of(const engine::QueueConfig& queue) noexcept { return PeerId(queue.options.home); }

/// "peer 7 only", or "all peers" for 0.
std::string home_text(std::uint64_t home);

}  // namespace peerq::node
