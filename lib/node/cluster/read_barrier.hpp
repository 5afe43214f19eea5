#pragma once
// Prevents stale reads from a leader that may have been deposed without noticing it (R32).
//
// While the barrier is raised, reads wait until the leader has proved that it still leads. Committing any new
// entry proves that, and lifts the barrier. A quiet shard uses a *round* instead, which needs no write. The
// leader puts a new number into its status reports, and a follower echoes the number if it is still in the
// leader's term. Once a majority has echoed the number, no other leader can have been elected before the
// round began.

#include <cstdint>
#include <vector>

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class ReadBarrier {
 public:
  explicit ReadBarrier(ShardRunner& shard) noexcept
      : shard_(shard), replica_(shard.replica), context_(shard.services.context) {}

  /// Raises the barrier, because another peer may have been elected unnoticed. The answers to earlier rounds
  /// no longer count.
  void raise();
  /// If the request only reads, and a round can lift the barrier for it, holds the request until that round
  /// ends. Returns whether the request is now held. After the round, the request is handed back to the
  /// dispatcher, which routes it again. If the round has failed, the request then waits for a log entry to
  /// commit instead.
  bool hold(const RequestPointer& request);
  /// Advances the round for the held requests. Returns true if a round has just begun, in which case the
  /// leader must send its status reports now.
  bool poll() { return !held_.empty() && poll_round(); }
  /// Returns the round number that the leader's reports must carry, or 0 if no round is in progress.
  std::uint64_t round() const noexcept { return round_; }
  SteadyTime next_deadline() const noexcept;
  /// Hands back the held requests.
  void release();

 private:
  bool only_reads(const Request& request) const;
  bool can_use_round() const;
  bool poll_round();

  ShardRunner& shard_;
  Replica& replica_;
  Context& context_;
  std::vector<RequestPointer> held_;
  /// The time at which the held requests stop waiting for the round. It is no later than any of their
  /// deadlines.
  SteadyTime gives_up_at_ = SteadyTime::never();
  /// The number of the current round, or 0 while no request is held. It combines the term with a counter, so
  /// that a late answer to an earlier round cannot match it.
  std::uint64_t round_ = 0;
  std::uint32_t rounds_begun_ = 0;
  /// True if a round has failed since the barrier was raised. Only a committed entry can then lift the
  /// barrier.
  bool has_failed_ = false;
};

}  // namespace peerq::node
