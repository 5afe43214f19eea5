#pragma once
// Administers a cluster with its credentials file. peerq/transports/credentials.hpp creates and renews it.
#include "peerq/base/header_begin.ipp"

#include <string>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/client.hpp"
#include "peerq/transports/credentials.hpp"

namespace peerq {

/// Returns `options` with which `Client::connect` logs in as the owner, who has every right. This works only
/// over `tls://`, at the address of a peer whose `ClusterOptions::credentials_file` is a copy of this file.
/// That peer writes the login to its audit log (S117). Applications should log in as users instead.
/// **Errors** invalid_argument: the file is missing or of another kind, or `options` has a login or a
/// certificate already; config_insecure: other users have access to the file. **Thread** any.
PEERQ_API Result<ClientOptions> with_cluster_credentials(const std::string& path, ClientOptions options = {});

}  // namespace peerq

#include "peerq/base/header_end.ipp"
