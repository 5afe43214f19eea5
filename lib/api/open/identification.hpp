#pragma once
// How a client proves its identity to a server.

#include <memory>
#include <string_view>

#include "os/testkit_api.hpp"
#include "peerq/base/result.hpp"
#include "peerq/client.hpp"
#include "peerq/port/credentials.hpp"
#include "remote/login.hpp"

namespace peerq::detail {

/// The values that a login proof is bound to. `other` is the remote end of the connection.
/// **Ownership** a view of the arguments.
port::LoginContext login_context_of(const remote::Handshake& handshake, std::string_view user,
                                    const port::PeerIdentity& other);

/// A login without credentials, whose user name is `name`.
std::shared_ptr<const remote::Identification> identification_by_transport(std::string_view name);

/// **Errors** invalid_argument; config_insecure: other users can read the key file.
PEERQ_TESTKIT_API Result<std::shared_ptr<const remote::Identification>> make_identification(
    const Credentials& credentials);

}  // namespace peerq::detail
