#pragma once
// Passes a consumer's errors to `ConsumerOptions::on_error`.

#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "api/consumer/callbacks.hpp"

namespace peerq::detail {

/// Calls `on_error` for one error at a time, in order, and never under a lock. **Thread** any.
class ErrorReporter : public std::enable_shared_from_this<ErrorReporter> {
 public:
  ErrorReporter(std::shared_ptr<NodeState> node, ConsumerKey consumer,
                std::function<void(const Error&)> on_error);

  /// Does not block: `on_error` runs on the callback lane.
  void report(Error error);
  /// `on_error` runs on the calling thread.
  void report_now(Error error);
  /// Returns when every error so far has been passed on, without depending on the callback lane.
  void flush();
  /// Drops all other errors, and waits up to `patience` for a call of `on_error` on another thread.
  void close(std::chrono::nanoseconds patience);

 private:
  /// True if no other error is pending.
  bool enqueue(Error error);
  /// Passes pending errors on, unless another call is doing so.
  void drain();
  void call(const Error& error) const;

  const std::shared_ptr<NodeState> node_;
  const ConsumerKey consumer_;
  const std::function<void(const Error&)> on_error_;

  std::mutex mutex_;
  std::condition_variable drained_;
  std::deque<Error> pending_;
  /// The thread inside `drain`.
  std::optional<std::thread::id> drainer_;
  bool closed_ = false;
};

}  // namespace peerq::detail
