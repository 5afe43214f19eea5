#pragma once
// The dashboard's login sessions, and the throttle for failed logins. Both are kept only in memory.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/result.hpp"

namespace peerq::http::dashboard {

using Instant = std::chrono::steady_clock::time_point;

/// **Thread** any.
class Sessions {
 public:
  static constexpr std::chrono::hours idle_limit{1};
  static constexpr std::chrono::hours lifetime{12};
  /// Beyond either limit, a login ends the least recently used session of that user, or of all users.
  static constexpr std::size_t per_user_max = 16;
  static constexpr std::size_t total_max = 4'096;

  /// Returns the secret token of a new session.
  Result<std::string> open(std::uint64_t user, Instant now);
  /// Returns the session's user and restarts its idle time, or nothing if the session has ended.
  std::optional<std::uint64_t> use(std::string_view token, Instant now);
  void close(std::string_view token);

 private:
  struct Entry {
    std::uint64_t user = 0;
    Instant opened;
    Instant used;

    bool has_expired(Instant now) const { return now - used >= idle_limit || now - opened >= lifetime; }
  };

  void make_room(std::uint64_t user, Instant now);

  std::mutex mutex_;
  /// By the hash of the token, so that the time of a lookup reveals nothing about a token.
  std::map<std::string, Entry> entries_;
};

/// Limits the failed logins of each client address. An attempt counts from its start, so that parallel
/// attempts cannot exceed the limit. **Thread** any.
class LoginThrottle {
 public:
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

}  // namespace peerq::http::dashboard
