#pragma once
// The transport between processes on one machine, `shm:///path/to/socket`. Frames travel through shared
// memory; the socket only sets up the connection.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <memory>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/port/transport.hpp"

namespace peerq {

struct ShmOptions {
  /// Buffer size per direction of a connection: a power of two from 4 KiB to 1 GiB. The listener's value
  /// applies. Memory is committed as it is used, and released two seconds after a burst. A frame may be
  /// larger than the buffer.
  std::size_t ring_bytes = 1024 * 1024;
  /// Numeric ids of the system users allowed at the other end, besides this process's user. If a listener has
  /// any, the directory's permissions control access to its socket; otherwise only its own user has access.
  std::vector<std::uint32_t> allowed_uids = {};
};

/// Creates the transport. Throws std::system_error if no file descriptors are left; the first `listen` or
/// `dial` throws it if no thread can be started.
PEERQ_API std::shared_ptr<port::Transport> make_shm_transport(const ShmOptions& options = {});

}  // namespace peerq

#include "peerq/base/header_end.ipp"
