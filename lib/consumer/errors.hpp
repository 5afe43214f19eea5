#pragma once
// Passes a consumer's errors to `ConsumerOptions::on_error`, or to the log if there is none.

#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "consumer/callbacks.hpp"
#include "peerq/port/signals.hpp"

namespace peerq::detail {

/// Calls `on_error` for one error at a time, in order, and never under a lock. **Thread** any.
class ErrorReporter : public std::enable_shared_from_this<ErrorReporter> {
 public:
  ErrorReporter(const Queue& queue, ConsumerKey consumer, std::function<void(const Error&)> on_error);

  /// Does not block: `on_error` runs on the callback lane.
  void report(Error error);
  /// The same, and all later errors are dropped: `stop` is about to return, after which `on_error` must not
  /// run.
  void report_last(Error error);
  /// Logs why the consumer has ended by itself, unless it has an `on_error`.
  void note_end(const Error& cause);
  /// `on_error` runs on the calling thread.
  void report_now(Error error);
  /// Returns when every error so far has been passed on, without depending on the callback lane.
  void flush();
  /// Drops all other errors, and waits up to `patience` for a call of `on_error` on another thread.
  void close(std::chrono::nanoseconds patience);

 private:
  /// True if no other error is pending.
  bool enqueue(Error error, bool is_last = false);
  void log(LogLevel level, std::string_view event, const Error& error);
  void drain_later();
  /// Passes pending errors on, unless another call is doing so.
  void drain();
  void call(const Error& error) const;

  const std::shared_ptr<NodeState> node_;
  const std::string queue_name_;
  const ConsumerKey consumer_;
  const sigset_t creator_mask_ = port::SignalsBlocked().previous();
  const std::function<void(const Error&)> on_error_;

  /// Guards the fields below.
  std::mutex mutex_;
  std::condition_variable drained_;
  std::deque<Error> pending_;
  /// When an error with each code may be logged again.
  std::map<errc, SteadyTime> silent_until_;
  /// The thread inside `drain`. Only it calls `on_error`, and it leaves only when `pending_` is empty.
  std::optional<std::thread::id> drainer_;
  bool closed_ = false;
};

}  // namespace peerq::detail
