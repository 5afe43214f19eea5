#pragma once
// The network transports: `tcp://host:port`, and `tls://host:port` with certificates.
//
// IPv6 addresses go in brackets, as in `tcp://[::1]:7400`. A listener needs a numeric address or `localhost`;
// port 0 picks a free port.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/transport.hpp"

namespace peerq {

/// TLS 1.3 settings. The files are in PEM format. Changed files are reloaded for new connections; while they
/// are unusable, the previous contents stay in use. A private key must be unencrypted, and protected as
/// docs/manual/node/users.md describes under key files (otherwise `config_insecure`).
struct TlsOptions {
  /// This side's certificate chain. Required for a listener.
  std::string certificate_file = {};
  /// The private key of that certificate.
  std::string key_file = {};
  /// The trusted certificate authority (CA). If empty, a client trusts the system's CAs, and a listener asks
  /// for no client certificate.
  std::string authority_file = {};
  /// Makes a listener refuse clients that have no certificate from its CA.
  bool require_client_certificate = false;
};

struct TcpOptions {
  /// The certificates for `tls://`.
  TlsOptions tls = {};
  /// Allows unencrypted `tcp://` to listen beyond this machine. Anyone on the network can read or alter the
  /// traffic.
  bool insecure = false;

  /// Time limit for the first byte of an accepted connection; 0 means no limit.
  std::chrono::milliseconds first_byte_time = std::chrono::seconds(2);
  /// Time limit from the first byte to the end of the TLS handshake; 0 means no limit. On a slow link, each
  /// of these two limits is raised to 12 round trips, but not beyond 30 s.
  std::chrono::milliseconds handshake_time = std::chrono::seconds(5);
  /// Time limit for `Connection::close`.
  std::chrono::milliseconds closing_time = std::chrono::seconds(5);

  /// Idle time before TCP keepalive probes, in whole seconds. The connection is closed after three unanswered
  /// probes, sent a third of this time apart. This applies only to idle connections: the system retransmits
  /// unacknowledged data for about 15 minutes, so use request timeouts to detect a failure sooner.
  /// A client's `keep_alive` is added to the idle time once its pings slow down.
  std::chrono::seconds keepalive_time = std::chrono::seconds(15);

  /// Resolves a host name to numeric addresses, best first; if empty, the system's resolver is used. It is
  /// called on separate threads, possibly several at once, and may block.
  std::function<Result<std::vector<std::string>>(const std::string& name)> look_up = {};
};

/// Creates the transport for `tcp://` and `tls://`. A `tls://` client verifies that the server's certificate
/// matches the host that it dialled. `PeerIdentity::certificate_name` is the certificate's first DNS
/// alternative name or, if it has none, its common name.
///
/// A client gets `on_open` when its side of the handshake is done. If the server refuses its certificate,
/// `peer_rejected` follows later.
/// **Errors** from `listen`: config_insecure, if `tcp://` would listen beyond this machine without
/// `insecure`, or other users can read a key that is not a read-only secret.
PEERQ_API std::shared_ptr<port::Transport> make_tcp_transport(const TcpOptions& options = {});

}  // namespace peerq

#include "peerq/base/header_end.ipp"
