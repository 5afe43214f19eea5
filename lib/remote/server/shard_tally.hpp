#pragma once
// Counts a client's recent calls by shard, to find the peer at which the fewest of them would be forwarded.

#include <cstdint>
#include <map>
#include <optional>

#include "call/service.hpp"

namespace peerq::remote {

/// **Thread** one at a time.
class ShardTally {
 public:
  /// The request has finished.
  void add(const node::Request& request) {
    const ShardId shard = request.spread_shard;
    const bool was_split = shard == ShardId() && request.is_routed;
    if (!was_split) ++calls_[shard];
    if (++total_ < calls_max) return;
    total_ /= 2;
    for (auto at = calls_.begin(); at != calls_.end();) (at->second /= 2) == 0 ? at = calls_.erase(at) : ++at;
  }

  /// The other peer that leads the shards of most calls, and of twice as many as this one. The margin keeps a
  /// client from moving back and forth.
  std::optional<port::Server> better_peer(node::Service& service) const {
    if (total_ < calls_min) return std::nullopt;
    std::map<PeerId, std::uint32_t> by_leader;
    std::optional<port::Server> best;
    for (const auto& [shard, calls] : calls_) {
      auto leader = shard == ShardId() ? service.leader() : service.leader_of(shard);
      const std::uint32_t sum = by_leader[leader ? leader->id : PeerId()] += calls;
      if (2 * sum > total_) best = std::move(leader);
    }
    return best && by_leader[best->id] >= 2 * by_leader[PeerId()] ? best : std::nullopt;
  }

 private:
  /// Fewer calls say too little. At the maximum, all counts are halved.
  static constexpr std::uint32_t calls_min = 64;
  static constexpr std::uint32_t calls_max = 1'024;

  /// By spread shard; 0 = the root.
  std::map<ShardId, std::uint32_t> calls_;
  /// With the calls that were split over several shards.
  std::uint32_t total_ = 0;
};

}  // namespace peerq::remote
