#include "api/consumer/errors.hpp"

#include <exception>
#include <utility>

#include "api/consumer/settlement.hpp"

namespace peerq::detail {

namespace {

/// Bounds the memory used while the callback lane is blocked; further errors are dropped.
constexpr std::size_t pending_errors_max = 4'096;

}  // namespace

ErrorReporter::ErrorReporter(std::shared_ptr<NodeState> node, ConsumerKey consumer,
                             std::function<void(const Error&)> on_error)
    : node_(std::move(node)), consumer_(consumer), on_error_(std::move(on_error)) {}

bool ErrorReporter::enqueue(Error error) {
  const std::lock_guard lock(mutex_);
  if (!on_error_ || closed_ || pending_.size() == pending_errors_max) return false;
  pending_.push_back(std::move(error));
  return pending_.size() == 1;
}

void ErrorReporter::report(Error error) {
  if (enqueue(std::move(error))) run_on_callback_lane(*node_, [self = shared_from_this()] { self->drain(); });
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
