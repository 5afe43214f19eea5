#pragma once
// Returns the heap's free pages to the system after a backlog in `memory` queues (`NodeOptions::trim_heap`).
// Such a backlog leaves no unused disk space, so the `Shrinker`, which does this after other backlogs, never
// notices it. No timer runs while the memory shard is idle.

#include <cstddef>

#include "node/shard/replica.hpp"

namespace peerq::node {

/// **Thread** the memory shard's strand.
class HeapTrimmer {
 public:
  HeapTrimmer(const ShardServices& services, const Replica& replica) noexcept
      : services_(services), replica_(replica) {}

  void poll();
  SteadyTime next_deadline() const noexcept { return period_end_; }

 private:
  void end_period();

  const ShardServices& services_;
  const Replica& replica_;
  /// The end of the period in which the queues' size is being watched, and the last entry of earlier periods.
  SteadyTime period_end_ = SteadyTime::never();
  LogIndex applied_;
  /// The most bytes that the queues have held since the last trim.
  std::size_t peak_bytes_ = 0;
};

}  // namespace peerq::node
