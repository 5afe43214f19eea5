#pragma once
// Checks that a peer's certificate names the peer's id and the host of its address (see "Peers" in
// docs/contributing/protocol.md). Local and unencrypted connections have no certificates, and pass these
// checks.
//
// A certificate must have exactly one subject alternative name of the form `URI:urn:peerq:peer:<decimal id>`,
// which gives its peer's id. The host is checked in both directions:
// - The peer that accepts a connection looks up the dialling peer's address in its list of members. The
//   dialling peer's certificate must name that host exactly, not through a wildcard.
// - The dialling peer checks that the other peer's certificate covers the host that it has dialled.
//
// With `auto_join`, the id is not checked, and a wildcard may stand for one label of the host name. A member
// can then also be reached through a *service address*, at which any member may answer. The certificate of
// the answering member must cover either the service address or that member's own address.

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
  own,    ///< Each certificate names one peer id, and that peer's host without a wildcard.
  shared  ///< A certificate only covers the host. Peers must authenticate with the cluster key.
};

/// Returns the subject alternative name that identifies `peer`.
PEERQ_TESTKIT_API std::string uri_of(PeerId peer);

/// Checks that the certificate names `peer`. If `peer` is unset, any peer id is accepted, because a
/// bootstrapping or joining peer states its id only after the login.
/// **Errors** peer_rejected; the detail says what the certificate names instead.
Error check_certified_id(const port::PeerIdentity& identity, std::optional<PeerId> peer,
                         PeerCertificates kind);

/// Checks that the certificate covers the host of `address`. **Errors** peer_rejected.
Error check_certified_host(const port::PeerIdentity& identity, std::string_view address,
                           PeerCertificates kind);

/// Checks that the certificate covers either the service address `address`, or the address of `peer` in
/// `members`. Use it after a dial with `DialOptions::accepts_any_host`, in which the transport does not check
/// the host. `members` is the list that `peer` has reported after proving that it has the cluster key.
/// **Errors** peer_rejected.
Error check_certified_service(const port::PeerIdentity& identity, std::string_view address, PeerId peer,
                              const std::vector<port::Server>& members);

}  // namespace peerq::remote
