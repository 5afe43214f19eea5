#pragma once
// The fixed limits of the HTTP server. Those that an application can set are in `HttpOptions`.

#include <chrono>
#include <cstddef>

namespace peerq::http::server {

struct SizeLimits {
  /// The request line and all headers.
  std::size_t header_bytes = std::size_t{32} << 10;
  std::size_t header_count = 100;
  /// A batch of 1 MiB takes up to 4 MiB when it is binary, in base64 and percent-encoded.
  std::size_t body_bytes = std::size_t{8} << 20;
  /// All requests that are being read or handled, and all responses that wait for their clients, not counting
  /// the first `uncounted_bytes` of each.
  std::size_t buffered_bytes = std::size_t{256} << 20;
  /// The part of that which one client address may take with unfinished requests. It may take as much again
  /// with unread responses, so a stalled consumer does not stop the producers on its machine.
  std::size_t address_bytes = std::size_t{64} << 20;
};

/// Small requests, such as health checks and deletes, are served even while large ones fill the buffers.
inline constexpr std::size_t uncounted_bytes = std::size_t{4} << 10;
/// A client must send or accept this much of a body per `client_timeout`, so that a trickle ends too.
inline constexpr std::size_t progress_bytes = std::size_t{64} << 10;
/// What a client may send ahead while one of its requests is being handled.
inline constexpr std::size_t max_pipelined_bytes = std::size_t{64} << 10;
/// Only reads have larger responses, so such a response can be replaced by a refusal without hiding a change.
inline constexpr std::size_t large_response_bytes = std::size_t{64} << 10;
/// The last tenth of the connections is reserved for addresses that have fewer than this many.
inline constexpr std::size_t busy_address_connections = 32;
/// Connections beyond the limit that may be open at once to be told so. Later ones wait to be accepted.
inline constexpr std::size_t max_surplus_connections = 32;
/// Replaces `client_timeout` for a surplus connection, and for a lingering one when the server closes.
inline constexpr std::chrono::milliseconds short_timeout = std::chrono::seconds(1);
inline constexpr std::size_t max_io_threads = 64;
/// A whole request may take this many times `client_timeout`, so that slow clients cannot hold the buffers.
inline constexpr int client_timeouts_per_request = 6;

}  // namespace peerq::http::server
