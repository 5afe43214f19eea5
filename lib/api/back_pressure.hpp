#pragma once
// Records why a job's last transaction was refused. The error code does not always show this, and the rules
// of failed jobs depend on it (S94).

#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>

#include "peerq/base/errc.hpp"

namespace peerq::detail {

struct RefusedTransaction {
  enum class Cause : std::uint8_t {
    none,           ///< It has not failed, or for another cause.
    back_pressure,  ///< A queue with `Overflow::block` had no room yet.
    too_large,      ///< It exceeds a limit, however empty its queues are.
  };

  Error error = {};
  Cause cause = Cause::none;
};

/// What has become of the last transaction. **Thread** any.
class BackPressureRecord {
 public:
  void set(const RefusedTransaction& refusal) {
    const bool is_kept = refusal.cause != RefusedTransaction::Cause::none;
    auto copy = is_kept ? std::make_unique<const RefusedTransaction>(refusal) : nullptr;
    const std::lock_guard lock(mutex_);
    refusal_ = std::move(copy);
  }
  RefusedTransaction::Cause cause() const {
    const std::lock_guard lock(mutex_);
    return refusal_ != nullptr ? refusal_->cause : RefusedTransaction::Cause::none;
  }
  Error error() const {
    const std::lock_guard lock(mutex_);
    return refusal_ != nullptr ? refusal_->error : Error();
  }

 private:
  mutable std::mutex mutex_;
  std::unique_ptr<const RefusedTransaction> refusal_;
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
