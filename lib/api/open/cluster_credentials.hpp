#pragma once
// What a cluster's credentials file means for the options of a peer.

#include "peerq/cluster.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::detail {

/// Sets the key, the TLS files and the listening address that `credentials_file` stands for, if it is set.
Error apply_credentials_file(ClusterOptions& options);

/// Makes the transport's certificate cover the peer's address. Checks that it is the one of
/// `credentials_file`, and is valid now. **Errors** invalid_argument, config_insecure.
Error certify_own_address(const ClusterOptions& options, port::Transport& transport);

bool has_credentials_certificate(const port::PeerIdentity& identity);

}  // namespace peerq::detail
