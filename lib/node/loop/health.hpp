#pragma once
// Determines whether a node can serve requests, from the statuses that its shards have published. The *root*
// is the node's main store.

#include <cstdint>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

class LocalNode;
struct SharedParts;
struct ShardStatus;

/// The minimum free space of a healthy store, in bytes. With less space, the store refuses messages of an
/// ordinary size, although it still accepts tiny messages.
inline constexpr std::uint64_t healthy_room_min = std::uint64_t{16} << 10;

/// The condition of a node, in rising order of severity. If several conditions apply, the worst is reported.
enum class Health : std::uint8_t {
  good,
  catching_up,
  no_quorum,
  disk_stalled,
  disk_full,
  shard_stopped,
  failed,
  closed
};

/// Returns the leader of a replicated shard, or 0 if no leader is known to be alive. The leader counts as
/// alive if it is `self`, or if it has sent a status report within three election timeouts. The Raft state
/// alone is not enough: a learner never campaigns, so its Raft state would name a dead leader for ever.
PeerId live_leader(const ShardStatus& status, PeerId self, SteadyTime now, Milliseconds election_timeout);

/// Returns the health of one store. For a replica of a spread shard only the disk counts, because other peers
/// can serve that shard. Never waits for a strand or the disk. **Thread** any.
Health health_of(const SharedParts& shared, PeerId self);

/// Returns how long the root has certainly been without a leader, or 0 if the root knows a leader. Never
/// waits. **Thread** any.
Milliseconds leaderless_for(const LocalNode& node);

/// Returns whether the root and all of this peer's replicas of spread shards have caught up with their
/// leaders since they started. If so, this peer can help to form each shard's majority, and another peer can
/// stop without stalling a shard. A spread shard that has had no leader for `readiness_patience` is ignored.
/// Never waits for a strand or the disk. **Thread** any.
bool has_caught_up(const LocalNode& node);

}  // namespace peerq::node
