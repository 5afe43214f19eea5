#pragma once
// A call whose answer was lost is made again: by a client, or by the peer that passed it on and leads by now.

#include "node/request.hpp"

namespace peerq::node {

/// Whether a call that went out and has no answer may have changed something.
bool may_change(const Request& request);

/// What the answer to a repeated call says of both tries: the first may have done what the second met (S57).
Error told_of_both_tries(const Request& request, Error error);

}  // namespace peerq::node
