#pragma once
// Converts queries and their results to the protocol's `Ask` and `Answer`, and back. No other part of the
// node knows which fields of these two a query uses.

#include <memory>

#include "call/request.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::remote {

/// Makes the query the body of `call`, which then points into `request`.
void encode_query(const node::QueryRequest& request, port::Call& call);
/// Returns the request for a call that holds no command, or null if its query is unknown. The request points
/// to nothing in the call, and its page size is within the limit.
std::shared_ptr<node::QueryRequest> decode_query(const port::Call& call);

/// Moves the result of a successful query into the answer.
void encode_query_result(node::QueryRequest& request, port::Answer& answer);
/// Moves the result of a successful answer into the request. Returns false if the answer lacks it.
bool decode_query_result(port::Answer& answer, node::QueryRequest& request);

}  // namespace peerq::remote
