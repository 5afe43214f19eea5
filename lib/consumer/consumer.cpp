// Consumer: the handle.

#include "peerq/consumer.hpp"

#include <algorithm>

#include "api/deadline.hpp"
#include "consumer/state.hpp"
#include "os/cancellation.hpp"

namespace peerq {

Consumer::Consumer(std::unique_ptr<detail::HandlerRunner> runner, const Queue& queue,
                   ConsumerOptions options) {
  const os::CancellationDisabled no_cancellation;
  state_ = std::make_shared<detail::ConsumerState>(queue, std::move(options), std::move(runner));
  try {
    state_->start();
  } catch (...) {
    detail::ConsumerState::destroy(std::move(state_));
    throw;
  }
}

Consumer::Consumer(Consumer&&) noexcept = default;

Consumer& Consumer::operator=(Consumer&& other) noexcept {
  const os::CancellationDisabled no_cancellation;
  if (this != &other) {
    detail::ConsumerState::destroy(std::move(state_));
    state_ = std::move(other.state_);
  }
  return *this;
}

Consumer::~Consumer() {
  const os::CancellationDisabled no_cancellation;
  detail::ConsumerState::destroy(std::move(state_));
}

void Consumer::stop(Milliseconds grace) {
  const os::CancellationDisabled no_cancellation;
  if (state_ == nullptr) return;
  state_->stop(detail::deadline_after(state_->now(), grace));
}

Result<void> Consumer::stop_within(Milliseconds timeout, std::optional<Milliseconds> grace) {
  const os::CancellationDisabled no_cancellation;
  if (state_ == nullptr) return errc::closed;
  const SteadyTime now = state_->now();
  const Milliseconds for_handlers = std::min(grace.value_or(timeout - timeout / 4), timeout);
  return state_->stop_within(detail::deadline_after(now, for_handlers), detail::deadline_after(now, timeout));
}

void Consumer::stop_async(Milliseconds grace, UniqueFunction<void(Result<void>)> answer) {
  const os::CancellationDisabled no_cancellation;
  if (!answer) answer = [](const Result<void>&) {};
  if (state_ == nullptr) return answer(errc::closed);
  state_->stop_async(detail::deadline_after(state_->now(), grace), std::move(answer));
}

Result<Drained> Consumer::drain(const DrainOptions& options) {
  const os::CancellationDisabled no_cancellation;
  if (state_ == nullptr) return errc::closed;
  // A handler may destroy the consumer meanwhile.
  const auto state = state_;
  return state->drain(options);
}

Result<void> Consumer::status() const {
  if (state_ == nullptr) return errc::closed;
  return state_->status();
}

ConsumerStatistics Consumer::statistics() const {
  if (state_ == nullptr) return {};
  return state_->statistics();
}

}  // namespace peerq
