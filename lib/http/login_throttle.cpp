#include "http/login_throttle.hpp"

#include <algorithm>

#include "peerq/base/limits.hpp"

namespace peerq::http {

std::string LoginThrottle::key_of(std::string_view address, std::string_view user) {
  return std::string(address).append(" ").append(user.substr(0, limits::queue_name_size_max + 1));
}

bool LoginThrottle::admit(const std::string& key, Instant now) {
  const std::lock_guard lock(mutex_);
  if (windows_.size() >= keys_max && !windows_.contains(key)) {
    windows_.erase(std::ranges::min_element(windows_, {}, [now](const auto& entry) {
      return now - entry.second.start >= window ? std::size_t{0} : entry.second.attempts;
    }));
  }
  Window& current = windows_[key];
  if (current.attempts == 0 || now - current.start >= window) current = {now, 0};
  if (current.attempts >= limit_) return false;
  ++current.attempts;
  return true;
}

void LoginThrottle::refund(const std::string& key) {
  const std::lock_guard lock(mutex_);
  const auto found = windows_.find(key);
  if (found != windows_.end() && --found->second.attempts == 0) windows_.erase(found);
}

}  // namespace peerq::http
