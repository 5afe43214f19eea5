#pragma once
// The largest frames that a connection accepts after the login. **Units** bytes.

#include <cstddef>

#include "peerq/base/limits.hpp"

namespace peerq::remote {

/// From a client: the largest call, with the maximum of attributes and ids on each message.
inline constexpr std::size_t call_bytes_max = limits::entry_size_max + 3 * 1024 * 1024;
/// From a peer: such a call when forwarded, or its log entry behind a few others. It must always fit, because
/// a peer would resend a frame that was rejected for its size.
inline constexpr std::size_t peer_frame_bytes_max = call_bytes_max + 5 * 1024 * 1024;
/// Between peers that are bootstrapping or joining a cluster.
inline constexpr std::size_t bootstrap_bytes_max = 1024 * 1024;

}  // namespace peerq::remote
