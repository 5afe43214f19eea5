#pragma once
// The largest frames that a connection accepts after the login. **Units** bytes.

#include <cstddef>

#include "peerq/base/limits.hpp"

namespace peerq::remote {

/// The limit for a frame from a client. It fits the largest call, in which every message has as many
/// attributes and ids as the limits allow.
inline constexpr std::size_t call_bytes_max = limits::entry_size_max + 3 * 1024 * 1024;
/// The limit for a frame from a peer. It must fit every frame that a peer can send, because a peer would keep
/// resending a frame that was rejected for its size. The largest frames are a forwarded call of the maximum
/// size, and an AppendEntries with the log entry of such a call and a few earlier entries.
inline constexpr std::size_t peer_frame_bytes_max = call_bytes_max + 5 * 1024 * 1024;
/// The limit for a frame between peers that are bootstrapping or joining a cluster.
inline constexpr std::size_t bootstrap_bytes_max = 1024 * 1024;

}  // namespace peerq::remote
