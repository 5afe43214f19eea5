#pragma once
// The dashboard's login sessions. They are kept only in memory.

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

  /// Returns the secret token of a new session. See `UserIdentity::password_version`.
  Result<std::string> open(std::uint64_t user, Instant now, std::uint64_t password_version = 0);
  /// Returns the session's user and restarts its idle time, or nothing if the session has ended.
  std::optional<std::uint64_t> use(std::string_view token, Instant now);
  /// Whether the session was opened with this version of the password.
  bool has_password(std::string_view token, std::uint64_t password_version);
  void close(std::string_view token);

 private:
  struct Entry {
    std::uint64_t user = 0;
    Instant opened;
    Instant used;
    std::uint64_t password_version = 0;

    bool has_expired(Instant now) const { return now - used >= idle_limit || now - opened >= lifetime; }
  };

  void make_room(std::uint64_t user, Instant now);

  std::mutex mutex_;
  /// By the hash of the token, so that the time of a lookup reveals nothing about a token.
  std::map<std::string, Entry> entries_;
};

}  // namespace peerq::http::dashboard
