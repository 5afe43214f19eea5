#include "http/server/tls_context.hpp"

#include <fmt/format.h>
#include <openssl/err.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utility>

#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/input.hpp"
#include "peerq/base/secret_file.hpp"

namespace peerq::http::server {

namespace {

/// Describes OpenSSL's first queued error, which is the cause of the others.
Error unusable_file(const char* option, const std::string& file, const char* problem) {
  const unsigned long cause = ERR_peek_error();
  ERR_clear_error();
  const char* const reason = ERR_reason_error_string(cause);
  const std::string detail = ERR_SYSTEM_ERROR(cause)
                                 ? os::error_text(ERR_GET_REASON(cause))
                                 : fmt::format("{} ({})", problem, reason != nullptr ? reason : "no details");
  return {errc::invalid_argument, fmt::format("{} {}: {}", option, file, detail)};
}

/// TLS 1.2 is allowed, unlike on tls://, because older SDKs have nothing newer. Its ciphers are limited to
/// those with forward secrecy and authenticated encryption.
void set_protocol(SSL_CTX* context) {
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20");
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE);
  // OpenSSL would otherwise ask on the terminal for the password of an encrypted key.
  SSL_CTX_set_default_passwd_cb(context, [](char*, int, int, void*) { return -1; });
}

Result<void> load_identity(SSL_CTX* context, const TlsOptions& options) {
  if (SSL_CTX_use_certificate_chain_file(context, options.certificate_file.c_str()) != 1)
    return unusable_file("certificate_file", options.certificate_file, "not a PEM certificate");
  struct stat key {};
  if (::stat(options.key_file.c_str(), &key) == 0 &&
      !detail::input::is_private_mode(key.st_mode, key.st_uid == ::geteuid()) &&
      !detail::input::is_mounted_secret(options.key_file))
    return Error(
        errc::config_insecure,
        fmt::format("other users have access to the TLS key_file {} (mode {:04o}); run chmod 600 on it",
                    options.key_file, key.st_mode & 07777));
  if (SSL_CTX_use_PrivateKey_file(context, options.key_file.c_str(), SSL_FILETYPE_PEM) != 1 ||
      SSL_CTX_check_private_key(context) != 1)
    return unusable_file("key_file", options.key_file, "not the certificate's unencrypted PEM key");
  return {};
}

Result<void> load_authority(SSL_CTX* context, const TlsOptions& options) {
  if (options.authority_file.empty()) {
    if (!options.require_client_certificate) return {};
    return Error(errc::config_insecure, "require_client_certificate needs authority_file");
  }
  if (SSL_CTX_load_verify_file(context, options.authority_file.c_str()) != 1)
    return unusable_file("authority_file", options.authority_file, "not a PEM certificate");
  // A certificate is not a credential here, and asking for an optional one makes browsers show a dialog.
  if (options.require_client_certificate)
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  return {};
}

}  // namespace

Result<void> TlsContext::load() {
  if (options_.certificate_file.empty() || options_.key_file.empty())
    return Error(errc::invalid_argument, "https:// needs a certificate; set certificate_file and key_file");
  std::string versions = file_versions();
  os::reserve_standard_descriptors();
  ERR_clear_error();
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_server_method()), SSL_CTX_free);
  if (!context) return Error(errc::limit_exceeded, "OpenSSL cannot create a TLS context");
  set_protocol(context.get());
  if (auto loaded = load_identity(context.get(), options_); !loaded) return loaded;
  if (auto loaded = load_authority(context.get(), options_); !loaded) return loaded;
  context_ = std::move(context);
  loaded_versions_ = std::move(versions);
  return {};
}

std::shared_ptr<SSL_CTX> TlsContext::current() {
  const auto now = std::chrono::steady_clock::now();
  if (now < next_reload_ || file_versions() == loaded_versions_) return context_;
  const auto loaded = load();
  if (loaded) {
    reload_error_.clear();
    log_->log(LogLevel::info, "reloaded the TLS files for https://");
    return context_;
  }
  next_reload_ = now + std::chrono::seconds(1);
  if (std::exchange(reload_error_, loaded.error().detail) != loaded.error().detail)
    log_->log(LogLevel::warning, "https:// keeps using the previous TLS files: " + reload_error_);
  return context_;
}

std::string TlsContext::file_versions() const {
  std::string versions;
  for (const std::string* file : {&options_.certificate_file, &options_.key_file, &options_.authority_file}) {
    struct stat status {};
    if (file->empty() || ::stat(file->c_str(), &status) != 0) continue;
    versions += fmt::format("{} {} {} {}.{};", status.st_dev, status.st_ino, status.st_size,
                            status.st_ctim.tv_sec, status.st_ctim.tv_nsec);
  }
  return versions;
}

}  // namespace peerq::http::server
