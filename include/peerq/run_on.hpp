#pragma once
// The choice of thread for the completion handler of an asynchronous call.
#include "peerq/base/header_begin.ipp"

#include <cstdint>

namespace peerq {

/// Where a completion handler runs.
enum class RunOn : std::uint8_t {
  callback_lane,  ///< Serially on the node's callback thread or the host's executor. It may block.
  any_thread,     ///< On the thread that finished the call. It must be short and not block or call the node.
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
