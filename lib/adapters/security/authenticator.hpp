#pragma once
// The Authenticator port: proofs of keys are checked at once, passwords on two threads of their own, because
// each takes long and much memory on purpose.

#include <memory>

#include "peerq/port/credentials.hpp"

namespace peerq::security {

/// **Errors** std::system_error when the system gives no threads.
std::unique_ptr<port::Authenticator> make_authenticator(std::shared_ptr<const port::Credentials> credentials);

}  // namespace peerq::security
