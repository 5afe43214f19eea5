#pragma once
// What a cluster's credentials file means for the options of a peer.

#include "peerq/cluster.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::detail {

/// Sets the key, the TLS files and the listening address that `credentials_file` stands for, if it is set.
Error apply_credentials_file(ClusterOptions& options);

/// Checks that the transport presents the certificate of `credentials_file`, and that this is valid now for
/// the peer's address. **Errors** invalid_argument, config_insecure.
Error check_credentials_certificate(const ClusterOptions& options, port::Transport& transport);

bool has_credentials_certificate(const port::PeerIdentity& identity);

}  // namespace peerq::detail
