#pragma once
// Authenticates the clients of this node.

#include <memory>

#include "call/service.hpp"
#include "peerq/port/credentials.hpp"
#include "remote/server/server.hpp"

namespace peerq::detail {

/// With `insecure`, a client without credentials is treated as the owner. `authenticator` checks passwords
/// and keys; null selects the default one, which starts threads.
std::shared_ptr<remote::ClientAuthenticator> make_client_authenticator(
    std::shared_ptr<node::Service> node, bool insecure,
    std::unique_ptr<port::Authenticator> authenticator = nullptr);

/// Admits the holder of this peer's credentials file as the owner, and passes other logins to `others`.
std::shared_ptr<remote::ClientAuthenticator> with_credentials_login(
    std::shared_ptr<remote::ClientAuthenticator> others, const PublicKey& cluster_key,
    std::shared_ptr<Observer> observer);

}  // namespace peerq::detail
