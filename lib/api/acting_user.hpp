#pragma once
// What a `UserHandle` does to its requests. It is the counterpart of remote/server/requests.hpp; the public
// API has already validated the arguments.

#include "call/request.hpp"
#include "peerq/port/receipt.hpp"

namespace peerq::detail {

/// Makes it a request of `user`, whose rights the node checks wherever the request is executed. Its leases
/// must come from deliveries or from verified receipts.
void act_as(PrincipalId user, const port::ReceiptSealer& sealer, node::Request& request);

/// The answer to a user at a peer that was removed from its cluster, or has not joined it yet.
Error not_a_member();

}  // namespace peerq::detail
