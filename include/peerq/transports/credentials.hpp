#pragma once
// Creates and renews a cluster's credentials file; see `ClusterOptions::credentials_file`.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq {

struct CertificateOptions {
  /// The certificate's lifetime: 1 s to 3,650 days, and 730 days by default. The certificate is also valid
  /// for the day before it was issued, so that a machine whose clock is behind accepts it.
  std::chrono::milliseconds valid_for = limits::certificate_lifetime_default;
};

struct CredentialsSummary {
  /// All names, wildcards and IP addresses in the file's certificate.
  std::vector<std::string> hosts = {};
  /// When the certificate expires.
  std::chrono::system_clock::time_point expires_at = {};
  /// The file for the clients' `TlsOptions::authority_file`. Empty after a renewal, which does not change it.
  std::string public_file = {};
};

/// Writes the credentials of a new cluster to `path`, with mode 0600: the cluster key, a certificate
/// authority that is valid for 30 years with its key, and a certificate for `hosts`. Anyone who has the file
/// can act as a peer and as the cluster's owner. The public file for clients is written beside it:
/// `cluster.public.pem` for `cluster.pem`. It is a copy of the second certificate in the private file.
/// Neither file is ever overwritten, and the authority cannot be renewed.
///
/// Each peer adds the host of its own address by itself, so `hosts` needs only the others that clients dial,
/// such as a load balancer. Each of up to 256 hosts is a name, an IP address, a wildcard for one label such
/// as `*.queue.example`, or a whole address. One text may list several, with commas.
/// **Errors** invalid_argument: a host is malformed, or a file exists or cannot be written; not_supported:
/// the build has no TLS. **Durable** on return. **Thread** any; it blocks on disk I/O.
PEERQ_API Result<CredentialsSummary> create_cluster_credentials(const std::string& path,
                                                                const std::vector<std::string>& hosts = {},
                                                                const CertificateOptions& options = {});

/// Replaces the certificate in the file, even an expired one, by a new one for the same hosts and
/// `added_hosts`. The keys and the authority stay, so the public file and older copies remain valid. Running
/// peers use the new certificate once their copy of the file is replaced.
///
/// The change is atomic, keeps the file's owner and mode, and follows a symbolic link.
/// **Errors** as `create_cluster_credentials`; config_insecure: other users have access to the file.
/// **Durable** on return. **Thread** any; it blocks on disk I/O.
PEERQ_API Result<CredentialsSummary> renew_cluster_credentials(
    const std::string& path, const std::vector<std::string>& added_hosts = {},
    const CertificateOptions& options = {});

/// Returns the options with which an `HttpServer`, a further `Server` or a transport presents the certificate
/// of a credentials file. They renew it in memory, as a peer does (S117), so they warn of an expiry only when
/// the authority ends. Other programs need a file whose own certificate is still valid.
inline TlsOptions credentials_tls(const std::string& path) {
  return {.certificate_file = path, .key_file = path, .authority_file = path};
}

}  // namespace peerq

#include "peerq/base/header_end.ipp"
