#include "http/login_throttle.hpp"

#include <algorithm>

namespace peerq::http {

bool LoginThrottle::admit(const std::string& address, Instant now) {
  const std::lock_guard lock(mutex_);
  if (windows_.size() >= addresses_max && !windows_.contains(address))
    windows_.erase(
        std::ranges::min_element(windows_, {}, [](const auto& entry) { return entry.second.start; }));
  Window& current = windows_[address];
  if (current.attempts == 0 || now - current.start >= window) current = {now, 0};
  if (current.attempts >= attempts_max) return false;
  ++current.attempts;
  return true;
}

void LoginThrottle::refund(const std::string& address) {
  const std::lock_guard lock(mutex_);
  const auto found = windows_.find(address);
  if (found != windows_.end() && --found->second.attempts == 0) windows_.erase(found);
}

}  // namespace peerq::http
