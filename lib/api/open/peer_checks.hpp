#pragma once
// Finds the mistakes in a peer's options that would otherwise show only as a timeout, or after the cluster
// has admitted the peer.

#include "api/open/discovery.hpp"

namespace peerq::detail {

/// For a peer without a data directory. It fails only if the peer could not work with the listed ones, and
/// logs what is merely doubtful.
/// **Errors** invalid_argument, config_insecure.
Result<void> check_new_peer(const PeerSetup& setup, const NodeDependencies& parts);

/// A fault of the certificate is only logged: the peer may have no others, and reloads a corrected file.
/// **Errors** invalid_argument, config_insecure: it cannot listen.
Result<void> check_restarted_peer(const PeerSetup& setup, Observer& observer);

/// Whether a connection to this peer's address opens, which proves nothing about who answers. The caller must
/// be listening. Blocks for up to 2 s, and returns true if a stop cuts that short.
bool is_own_address_open(const PeerSetup& setup, const NodeDependencies& parts);

}  // namespace peerq::detail
