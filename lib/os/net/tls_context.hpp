#pragma once
// An OpenSSL context that is reloaded when its certificate, key or authority file changes. If the
// certificate is that of a cluster's credentials file, the context also renews it before it expires, and can
// add a peer's own host to it.

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "os/certificate_warning.hpp"
#include "os/net/tls_cluster_certificate.hpp"
#include "os/net/tls_exit.hpp"
#include "os/net/tls_renewal.hpp"
#include "peerq/base/input.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/secret_file.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq::os {

/// Whether a key file with this status is protected from other users.
inline bool is_protected_key(const std::string& file, const struct stat& status) {
  return peerq::detail::input::is_private_mode(status.st_mode, status.st_uid == ::geteuid()) ||
         peerq::detail::input::is_mounted_secret(file);
}

/// Creates a context without resumption, renegotiation or compression. Returns null on failure.
/// The caller holds an `OpenSslUse`.
inline std::shared_ptr<SSL_CTX> new_ssl_context(const SSL_METHOD* method, int oldest_version) {
  ERR_clear_error();
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(method), OpenSslDeleter<SSL_CTX_free>());
  if (!context) return nullptr;
  SSL_CTX_set_min_proto_version(context.get(), oldest_version);
  SSL_CTX_set_options(context.get(), SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_set_num_tickets(context.get(), 0);
  SSL_CTX_set_max_early_data(context.get(), 0);
  SSL_CTX_set_session_cache_mode(context.get(), SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(context.get(), SSL_MODE_RELEASE_BUFFERS);  // an idle connection keeps no buffers
  SSL_CTX_set_default_passwd_cb(context.get(), refuse_tls_password);
  return context;
}

/// **Thread** any.
class TlsContext {
 public:
  /// What differs between tls:// and https://.
  struct Profile {
    /// Creates a context with the settings that depend on no file or option. Returns null on failure.
    /// The caller holds an `OpenSslUse`.
    std::shared_ptr<SSL_CTX> (*create)();
    /// Creates a context from the files.
    Result<std::shared_ptr<SSL_CTX>> (*load)(const TlsOptions&);
    const char* reloaded_text;
    /// The cause is appended to it.
    const char* reload_failed_text;
  };

  TlsContext(TlsOptions options, Profile profile) noexcept
      : options_(std::move(options)), profile_(profile) {}

  /// Sets where reloads and renewals are logged. The observer is not kept alive.
  void log_to(const std::shared_ptr<Observer>& observer) {
    const std::lock_guard lock(mutex_);
    observer_ = observer;
  }

  /// From the next connection on, the certificate also names this host or IP address, provided that it comes
  /// from a credentials file.
  void cover_host(const std::string& host) {
    const std::lock_guard lock(mutex_);
    if (std::ranges::contains(own_hosts_, host)) return;
    own_hosts_.push_back(host);
    lacks_own_host_ = true;
  }

  /// Returns the context for a new connection. While changed files are unusable, that is the previous one.
  /// **Errors** those of `Profile::load`, but never after a call has succeeded.
  Result<std::shared_ptr<SSL_CTX>> current() {
    const std::lock_guard lock(mutex_);
    const Versions versions{version_of(options_.certificate_file), version_of(options_.key_file),
                            version_of(options_.authority_file)};
    if (!context_) {
      if (auto loaded = load(versions); !loaded) return std::move(loaded).error();
    } else if (versions == versions_) {
      reload_error_.clear();
    } else if (versions != failed_versions_ || std::chrono::steady_clock::now() >= next_reload_) {
      reload(versions);
    }
    if (renewal_ && lacks_own_host_) add_own_hosts();
    if (renewal_) renew_if_due();
    return context_;
  }

 private:
  /// Changes when the file is written or replaced.
  struct Version {
    dev_t device = 0;
    ino_t inode = 0;
    off_t size = 0;
    std::int64_t changed_seconds = 0;
    std::int64_t changed_nanoseconds = 0;
    bool operator==(const Version&) const = default;
  };
  using Versions = std::array<Version, 3>;

  static Version version_of(const std::string& file) noexcept {
    struct stat status{};
    if (file.empty() || ::stat(file.c_str(), &status) != 0) return {};
    return {status.st_dev, status.st_ino, status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec};
  }

  Result<void> load(const Versions& versions) {
    auto loaded = profile_.load(options_);
    if (!loaded) return std::move(loaded).error();
    const OpenSslUse openssl;
    if (!openssl) return OpenSslUse::refusal();
    auto renewal = read_renewal(SSL_CTX_get0_certificate(loaded->get()));
    if (!renewal) return std::move(renewal).error();
    if (*renewal) {
      *loaded = with_own_hosts(std::move(*loaded), **renewal);
      if (!*loaded) return Error(errc::limit_exceeded, "cannot sign a certificate for this peer's address");
      if (auto next = renewed(loaded->get(), **renewal)) *loaded = std::move(next);
    }
    if (context_) {
      const std::string_view obstacle = obstacle_to_reload(SSL_CTX_get0_certificate(context_.get()),
                                                           SSL_CTX_get0_certificate(loaded->get()));
      if (!obstacle.empty()) return peerq::detail::credentials_error(options_.certificate_file, obstacle);
    }
    context_ = std::move(*loaded);
    renewal_ = std::move(*renewal);
    lacks_own_host_ = false;
    versions_ = versions;
    reload_error_.clear();
    return {};
  }

  void reload(const Versions& versions) {
    const auto loaded = load(versions);
    if (loaded) return log(LogLevel::info, profile_.reloaded_text);
    // The files may be in the middle of being replaced, so their next change is loaded at once. Unchanged
    // files are tried again after a pause, because the cause may be a shortage of descriptors.
    failed_versions_ = versions;
    next_reload_ = std::chrono::steady_clock::now() + std::chrono::seconds(1);
    if (reload_error_ == loaded.error().detail) return;
    reload_error_ = loaded.error().detail;
    log(LogLevel::warning, profile_.reload_failed_text + reload_error_);
  }

  /// Returns nothing unless the loaded certificate comes from a credentials file.
  Result<std::optional<CertificateRenewal>> read_renewal(const X509* loaded) const {
    if (!is_cluster_certificate(loaded)) return std::optional<CertificateRenewal>();
    auto renewal = CertificateRenewal::read(options_.certificate_file, loaded);
    if (renewal) return std::optional(std::move(*renewal));
    // A cluster's certificate may have been copied out of its file. It works then until it expires.
    if (!renewal_ && renewal.error() != errc::limit_exceeded) return std::optional<CertificateRenewal>();
    return std::move(renewal).error();
  }

  /// Returns a context whose certificate also names `own_hosts_`, or null if none can be made.
  std::shared_ptr<SSL_CTX> with_own_hosts(std::shared_ptr<SSL_CTX> context,
                                          CertificateRenewal& renewal) const {
    if (own_hosts_.empty()) return context;
    for (const std::string& host : own_hosts_) {
      if (!renewal.add_host(host)) return nullptr;
    }
    return with_certificate(context.get(), renewal.original());
  }

  /// After a failure, the next connection tries again.
  void add_own_hosts() {
    const OpenSslUse openssl;
    if (!openssl) return;
    auto next = with_own_hosts(context_, *renewal_);
    if (!next) return;
    context_ = std::move(next);
    lacks_own_host_ = false;
  }

  /// Returns a copy of `context` with a new certificate, or null if none is due or can be made.
  std::shared_ptr<SSL_CTX> renewed(SSL_CTX* context, const CertificateRenewal& renewal) const {
    const CertificatePointer certificate =
        renewal.successor_of(SSL_CTX_get0_certificate(context), wall_now());
    if (!certificate) return nullptr;
    return with_certificate(context, certificate.get());
  }

  /// Returns a copy of `context`, or null on failure. The context itself must not change, because other
  /// threads create connections from it.
  std::shared_ptr<SSL_CTX> with_certificate(SSL_CTX* context, X509* certificate) const {
    std::shared_ptr<SSL_CTX> copy = profile_.create();
    STACK_OF(X509)* chain = nullptr;
    SSL_CTX_get0_chain_certs(context, &chain);
    EVP_PKEY* const key = SSL_CTX_get0_privatekey(context);
    if (!copy || SSL_CTX_use_cert_and_key(copy.get(), certificate, key, chain, 1) != 1) {
      ERR_clear_error();
      return nullptr;
    }
    SSL_CTX_set1_cert_store(copy.get(), SSL_CTX_get_cert_store(context));
    SSL_CTX_set_verify(copy.get(), SSL_CTX_get_verify_mode(context), nullptr);
    SSL_CTX_set_mode(copy.get(), SSL_CTX_get_mode(context));
    return copy;
  }

  void renew_if_due() {
    const OpenSslUse openssl;
    if (!openssl) return;
    if (auto next = renewed(context_.get(), *renewal_)) {
      context_ = std::move(next);
      log(LogLevel::info, "renewed the certificate of " + options_.certificate_file + " in memory");
    }
    warn_of_authority(renewal_->authority());
  }

  /// The server's warning follows the certificate that expires first, which may hide the authority until its
  /// last minutes.
  void warn_of_authority(const port::CertificateValidity& authority) {
    const WallTime now = wall_now();
    const Milliseconds left = authority.until - now;
    if (left > certificate_warning_period(authority.until - authority.from)) return;
    if (now < next_authority_warning_ || observer_.expired()) return;
    next_authority_warning_ = now + certificate_warning_interval;
    log(LogLevel::warning, "the authority in the credentials file " + options_.certificate_file + " " +
                               certificate_expiry_text(left) +
                               "; it cannot be renewed, so change to a new file");
  }

  /// OpenSSL judges certificates by the system's clock, whichever clock the node has.
  static WallTime wall_now() {
    return {std::chrono::floor<Milliseconds>(std::chrono::system_clock::now().time_since_epoch()).count()};
  }

  void log(LogLevel level, const std::string& line) const {
    if (const auto observer = observer_.lock()) observer->log(level, line);
  }

  const TlsOptions options_;
  const Profile profile_;
  /// Guards the fields below.
  std::mutex mutex_;
  std::weak_ptr<Observer> observer_;
  /// Never null after the first successful load.
  std::shared_ptr<SSL_CTX> context_;
  /// Set if `context_` was loaded from a credentials file.
  std::optional<CertificateRenewal> renewal_;
  WallTime next_authority_warning_;
  /// The versions just before `context_` was loaded, so that a change during the load causes another one.
  Versions versions_;
  /// Why the last reload failed, so that each cause is logged once. Empty while the current files are in use.
  std::string reload_error_;
  /// The versions that the last failed reload read, and when to try the same ones again.
  Versions failed_versions_;
  std::chrono::steady_clock::time_point next_reload_{};
  /// The arguments of `cover_host`, and whether one has come since `context_` was made.
  std::vector<std::string> own_hosts_;
  bool lacks_own_host_ = false;
};

}  // namespace peerq::os
