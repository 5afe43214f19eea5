#pragma once
// The Credentials port on libsodium's Argon2id and Ed25519.

#include <memory>

#include "peerq/port/credentials.hpp"

namespace peerq::security {

/// **Thread** any.
std::unique_ptr<port::Credentials> make_credentials();

}  // namespace peerq::security
