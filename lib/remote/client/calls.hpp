#pragma once
// The client's side of a call: a request as it travels, and the answer put back into it.

#include <vector>

#include "node/request.hpp"
#include "peerq/port/protocol.hpp"
#include "remote/client/server_time.hpp"

namespace peerq::remote {

/// What a call's views point into besides the request.
struct CallBuffers {
  std::vector<engine::Transact::Part> parts;
  std::vector<port::LeaseProof> proofs;
};

/// A view of `request` and `room`. Durations are what is left at `now`; times are by the server's clock.
port::Call call_of(const node::Request& request, std::uint64_t number, SteadyTime now, const ServerTime& time,
                   CallBuffers& buffers);

/// Puts the outcome into the request. What the answer lacks is a fault of the server: `frame_invalid`.
void take_answer(node::Request& request, port::Answer&& answer, const ServerTime& time);

}  // namespace peerq::remote
