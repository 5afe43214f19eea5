#pragma once
// Repeats calls that fail while a cluster changes its leader, which a busy machine can cause at any time.

#include <chrono>
#include <peerq/base/result.hpp>
#include <thread>

namespace demo {

/// The demo reaches no limit unless something is wrong, so it reports one at once.
inline bool is_temporary(const peerq::Error& error) noexcept {
  using peerq::errc;
  return error.is_retryable() && error != errc::queue_full && error != errc::storage_full &&
         error != errc::limit_exceeded && error != errc::auth_busy && error != errc::slow_consumer;
}

/// Returns the first result that is not a temporary error, or the last one of a minute. The call must be safe
/// to repeat.
auto with_retries(const auto& call) {
  const auto until = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(50))) {
    auto result = call();
    if (!is_temporary(result.error()) || std::chrono::steady_clock::now() >= until) return result;
  }
}

}  // namespace demo
