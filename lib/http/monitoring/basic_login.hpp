#pragma once
// HTTP Basic authentication with a user's password, or with an access key.

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "http/context.hpp"
#include "http/handler.hpp"
#include "http/login_throttle.hpp"

namespace peerq::http::monitoring {

/// **Thread** any.
class BasicLogin {
 public:
  using Answer = UniqueFunction<void(Result<UserIdentity>)>;
  using Instant = std::chrono::steady_clock::time_point;

  /// A right password is remembered for this long after its last use. Failed logins of other users at a
  /// scraper's address therefore do not lock it out.
  static constexpr std::chrono::minutes verified_time{10};

  explicit BasicLogin(const Context& context);

  /// Calls `answer` once: at once, or on a password worker. Never blocks.
  /// **Errors** auth_required, auth_failed; auth_busy: too many checks are waiting; limit_exceeded: too many
  /// of this user from this address have failed; those of `NodeAccess::check_password`.
  void check(const Request& request, Instant now, Answer answer);

  /// Returns the user name or access key id in the request, or an empty string.
  static std::string claimed_name(const Request& request);

 private:
  /// A password that was found to be right.
  struct Verified {
    std::uint64_t user = 0;
    std::uint64_t password_version = 0;
    Instant until;
  };

  std::optional<UserIdentity> find_verified(const std::string& digest, Instant now);
  void remember(const std::string& digest, const UserIdentity& user, Instant now);
  /// Returns a keyed hash, or an empty string if none can be made.
  std::string digest_of(std::string_view credentials) const;

  const Context& context_;
  /// Random; empty if the system provides no random numbers.
  std::string key_;
  std::atomic<int> waiting_checks_{0};
  std::mutex mutex_;
  /// By the digest of name and password.
  std::map<std::string, Verified> verified_;
};

}  // namespace peerq::http::monitoring
