#pragma once
// Takes resources and rights away from this process. A failure throws std::runtime_error.

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <span>
#include <stdexcept>

namespace peerq::test {

/// Returns the previous limit.
inline rlim_t set_soft_limit(decltype(RLIMIT_AS) resource, rlim_t value) {
  rlimit limit{};
  ::getrlimit(resource, &limit);
  const rlimit changed{std::min(value, limit.rlim_max), limit.rlim_max};
  if (::setrlimit(resource, &changed) != 0) throw std::runtime_error("setrlimit failed");
  return limit.rlim_cur;
}

inline void become_user(uid_t user) {
  if (::setuid(user) != 0) throw std::runtime_error("setuid failed");
}

inline void install_filter(std::span<sock_filter> filter) {
  const sock_fprog program{static_cast<unsigned short>(filter.size()), filter.data()};
  if (::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 ||
      ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) != 0)
    throw std::runtime_error("seccomp is not available");
}

}  // namespace peerq::test
