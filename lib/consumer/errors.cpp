#include "consumer/errors.hpp"

#include <fmt/format.h>

#include <exception>
#include <utility>

#include "consumer/settlement.hpp"

namespace peerq::detail {

namespace {

/// Bounds the memory used while the callback lane is blocked; further errors are dropped.
constexpr std::size_t pending_errors_max = 4'096;
/// A failing receive is repeated many times a second.
constexpr auto consumer_error_log_pause = std::chrono::seconds(10);

}  // namespace

ErrorReporter::ErrorReporter(const Queue& queue, ConsumerKey consumer,
                             std::function<void(const Error&)> on_error)
    : node_(Access::handle(queue)->node),
      queue_name_(queue.name()),
      consumer_(consumer),
      on_error_(std::move(on_error)) {}

void ErrorReporter::log(LogLevel level, std::string_view event, const Error& error) {
  const SteadyTime now = node_->core().clock().steady();
  {
    const std::lock_guard lock(mutex_);
    SteadyTime& silent_until = silent_until_.try_emplace(error.code, now).first->second;
    if (closed_ || (level != LogLevel::error && now < silent_until)) return;
    silent_until = now + consumer_error_log_pause;
  }
  node_->core().observer().log(
      level, fmt::format("queue {}: the consumer {}: {}", queue_name_, event, error.text()));
}

void ErrorReporter::note_end(const Error& cause) {
  if (!on_error_) log(LogLevel::error, "has ended", cause);
}

bool ErrorReporter::enqueue(Error error, bool is_last) {
  if (!on_error_ && !ends_consumer(error.code) && !node_->is_stranded())
    log(LogLevel::warning, "met an error", error);
  const std::lock_guard lock(mutex_);
  if (closed_) return false;
  closed_ = is_last;
  if (!on_error_ || pending_.size() == pending_errors_max) return false;
  pending_.push_back(std::move(error));
  return pending_.size() == 1;
}

void ErrorReporter::drain_later() {
  run_on_callback_lane(*node_, [self = shared_from_this()] {
    const port::SignalMask mask(self->creator_mask_);
    self->drain();
  });
}

void ErrorReporter::report(Error error) {
  if (enqueue(std::move(error))) drain_later();
}

void ErrorReporter::report_last(Error error) {
  if (enqueue(std::move(error), true)) drain_later();
}

void ErrorReporter::report_now(Error error) {
  enqueue(std::move(error));
  drain();
}

void ErrorReporter::drain() {
  std::unique_lock lock(mutex_);
  if (drainer_) return;
  drainer_ = std::this_thread::get_id();
  while (!pending_.empty()) {
    const Error error = std::move(pending_.front());
    pending_.pop_front();
    lock.unlock();
    call(error);
    lock.lock();
  }
  drainer_.reset();
  drained_.notify_all();
}

void ErrorReporter::call(const Error& error) const {
  const UserCode scope(consumer_, UserCode::Kind::other);
  try {
    on_error_(error);
  } catch (...) {
    node_->contain([this] {
      node_->core().observer().log(LogLevel::error, "a consumer's on_error threw an exception: " +
                                                        text_of_exception(std::current_exception()));
    });
  }
}

void ErrorReporter::flush() {
  drain();
  std::unique_lock lock(mutex_);
  drained_.wait(lock, [this] { return !drainer_; });
}

void ErrorReporter::close(std::chrono::nanoseconds patience) {
  std::unique_lock lock(mutex_);
  closed_ = true;
  pending_.clear();
  drained_.wait_for(lock, patience, [this] { return !drainer_ || drainer_ == std::this_thread::get_id(); });
}

}  // namespace peerq::detail
