#pragma once
// The service notification protocol of systemd; see sd_notify(3).

#include <string_view>

#include "peerq/base/result.hpp"

namespace peerq::tool {

/// Sends a state such as "READY=1" to the socket named by NOTIFY_SOCKET. Does nothing if that is not set.
Result<void> notify_systemd(std::string_view state);

}  // namespace peerq::tool
