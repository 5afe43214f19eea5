#pragma once
// All built-in transports. Requires linking peerq::peerq.
#include "peerq/base/header_begin.ipp"

#include <memory>
#include <vector>

#include "peerq/transports/shm.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq {

/// Returns the transports for `shm://`, `tcp://` and `tls://`. `inproc://` is not included, because both
/// sides must share one transport object.
inline std::vector<std::shared_ptr<port::Transport>> all_transports(const TcpOptions& tcp = {},
                                                                    const ShmOptions& shm = {}) {
  return {make_shm_transport(shm), make_tcp_transport(tcp)};
}

}  // namespace peerq

#include "peerq/base/header_end.ipp"
