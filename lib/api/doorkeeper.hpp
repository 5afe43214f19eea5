#pragma once
// Who a client of this node is.

#include <memory>

#include "node/service.hpp"
#include "peerq/port/credentials.hpp"
#include "remote/server/server.hpp"

namespace peerq::detail {

/// `insecure`: who brings no login is the owner. `authenticator` checks passwords and keys; null = the
/// default one, which starts threads.
std::shared_ptr<remote::ClientAuthenticator> make_doorkeeper(
    std::shared_ptr<node::Service> node, bool insecure,
    std::unique_ptr<port::Authenticator> authenticator = nullptr);

}  // namespace peerq::detail
