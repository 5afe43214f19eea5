#pragma once
// Slows down the guessing of passwords.

#include <chrono>
#include <cstddef>
#include <map>
#include <mutex>
#include <string>

namespace peerq::http {

/// Limits the failed logins of each client address. An attempt counts from its start, so that parallel
/// attempts cannot exceed the limit. **Thread** any.
class LoginThrottle {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  static constexpr std::size_t attempts_max = 10;
  static constexpr std::chrono::seconds window{60};
  /// Beyond this, the address with the oldest window is forgotten.
  static constexpr std::size_t addresses_max = 4'096;

  /// Counts an attempt, or returns false if the address has used up the attempts of its window.
  bool admit(const std::string& address, Instant now);
  /// Takes back one attempt that succeeded or was never checked. Earlier failures still count.
  void refund(const std::string& address);

 private:
  struct Window {
    Instant start;
    std::size_t attempts = 0;
  };

  std::mutex mutex_;
  std::map<std::string, Window> windows_;
};

}  // namespace peerq::http
