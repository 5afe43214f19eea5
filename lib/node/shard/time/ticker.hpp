#pragma once
// Decides when a shard needs a *tick*: an entry without a request, whose timestamps make the engine fire the
// timers that are due (S2, S3).

#include <optional>

#include "node/shard/replica.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class Ticker {
 public:
  Ticker(const Context& context, const Replica& replica) noexcept : context_(context), replica_(replica) {}

  /// Returns the time at which the next tick is due.
  SteadyTime due_at();
  /// Requests a tick if one is due.
  void poll() {
    if (!due_at_ || *due_at_ <= context_.now) request_if_due();
  }
  /// Returns when the shard must wake up for a tick. A tick that is already requested needs no wake-up. It
  /// may have to wait for a commit, but the end of that commit wakes the shard.
  SteadyTime next_deadline() { return wants_tick ? SteadyTime::never() : due_at(); }
  /// Makes `due_at` compute its result again. Call it when the shard's state has changed.
  void invalidate() noexcept { due_at_.reset(); }

  /// The batcher must build the next entry even if no request is pending.
  bool wants_tick = false;
  /// The last entry reached its work limit, and left timers that are already due.
  bool has_more_due = false;
  /// The time at which the last entry was built.
  SteadyTime stamped_at;

 private:
  void request_if_due();

  const Context& context_;
  const Replica& replica_;
  std::optional<SteadyTime> due_at_;
};

}  // namespace peerq::node
