#include "http/dashboard/sessions.hpp"

#include <openssl/rand.h>

#include <algorithm>
#include <array>

#include "http/encoding.hpp"
#include "os/net/tls_exit.hpp"

namespace peerq::http::dashboard {

Result<std::string> Sessions::open(std::uint64_t user, Instant now, std::uint64_t password_version) {
  std::array<char, 32> random{};
  const os::OpenSslUse openssl;
  if (!openssl ||
      RAND_bytes(reinterpret_cast<unsigned char*>(random.data()), static_cast<int>(random.size())) != 1)
    return Error(errc::not_supported, "the system provides no random numbers for a session");
  std::string token = to_hex({random.data(), random.size()});
  const std::lock_guard lock(mutex_);
  make_room(user, now);
  entries_[sha256_hex(token)] = {user, now, now, password_version};
  return token;
}

void Sessions::make_room(std::uint64_t user, Instant now) {
  std::erase_if(entries_, [now](const auto& entry) { return entry.second.has_expired(now); });
  const auto is_own = [user](const auto& entry) { return entry.second.user == user; };
  const bool user_is_full = static_cast<std::size_t>(std::ranges::count_if(entries_, is_own)) >= per_user_max;
  if (!user_is_full && entries_.size() < total_max) return;
  entries_.erase(std::ranges::min_element(entries_, {}, [&](const auto& entry) {
    return user_is_full && !is_own(entry) ? Instant::max() : entry.second.used;
  }));
}

std::optional<std::uint64_t> Sessions::use(std::string_view token, Instant now) {
  const std::string key = sha256_hex(token);
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(key);
  if (found == entries_.end() || found->second.has_expired(now)) return std::nullopt;
  found->second.used = now;
  return found->second.user;
}

bool Sessions::has_password(std::string_view token, std::uint64_t password_version) {
  const std::string key = sha256_hex(token);
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(key);
  return found != entries_.end() && found->second.password_version == password_version;
}

void Sessions::close(std::string_view token) {
  const std::string key = sha256_hex(token);
  const std::lock_guard lock(mutex_);
  entries_.erase(key);
}

}  // namespace peerq::http::dashboard
