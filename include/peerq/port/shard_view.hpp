#pragma once
// The status of the spread shards.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <vector>

#include "peerq/engine/rows/shard_map.hpp"
#include "peerq/port/membership.hpp"

namespace peerq::port {

/// One replica. The fields from `votes` on are reported by the shard's leader.
struct ReplicaView {
  engine::ReplicaPlace place;
  bool votes = false;
  /// The size of what it has yet to receive.
  std::uint64_t lacks_bytes = 0;
  Reachability reachability = Reachability::unknown;
  PeerProblem problem = PeerProblem::none;

  friend bool operator==(const ReplicaView&, const ReplicaView&) = default;
};

/// One shard. The fields from `leader` on are reported by its leader, and are 0 if none has answered.
struct ShardView {
  ShardId id;
  /// As in `engine::ShardPlace`.
  std::uint64_t version = 0;
  PeerId preferred_leader = {};
  std::uint64_t queues = 0;
  std::vector<ReplicaView> replicas = {};

  PeerId leader = {};
  /// The committed Raft configuration has exactly the replicas that stay, and all of them vote.
  bool is_reconciled = false;
  /// The shard runs on slow timers.
  bool is_idle = false;
  /// It has messages on their way to other shards.
  bool has_transfers = false;
  /// The size of the leader's files.
  std::uint64_t bytes = 0;
  /// The messages that were sent, received or settled per second, over the last seconds.
  std::uint64_t operations_per_second = 0;

  friend bool operator==(const ShardView&, const ShardView&) = default;
};

struct ShardsView {
  ShardOptions options = {};
  std::vector<ShardView> shards = {};

  friend bool operator==(const ShardsView&, const ShardsView&) = default;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
