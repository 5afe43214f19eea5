#pragma once

#include <cerrno>
#include <string>
#include <string_view>

#include "os/resource_limits.hpp"
#include "peerq/base/errc.hpp"

namespace peerq::shm {

/// An error with the text of `errno`. A resource limit is limit_exceeded, whatever `code` says.
inline Error system_error(errc code, std::string_view what) {
  const int reason = errno;
  return {os::is_resource_error(reason) ? errc::limit_exceeded : code,
          std::string(what).append(": ").append(os::error_text(reason))};
}

}  // namespace peerq::shm
