#pragma once
// Keeps a leader that may have been replaced from answering reads (R32).
//
// Any new entry that commits lifts the barrier. A quiet shard spares that write: the leader numbers a *round*
// of status reports, and a follower returns the number if it is still in the leader's term. Once a majority
// has, no other leader can have been elected before the round began.

#include <cstdint>
#include <vector>

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class ReadBarrier {
 public:
  explicit ReadBarrier(ShardRunner& shard) noexcept
      : shard_(shard), replica_(shard.replica), context_(shard.services.context) {}

  /// Another peer may have been elected unnoticed. The answers to earlier rounds no longer count.
  void raise();
  /// Takes a request that would need an entry only to pass the barrier, and returns whether it did. The
  /// request is handed back when the round has ended, and takes that entry if the round has failed.
  bool hold(const RequestPointer& request);
  /// Returns whether a round has begun, for which the leader must send its reports now.
  bool poll() { return !held_.empty() && poll_round(); }
  /// The number for the leader's reports; 0 = none.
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
  /// When the held requests stop waiting. It is no later than any of their deadlines.
  SteadyTime gives_up_at_ = SteadyTime::never();
  /// The term and a count, so that no late answer has it. It is 0 while nothing is held.
  std::uint64_t round_ = 0;
  std::uint32_t rounds_begun_ = 0;
  /// A round has failed since the barrier was raised, so only an entry lifts it.
  bool has_failed_ = false;
};

}  // namespace peerq::node
