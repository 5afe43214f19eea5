#pragma once
// The certificate and key of the https:// listeners, which are reloaded when their files change.

#include <openssl/ssl.h>

#include <chrono>
#include <memory>
#include <string>

#include "peerq/base/result.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq::http::server {

/// **Thread** one at a time.
class TlsContext {
 public:
  TlsContext(TlsOptions options, std::shared_ptr<Observer> log) noexcept
      : options_(std::move(options)), log_(std::move(log)) {}

  /// Reads the files. **Errors** invalid_argument; config_insecure: other users can read the key.
  Result<void> load();
  /// Returns the context for a new connection. While changed files are unusable, that is the previous one.
  std::shared_ptr<SSL_CTX> current();

 private:
  /// Returns a text that changes when one of the files is written or replaced.
  std::string file_versions() const;

  const TlsOptions options_;
  const std::shared_ptr<Observer> log_;
  std::shared_ptr<SSL_CTX> context_;
  std::string loaded_versions_;
  /// Why the last reload failed, so that each cause is logged once, and when to try again.
  std::string reload_error_;
  std::chrono::steady_clock::time_point next_reload_{};
};

}  // namespace peerq::http::server
