#pragma once

#include <cerrno>
#include <string>
#include <string_view>

#include "os/resource_limits.hpp"
#include "peerq/base/errc.hpp"

namespace peerq::shm {

/// Returns an error with the text of `errno`. For a resource limit, limit_exceeded replaces `code`.
inline Error system_error(errc code, std::string_view what) {
  const int reason = errno;
  return {os::is_resource_error(reason) ? errc::limit_exceeded : code,
          std::string(what).append(": ").append(os::error_text(reason))};
}

}  // namespace peerq::shm
