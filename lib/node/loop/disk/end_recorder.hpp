#pragma once
// Records on disk where the log ends, so that recovery can detect lost commits. If a commit before the
// recorded end is missing, recovery reports corruption (S55). A missing commit after the recorded end goes
// unnoticed, because it looks like a write that a crash interrupted.

#include "node/shard/replica.hpp"

namespace peerq::node {

/// Records the end of the log when the shard becomes idle, and periodically under load. No timer runs while
/// the shard stays idle. **Thread** the shard's strand.
class EndRecorder {
 public:
  EndRecorder(const ShardServices& services, const Replica& replica) noexcept;

  void poll();
  SteadyTime next_deadline() const noexcept;

 private:
  void record();

  const ShardServices& services_;
  const Replica& replica_;
  const bool is_enabled_;
  bool is_recording_ = false;
  /// The shard's durable index at the last poll.
  LogIndex durable_;
  /// `at_rest_` is the time to record the end if the shard commits nothing more, and each commit postpones
  /// it. `at_latest_` is the time to record the end even if commits continue.
  SteadyTime at_rest_ = SteadyTime::never();
  SteadyTime at_latest_ = SteadyTime::never();
};

}  // namespace peerq::node
