#pragma once
// The client's side of a call: converts a request to a wire message, and stores the answer in the request.

#include <vector>

#include "call/request.hpp"
#include "peerq/port/protocol.hpp"
#include "remote/client/server_time.hpp"

namespace peerq::remote {

/// Builds the call for `request`. Overwrites `proofs` with one `port::LeaseProof` for each lease that the
/// call names. A proof holds the MAC by which the server checks that the receipt is genuine. The call points
/// into `request` and `proofs`, so both must outlive it. The call's timeout and wait time are the durations
/// that remain at `now`. Absolute times, such as the deadline, are converted to the server's clock.
port::Call call_of(const node::Request& request, std::uint64_t number, SteadyTime now, const ServerTime& time,
                   std::vector<port::LeaseProof>& proofs);

/// Stores the answer's result in the request. If the answer is incomplete or does not match the request, the
/// server is faulty, and the request gets the error `frame_invalid`.
void take_answer(node::Request& request, port::Answer&& answer, const ServerTime& time);

}  // namespace peerq::remote
