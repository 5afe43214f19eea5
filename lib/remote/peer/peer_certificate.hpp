#pragma once
// What the certificate of a peer has to say: its id, and the host of its address (docs/protocol.md, peers).
// A way on which the kernel tells who is there, or which is not encrypted, has no certificates, and passes.

#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/ids.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {

/// The alternative name by which a certificate is this peer's.
std::string uri_of(PeerId peer);

/// Without `peer` any peer's will do, as of a founder or a newcomer who has yet to tell its id.
/// **Errors** peer_rejected, with what the certificate says instead.
Error check_certified_id(const port::PeerIdentity& identity, std::optional<PeerId> peer);

/// **Errors** as above.
Error check_certified_host(const port::PeerIdentity& identity, std::string_view address);

}  // namespace peerq::remote
