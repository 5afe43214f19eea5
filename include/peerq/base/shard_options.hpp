#pragma once
// The settings for the shards of spread queues. They apply to a whole cluster.
#include "peerq/base/header_begin.ipp"

#include <cstdint>

#include "peerq/base/limits.hpp"

namespace peerq {

/// The cluster moves replicas by itself, and deletes a shard that has had no queue for 10 minutes. If a new
/// replica still does not fit on its peer's disk after 30 s, the move is given up, and that peer gets no
/// replica for 5 minutes. A move off a removed or unreachable peer keeps trying if there is no other target.
struct ShardOptions {
  /// Whether a new `sync` queue whose `placement` is unset is spread.
  bool spread_by_default = false;
  /// How many peers store each shard: 3 (the default) or 5. A cluster with fewer peers stores it on all of
  /// them.
  std::uint32_t replicas = limits::replicas_default;
  /// New queues get new shards until the peers have this many replicas on average: 1 to 64, and 6 by default.
  std::uint32_t replicas_per_peer = limits::replicas_per_peer_default;

  friend bool operator==(const ShardOptions&, const ShardOptions&) = default;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
