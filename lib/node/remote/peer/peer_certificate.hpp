#pragma once
// A peer's certificate must name its id and the host of its address (docs/internals/protocol.md, peers).
// Connections without certificates, which are local or unencrypted, pass these checks.
//
// A certificate has exactly one alternative name of the form `URI:urn:peerq:peer:<decimal id>`. The dialler's
// must cover its host in the listener's member list, without wildcards, and the listener's the host that was
// dialled. With `auto_join` the id is not checked, and a wildcard covers one label. A member that was
// reached through a service address needs a certificate either for that address or for its own.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "os/testkit_api.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/port/membership.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {

enum class PeerCertificates : std::uint8_t {
  own,    ///< Each names one peer id, and its host without a wildcard.
  shared  ///< Each only covers the host. The cluster key must prove that its owner is a peer.
};

/// The subject alternative name that identifies this peer.
PEERQ_TESTKIT_API std::string uri_of(PeerId peer);

/// Without `peer`, any peer id is accepted, as for a bootstrapping or joining peer that has not stated its
/// id.
/// **Errors** peer_rejected, with what the certificate names instead.
Error check_certified_id(const port::PeerIdentity& identity, std::optional<PeerId> peer,
                         PeerCertificates kind);

/// **Errors** as above.
Error check_certified_host(const port::PeerIdentity& identity, std::string_view address,
                           PeerCertificates kind);

/// For the member `peer`, which has proved that it has the cluster key and has reported `members`. It was
/// dialled at `address` with `DialOptions::accepts_any_host`. **Errors** as above.
Error check_certified_service(const port::PeerIdentity& identity, std::string_view address, PeerId peer,
                              const std::vector<port::Server>& members);

}  // namespace peerq::remote
