#pragma once
// Records that a transaction failed only because a queue with `Overflow::block` had no room yet. The error
// code does not show this, and the rules of failed jobs depend on it (S94).

#include <memory>
#include <mutex>
#include <utility>

#include "peerq/base/errc.hpp"

namespace peerq::detail {

/// The error of the last transaction if that was back-pressure, and otherwise `ok`. **Thread** any.
class BackPressureRecord {
 public:
  void set(const Error& error) {
    auto copy = error == errc::ok ? nullptr : std::make_unique<const Error>(error);
    const std::lock_guard lock(mutex_);
    error_ = std::move(copy);
  }
  bool is_set() const {
    const std::lock_guard lock(mutex_);
    return error_ != nullptr;
  }
  Error get() const {
    const std::lock_guard lock(mutex_);
    return error_ != nullptr ? *error_ : Error();
  }

 private:
  mutable std::mutex mutex_;
  std::unique_ptr<const Error> error_;
};

/// A transaction writes to the records of the messages that it deletes. One that this thread starts within
/// this scope also writes to `record`.
class BackPressureScope {
 public:
  explicit BackPressureScope(std::shared_ptr<BackPressureRecord> record) noexcept;
  ~BackPressureScope();
  BackPressureScope(const BackPressureScope&) = delete;
  BackPressureScope& operator=(const BackPressureScope&) = delete;

  /// The record of this thread's innermost scope, or null.
  static std::shared_ptr<BackPressureRecord> current() noexcept;

 private:
  std::shared_ptr<BackPressureRecord> record_;
  const BackPressureScope* outer_;
};

}  // namespace peerq::detail
