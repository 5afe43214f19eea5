#pragma once
// How the dialling side proves its identity (docs/internals/protocol.md, login).

#include "peerq/port/protocol.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {

/// The first frame of each side. Login proofs are bound to both.
struct Handshake {
  port::Hello hello;
  port::Greeting greeting;
};

/// Creates the login of a client or peer. **Thread** any.
class Identification {
 public:
  virtual ~Identification() = default;
  /// **Errors** config_insecure: the proof must not be sent over a connection that others can read.
  virtual Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& server) const = 0;
  /// Verifies the server's own proof, if the login method has one. An error ends the connection.
  virtual Error check(const Handshake& /*handshake*/, const port::PeerIdentity& /*server*/,
                      const port::Welcome& /*welcome*/) const {
    return {};
  }
};

}  // namespace peerq::remote
