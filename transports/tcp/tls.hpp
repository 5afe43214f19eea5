#pragma once
// Creates TLS 1.3 streams. The certificates and the key are reloaded when their files change.

#include <sys/stat.h>

#include <array>
#include <chrono>
#include <ctime>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "peerq/base/result.hpp"
#include "peerq/transports/tcp.hpp"
#include "stream.hpp"

struct ssl_ctx_st;

namespace peerq::tcp {

/// **Thread** any.
class Tls {
 public:
  explicit Tls(TlsOptions options) : options_(std::move(options)) {}

  /// Sets where reloads of the files are logged; null changes nothing. The observer is not kept alive.
  void log_to(const std::shared_ptr<Observer>& observer);

  /// Checks that the options suffice for a listener.
  /// **Errors** invalid_argument: a file cannot be used; config_insecure.
  Result<void> check_for_listening();

  /// Returns the identity in this side's certificate. **Errors** as above.
  Result<port::PeerIdentity> own_identity();
  /// See `port::Listener::certificate_validity`.
  std::optional<port::CertificateValidity> validity();

  /// Creates the server's stream. **Errors** as above.
  Result<std::unique_ptr<Stream>> accept(int socket);
  /// Creates the client's stream. The server's certificate must match `host`, a name or an IP address.
  Result<std::unique_ptr<Stream>> connect(int socket, const std::string& host);

 private:
  /// What tells that a file is not the same any more.
  struct Stamp {
    dev_t device = 0;
    ino_t number = 0;
    off_t size = 0;
    timespec changed{};
    static Stamp of(const std::string& file) noexcept;
    bool operator==(const Stamp& other) const noexcept;
  };
  using Stamps = std::array<Stamp, 3>;

  /// Reloads the files if they have changed. If that fails, the previous context stays in use.
  Result<std::shared_ptr<ssl_ctx_st>> context();
  /// Both are called with `mutex_` held.
  void reload(const Stamps& stamps);
  void log(LogLevel level, const std::string& line) const;
  Result<std::shared_ptr<ssl_ctx_st>> read_files() const;

  const TlsOptions options_;
  std::mutex mutex_;
  std::shared_ptr<ssl_ctx_st> context_;
  Stamps stamps_;
  /// That of `context_`, once it has been asked for.
  std::optional<port::CertificateValidity> validity_;
  std::chrono::steady_clock::time_point next_try_{};
  std::weak_ptr<Observer> observer_;
  /// Why the last reload failed, so that a cause is logged once; empty while the files are in use.
  std::string reload_error_;
};

}  // namespace peerq::tcp
