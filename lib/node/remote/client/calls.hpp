#pragma once
// The client's side of a call: converts a request to a wire message, and stores the answer in the request.

#include <vector>

#include "call/request.hpp"
#include "peerq/port/protocol.hpp"
#include "remote/client/server_time.hpp"

namespace peerq::remote {

/// Returns a call that points into `request` and `proofs`. Durations are those remaining at `now`; times are
/// converted to the server's clock.
port::Call call_of(const node::Request& request, std::uint64_t number, SteadyTime now, const ServerTime& time,
                   std::vector<port::LeaseProof>& proofs);

/// Stores the outcome in the request. An incomplete answer is the server's fault, and becomes
/// `frame_invalid`.
void take_answer(node::Request& request, port::Answer&& answer, const ServerTime& time);

}  // namespace peerq::remote
