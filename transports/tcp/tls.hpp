#pragma once
// Creates TLS 1.3 streams. The certificates and the key are reloaded when their files change.

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "os/net/tls_context.hpp"
#include "peerq/base/result.hpp"
#include "peerq/transports/tcp.hpp"
#include "stream.hpp"

namespace peerq::tcp {

/// **Thread** any.
class Tls {
 public:
  explicit Tls(TlsOptions options);

  /// Sets where reloads of the files are logged; null changes nothing. The observer is not kept alive.
  void log_to(const std::shared_ptr<Observer>& observer);

  /// See `os::TlsContext`.
  void cover_host(const std::string& host) { context_.cover_host(host); }

  /// Checks that the options suffice for a listener.
  /// **Errors** invalid_argument: a file cannot be used; config_insecure.
  Result<void> check_for_listening();

  /// Returns the identity in this side's certificate. **Errors** as above.
  Result<port::PeerIdentity> own_identity();
  /// See `port::Transport`. It leaves files that cannot be loaded to `own_identity`.
  Result<void> check_own_certificate(port::CertificateRole role);
  /// See `port::Listener::certificate_validity`.
  std::optional<port::CertificateValidity> validity();

  /// Creates the server's stream. **Errors** as above.
  Result<std::unique_ptr<Stream>> accept(int socket);
  /// Creates the client's stream. The server's certificate must match `host`, a name or an IP address,
  /// unless `accepts_any_host` is set.
  Result<std::unique_ptr<Stream>> connect(int socket, const std::string& host, bool accepts_any_host = false);

 private:
  Result<std::shared_ptr<SSL_CTX>> context();

  const TlsOptions options_;
  os::TlsContext context_;
  /// Guards the fields below.
  std::mutex mutex_;
  /// The cached result of `validity`, and the context from which it was computed.
  std::optional<port::CertificateValidity> validity_;
  std::weak_ptr<SSL_CTX> validity_context_;
};

}  // namespace peerq::tcp
