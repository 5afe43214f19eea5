#pragma once
// The transport within one process, `inproc://name`. It passes buffers without copying them.
#include "peerq/base/header_begin.ipp"

#include <memory>

#include "peerq/base/export.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/transport.hpp"

namespace peerq {

struct InprocOptions {
  /// Runs the handlers, on its core queue. The test kit's executor makes the transport deterministic. If
  /// null, the transport starts its own thread.
  std::shared_ptr<port::Executor> executor = {};
};

/// Creates a transport with its own set of addresses, so the client and the server must use the same object.
PEERQ_API std::shared_ptr<port::Transport> make_inproc_transport(const InprocOptions& options = {});

}  // namespace peerq

#include "peerq/base/header_end.ipp"
