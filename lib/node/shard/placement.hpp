#pragma once
// Decides which peers store a queue. In a cluster, a queue of durability `interval` or `memory` is stored on
// one peer, its *home* (S82). The catalog names the home, and the other peers forward the queue's requests to
// that peer. On a single node every queue is local.
//
// A home takes the options of its queues from its own copy of the catalog. A queue can therefore be changed
// while its home is unreachable, and the home catches up later. Calls go directly to the home, because a
// route through the leader would add a hop and need a majority.
//
// Dead letters and redriven messages cannot move from a queue with a home to a replicated queue, because that
// would need a retry protocol through the leader.

#include <cstdint>
#include <string>

#include "node/shard/node_view.hpp"

namespace peerq::node {

/// The methods change no state of the node. **Thread** the strand of the shard that owns the view.
class Placement {
 public:
  Placement(const Context& context, const NodeView& view) noexcept : context_(context), view_(view) {}

  /// If the new queue needs a home and the command names none, makes this peer its home.
  void choose_home(engine::CreateQueue& command) const;
  /// Checks the home of a queue that is created or updated. **Errors** invalid_argument, not_supported.
  /// **Thread** the catalog's strand.
  Error check_home(const Request& request) const;

  /// Checks that the queues of a transaction or a receive have one home. **Errors** cross_shard.
  Error check_one_home(const Request& request) const;

  bool is_member(PeerId peer) const;
  /// Returns whether this is a `memory` queue whose home has left the cluster. The leader will move it.
  bool awaits_new_home(const QueuePlace& queue) const;
  /// Returns whether a queue with this home is stored only on another peer.
  bool is_remote(PeerId home) const;
  /// Returns whether the local shard that stores the queue has the queue's configuration. The result is
  /// always true in two cases, because other code is responsible for them:
  /// - The queue's home is another peer, which configures the queue itself.
  /// - The queue is spread. `QueueConfigurator::is_usable` checks its parts.
  bool is_configured(const engine::QueueConfig& queue) const;
  /// Returns false if the queue may have been created by a catalog entry that this peer has not applied yet.
  bool has_heard_of(QueueId queue) const;
  /// Returns whether messages can move from the shard `from` to the queue `target`. In a cluster, both must
  /// be replicated, or both must have this peer as their home.
  bool reaches(const Replica& from, const QueuePlace& target) const;

 private:
  const Context& context_;
  const NodeView& view_;
};

inline ShardId shard_of(const engine::QueueConfig& queue) {
  return engine::shard_of(queue.options.durability);
}
inline PeerId home_of(const engine::QueueConfig& queue) noexcept { return PeerId(queue.options.home); }

/// Describes a home for an error message, for example "peer 7 only". Returns "all peers" for 0.
std::string home_text(std::uint64_t home);

}  // namespace peerq::node
