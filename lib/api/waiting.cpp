#include "api/waiting.hpp"

#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq::detail {

WaitingCall::WaitingCall(std::string goal, const port::Clock& clock, Observer* observer)
    : goal_(std::move(goal)), clock_(clock), observer_(observer), reports_(clock.steady()) {}

Milliseconds WaitingCall::note_failure(const Error& error) {
  PEERQ_ASSERT(error != errc::ok);
  constexpr Milliseconds longest_pause{1'000};
  const SteadyTime now = clock_.steady();
  last_error_ = error;
  if (observer_ != nullptr && reports_.take_turn(now))
    observer_->log(LogLevel::warning, "waiting to " + goal_ + ": " + error.text());
  pause_ = std::min(2 * pause_, longest_pause);
  // The clock's microseconds serve as jitter, so that programs that were started together drift apart.
  return pause_ - Milliseconds(now.ns / 1'000) % (pause_ / 2);
}

void WaitingCall::note_success() const {
  if (observer_ != nullptr && last_error_ != errc::ok)
    observer_->log(LogLevel::info, "the attempt to " + goal_ + " has now succeeded");
}

Error WaitingCall::stopped() const {
  Error error(errc::cancelled, "stopped while waiting to " + goal_);
  if (last_error_ != errc::ok) error.detail += "; the last error was " + last_error_.text();
  return error;
}

}  // namespace peerq::detail
