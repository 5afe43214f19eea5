#pragma once
// The limits on the snapshots that a leader sends. All shards of a node share one transfer rate, and the
// shards of one store rebuild only one follower at a time. To *rebuild* a follower is to replace its corrupt
// or outdated copy of a shard by a snapshot (S55).

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <mutex>
#include <optional>

#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

/// Limits the rate at which snapshots are sent. The whole node shares one instance. **Thread** any.
class SnapshotRate {
 public:
  /// If a chunk of this size may be sent now, counts it as sent and returns nothing. Otherwise returns the
  /// time at which the next chunk may be sent.
  std::optional<SteadyTime> pace(SteadyTime now, std::size_t bytes) {
    const std::lock_guard lock(mutex_);
    if (now < next_chunk_at_) return next_chunk_at_;
    next_chunk_at_ = std::max(next_chunk_at_, now + (-pace_slack)) +
                     std::chrono::nanoseconds(bytes * 1'000'000'000 / limits::state_bytes_per_second);
    return std::nullopt;
  }

 private:
  /// If the sender's timer fires late, the sender may catch up on at most this much lost time.
  static constexpr std::chrono::milliseconds pace_slack{10};

  std::mutex mutex_;
  SteadyTime next_chunk_at_;
};

/// Lets only one follower at a time be rebuilt from a snapshot. The main store and each replica of a spread
/// shard have their own instance. **Thread** any.
class SnapshotLimits {
 public:
  /// Starts or extends the follower's turn to be rebuilt. Returns false if it is another follower's turn.
  bool take_rebuild_turn(SteadyTime now, PeerId follower) {
    const std::lock_guard lock(mutex_);
    if (rebuilding_ != follower && now < rebuilding_until_) return false;
    rebuilding_ = follower;
    rebuilding_until_ = now + rebuild_turn;
    return true;
  }

 private:
  /// A turn ends this long after the follower has last asked to be rebuilt.
  static constexpr std::chrono::seconds rebuild_turn{5};

  std::mutex mutex_;
  PeerId rebuilding_;
  SteadyTime rebuilding_until_;
};

}  // namespace peerq::node
