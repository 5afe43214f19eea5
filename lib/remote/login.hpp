#pragma once
// The interface through which the dialling side proves its identity (docs/contributing/protocol.md, login).

#include "peerq/port/protocol.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {

/// The two frames that open a connection: the dialling side's hello and the server's greeting. The login that
/// follows them carries a proof of identity, which is valid only for this pair of frames.
struct Handshake {
  port::Hello hello;
  port::Greeting greeting;
};

/// Creates the login of a client or peer. **Thread** any.
class Identification {
 public:
  virtual ~Identification() = default;
  /// Returns the login message for the server that has sent `handshake.greeting`.
  /// **Errors** config_insecure: third parties could read the connection, so the login's proof must not be
  /// sent over it.
  virtual Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& server) const = 0;
  /// Verifies the server's proof of its own identity, if the login method has such a proof. Returning an
  /// error ends the connection.
  virtual Error check(const Handshake& /*handshake*/, const port::PeerIdentity& /*server*/,
                      const port::Welcome& /*welcome*/) const {
    return {};
  }
};

}  // namespace peerq::remote
