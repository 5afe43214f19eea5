#pragma once
// Tells from what the shards have published whether a node can serve requests.

#include <cstdint>

#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

class LocalNode;
struct SharedParts;
struct ShardStatus;

/// With less room than this, sends of ordinary messages are refused although the store still takes tiny ones.
inline constexpr std::uint64_t healthy_room_min = std::uint64_t{16} << 10;

/// The gravest condition of a node, in rising order.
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

/// The member that leads a replicated shard: `self`, or one that has reported within three election timeouts.
/// Otherwise 0. A learner never campaigns, so its Raft group alone would name a lost leader for ever.
PeerId live_leader(const ShardStatus& status, PeerId self, SteadyTime now, Milliseconds election_timeout);

/// Never waits for a strand or the disk. A replica of a spread shard is judged by its disk alone, because
/// other peers can serve its shard. **Thread** any.
Health health_of(const SharedParts& shared, PeerId self);

/// For how long the root has certainly had no leader; 0 if it names one. Never waits. **Thread** any.
Milliseconds leaderless_for(const LocalNode& node);

/// Whether the root and every replica that the shard map gives this peer have caught up with their leaders
/// since they started, so that another peer can stop without stalling a shard. It waits only a while for a
/// shard without a leader. Never waits for a strand or the disk. **Thread** any.
bool has_caught_up(const LocalNode& node);

}  // namespace peerq::node
