#pragma once
// An OpenSSL context that is reloaded when its certificate, key or authority file changes.

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "os/net/tls_cluster_certificate.hpp"
#include "os/net/tls_exit.hpp"
#include "peerq/base/input.hpp"
#include "peerq/base/option_error.hpp"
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

/// A context, or why there is none.
struct LoadedTls {
  std::shared_ptr<SSL_CTX> context = {};
  peerq::detail::OptionError failure = {};
};

/// **Thread** one at a time.
class TlsContext {
 public:
  /// What differs between tls:// and https://.
  struct Profile {
    /// Creates a context from the files.
    LoadedTls (*load)(const TlsOptions&);
    const char* reloaded_text;
    /// The cause is appended to it.
    const char* reload_failed_text;
  };

  TlsContext(TlsOptions options, Profile profile) noexcept
      : options_(std::move(options)), profile_(profile) {}

  /// Sets where reloads are logged. The observer is not kept alive.
  void log_to(const std::shared_ptr<Observer>& observer) noexcept { observer_ = observer; }

  /// Returns the context for a new connection. While changed files are unusable, that is the previous one.
  /// **Errors** those of `Profile::load`, but never after a call has succeeded.
  Result<std::shared_ptr<SSL_CTX>> current() {
    const Versions versions{version_of(options_.certificate_file), version_of(options_.key_file),
                            version_of(options_.authority_file)};
    if (!context_) {
      if (auto loaded = load(versions); !loaded) return std::move(loaded).error();
    } else if (versions == versions_) {
      reload_error_.clear();
    } else if (std::chrono::steady_clock::now() >= next_reload_) {
      reload(versions);
    }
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
    struct stat status {};
    if (file.empty() || ::stat(file.c_str(), &status) != 0) return {};
    return {status.st_dev, status.st_ino, status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec};
  }

  Result<void> load(const Versions& versions) {
    LoadedTls loaded = profile_.load(options_);
    if (!loaded.context) return std::move(loaded.failure.error);
    if (const OpenSslUse openssl; openssl && context_) {
      const std::string_view obstacle = obstacle_to_reload(SSL_CTX_get0_certificate(context_.get()),
                                                           SSL_CTX_get0_certificate(loaded.context.get()));
      if (!obstacle.empty()) return peerq::detail::credentials_error(options_.certificate_file, obstacle);
    }
    context_ = std::move(loaded.context);
    versions_ = versions;
    reload_error_.clear();
    return {};
  }

  void reload(const Versions& versions) {
    const auto loaded = load(versions);
    if (loaded) return log(LogLevel::info, profile_.reloaded_text);
    // The files may be in the middle of being replaced.
    next_reload_ = std::chrono::steady_clock::now() + std::chrono::seconds(1);
    if (reload_error_ == loaded.error().detail) return;
    reload_error_ = loaded.error().detail;
    log(LogLevel::warning, profile_.reload_failed_text + reload_error_);
  }

  void log(LogLevel level, const std::string& line) const {
    if (const auto observer = observer_.lock()) observer->log(level, line);
  }

  const TlsOptions options_;
  const Profile profile_;
  std::weak_ptr<Observer> observer_;
  /// Never null after the first successful load.
  std::shared_ptr<SSL_CTX> context_;
  /// The versions just before `context_` was loaded, so that a change during the load causes another one.
  Versions versions_;
  /// Why the last reload failed, so that each cause is logged once. Empty while the current files are in use.
  std::string reload_error_;
  std::chrono::steady_clock::time_point next_reload_{};
};

}  // namespace peerq::os
