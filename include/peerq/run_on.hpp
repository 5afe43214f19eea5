#pragma once
// The choice of thread for the completion handler of an asynchronous call.

#include <cstdint>

namespace peerq {

/// Where a completion handler runs.
enum class RunOn : std::uint8_t {
  callback_lane,  ///< Serially on the node's callback thread or the host's executor. It may block.
  any_thread,     ///< On the thread that finished the call. It must be short and not block or call the node.
};

}  // namespace peerq
