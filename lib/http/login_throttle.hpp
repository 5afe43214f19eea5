#pragma once
// Slows down the guessing of passwords.

#include <chrono>
#include <cstddef>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace peerq::http {

/// Limits the failed logins of each key. A login has two: its user name at its client address, so that one
/// user's mistakes do not lock out the others behind a proxy, and the address alone, with a larger limit. An
/// attempt counts from its start, so that parallel attempts cannot exceed the limit. **Thread** any.
class LoginThrottle {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  static constexpr std::size_t attempts_max = 10;
  static constexpr std::size_t address_attempts_max = 30;
  static constexpr std::chrono::seconds window{60};
  /// Beyond this, a key is forgotten: one whose window has ended, or else the one with the fewest attempts.
  static constexpr std::size_t keys_max = 16'384;

  explicit LoginThrottle(std::size_t limit = attempts_max) noexcept : limit_(limit) {}

  /// `user` is what the client has sent, and need not exist.
  static std::string key_of(std::string_view address, std::string_view user);

  /// Counts an attempt, or returns false if the key has used up the attempts of its window.
  bool admit(const std::string& key, Instant now);
  /// Takes back one attempt that succeeded or was never checked. Earlier failures still count.
  void refund(const std::string& key);

 private:
  struct Window {
    Instant start;
    std::size_t attempts = 0;
  };

  const std::size_t limit_;
  std::mutex mutex_;
  std::map<std::string, Window> windows_;
};

/// Every route that takes a password counts against the same two throttles.
struct LoginLimits {
  LoginThrottle by_user_and_address{LoginThrottle::attempts_max};
  LoginThrottle by_address{LoginThrottle::address_attempts_max};
};

}  // namespace peerq::http
