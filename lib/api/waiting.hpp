#pragma once
// What the calls that wait for a server or a quorum have in common (S116).

#include <algorithm>
#include <chrono>
#include <string>

#include "peerq/base/result.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::detail {

/// Spaces out the log lines of a long wait.
class WaitReports {
 public:
  explicit WaitReports(SteadyTime first) noexcept : next_(first) {}

  /// Returns whether a line is due, and then takes it for written.
  bool take_turn(SteadyTime now) noexcept {
    if (now < next_) return false;
    next_ = now + interval_;
    interval_ = std::min<Milliseconds>(2 * interval_, std::chrono::minutes(1));
    return true;
  }

 private:
  SteadyTime next_;
  Milliseconds interval_ = std::chrono::seconds(5);
};

/// Paces and logs the attempts of one call. **Thread** the caller's.
class WaitingCall {
 public:
  /// `goal` completes "waiting to ...". `observer` may be null.
  WaitingCall(std::string goal, const port::Clock& clock, Observer* observer);

  /// Returns the pause before the next attempt.
  Milliseconds note_failure(const Error& error);
  void note_success() const;
  /// The result of the call if it is stopped now.
  Error stopped() const;

 private:
  const std::string goal_;
  const port::Clock& clock_;
  Observer* const observer_;
  WaitReports reports_;
  Milliseconds pause_{50};
  Error last_error_;
};

}  // namespace peerq::detail
