#pragma once
// How a client says who it is.

#include <memory>
#include <string_view>

#include "peerq/base/result.hpp"
#include "peerq/client.hpp"
#include "peerq/port/credentials.hpp"
#include "remote/login.hpp"

namespace peerq::detail {

/// What a proof is bound to. `other` is the other side. **Ownership** a view of the arguments.
port::LoginFacts login_context_of(const remote::Handshake& handshake, std::string_view user,
                          const port::PeerIdentity& other);

/// **Errors** invalid_argument; config_insecure: others can read the key's file.
Result<std::shared_ptr<const remote::Identification>> make_identification(const Credentials& credentials);

}  // namespace peerq::detail
