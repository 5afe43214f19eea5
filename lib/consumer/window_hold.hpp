#pragma once
// The deletes that wait for a batch, and the one timer that limits how long they and the messages of a
// `ReceiveWindow` wait (S126).

#include <cstddef>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "call/tasks.hpp"

namespace peerq::detail {

/// The timer is set whenever a delete is unsent, or a message with `AheadTerms` waits. **Thread** one at a
/// time.
template <class Job>
class WindowHold {
 public:
  std::size_t unsent() const noexcept { return deletes_.size(); }
  void delay_delete(const Job& job) { deletes_.push_back(job); }
  std::vector<Job> take_deletes() noexcept { return std::exchange(deletes_, {}); }

  /// Returns the time to pass to `arm_hold_timer`, which is never if the timer is already set.
  SteadyTime claim_timer(SteadyTime at) noexcept {
    return at == SteadyTime::never() || std::exchange(has_timer_, true) ? SteadyTime::never() : at;
  }
  void note_timer_ended() noexcept { has_timer_ = false; }

 private:
  std::vector<Job> deletes_;
  bool has_timer_ = false;
};

/// Calls `check` with `owner` at `at`, unless that is never or the owner is gone. Call it without a lock.
template <class Owner, class Check>
void arm_hold_timer(NodeState& state, SteadyTime at, Owner& owner, Check check) {
  if (at != SteadyTime::never()) state.call_at(at, node::while_alive(owner, check));
}

}  // namespace peerq::detail
