#pragma once
// Who a client says it is, and how it proves it (docs/protocol.md, login).

#include <memory>
#include <optional>
#include <string>

#include "peerq/base/ids.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {

/// What both sides said before the login: a proof is bound to it.
struct Handshake {
  port::Hello hello;
  port::Greeting greeting;
};

/// Of who dials: whether the other side has chosen a version that is spoken here.
inline Error check_version(const port::Greeting& greeting) {
  if (greeting.version >= port::protocol_version_min && greeting.version <= port::protocol_version_max)
    return {};
  return {errc::version_mismatch,
          "the server speaks protocol version " + std::to_string(greeting.version) +
              ", but this peerq supports " + std::to_string(port::protocol_version_min) + " to " +
              std::to_string(port::protocol_version_max) + "; upgrade the older side"};
}

/// **Thread** any.
class Identification {
 public:
  virtual ~Identification() = default;
  /// **Errors** config_insecure: the proof must not go over a connection that others can read.
  virtual Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& server) const = 0;
  /// Whether the server that lets this side in has proved who it is; most need not. Not ok: leave it.
  virtual Error check(const Handshake& handshake, const port::PeerIdentity& server,
                      const port::Welcome& welcome) const {
    return (void)handshake, (void)server, (void)welcome, Error();
  }
};

}  // namespace peerq::remote
