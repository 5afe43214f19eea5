#pragma once
// Has the log record where it ends. After a crash, the loss of commits beyond the recorded end looks like a
// torn write; the loss of earlier ones is reported as corruption (S55).

#include "shard/replica.hpp"

namespace peerq::node {

/// Records the end when its shard comes to rest, and now and then under load. It has no timer while the shard
/// stays at rest. **Thread** the shard's strand.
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
  /// When to record unless the shard commits again, and when to record in any case.
  SteadyTime at_rest_ = SteadyTime::never();
  SteadyTime at_latest_ = SteadyTime::never();
};

}  // namespace peerq::node
