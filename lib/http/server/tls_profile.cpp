#include "http/server/tls_profile.hpp"

#include <fmt/format.h>
#include <openssl/err.h>
#include <sys/stat.h>

#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"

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

/// OpenSSL cannot read a credentials file that an editor or a secret store has indented, but peerq can.
Result<os::ClusterCertificates> read_cluster_certificates(const std::string& path) {
  ERR_clear_error();
  const auto file = peerq::detail::read_credentials_file(path);
  if (!file) return file.error();
  return os::decode_credentials(path, *file);
}

Error load_chain(SSL_CTX* context, const std::string& file) {
  if (SSL_CTX_use_certificate_chain_file(context, file.c_str()) == 1) return {};
  if (peerq::detail::is_credentials_file(file)) {
    const auto parts = read_cluster_certificates(file);
    if (!parts) return parts.error();
    if (SSL_CTX_use_certificate(context, parts->certificate.get()) == 1 &&
        SSL_CTX_clear_chain_certs(context) == 1 &&
        SSL_CTX_add1_chain_cert(context, parts->authority.get()) == 1)
      return {};
  }
  return unusable_file("`certificate_file`", file, "not a PEM certificate");
}

bool load_key(SSL_CTX* context, const std::string& file) {
  if (SSL_CTX_use_PrivateKey_file(context, file.c_str(), SSL_FILETYPE_PEM) == 1) return true;
  if (!peerq::detail::is_credentials_file(file)) return false;
  const auto parts = read_cluster_certificates(file);
  return parts && SSL_CTX_use_PrivateKey(context, parts->certificate_key.get()) == 1;
}

bool load_trusted(SSL_CTX* context, const std::string& file) {
  if (SSL_CTX_load_verify_file(context, file.c_str()) == 1) return true;
  if (!peerq::detail::is_credentials_file(file)) return false;
  const auto parts = read_cluster_certificates(file);
  return parts && X509_STORE_add_cert(SSL_CTX_get_cert_store(context), parts->authority.get()) == 1;
}

Error load_identity(SSL_CTX* context, const TlsOptions& options) {
  if (Error error = load_chain(context, options.certificate_file); error != errc::ok) return error;
  struct stat key{};
  if (::stat(options.key_file.c_str(), &key) == 0 && !os::is_protected_key(options.key_file, key))
    return {errc::config_insecure,
            fmt::format("other users have access to `tls.key_file` {} (mode {:04o}); run chmod 600 on it",
                        options.key_file, key.st_mode & 07777)};
  if (!load_key(context, options.key_file) || SSL_CTX_check_private_key(context) != 1)
    return unusable_file("`tls.key_file`", options.key_file, "not the certificate's unencrypted PEM key");
  return {};
}

Error load_authority(SSL_CTX* context, const TlsOptions& options) {
  if (options.authority_file.empty()) {
    if (!options.require_client_certificate) return {};
    return {errc::config_insecure, "`require_client_certificate` needs `authority_file`"};
  }
  if (!load_trusted(context, options.authority_file))
    return unusable_file("`authority_file`", options.authority_file, "not a PEM certificate");
  // A certificate is not a credential here, and asking for an optional one makes browsers show a dialog.
  if (options.require_client_certificate)
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  return {};
}

/// TLS 1.2 is allowed, unlike on tls://, because older SDKs have nothing newer. Its ciphers are limited to
/// those with forward secrecy and authenticated encryption.
std::shared_ptr<SSL_CTX> create_https_context() {
  auto context = os::new_ssl_context(TLS_server_method(), TLS1_2_VERSION);
  if (!context) return nullptr;
  SSL_CTX_set_cipher_list(context.get(), "ECDHE+AESGCM:ECDHE+CHACHA20");
  SSL_CTX_set_mode(context.get(), SSL_MODE_ENABLE_PARTIAL_WRITE);
  return context;
}

Result<std::shared_ptr<SSL_CTX>> load_https_context(const TlsOptions& options) {
  if (options.certificate_file.empty() || options.key_file.empty())
    return Error(errc::invalid_argument,
                 "https:// needs a certificate; set `certificate_file` and `tls.key_file`");
  os::reserve_standard_descriptors();
  const os::OpenSslUse openssl;
  if (!openssl) return os::OpenSslUse::refusal();
  auto context = create_https_context();
  if (!context) return Error(errc::limit_exceeded, "OpenSSL cannot create a TLS context");
  if (Error error = load_identity(context.get(), options); error != errc::ok) return error;
  if (Error error = load_authority(context.get(), options); error != errc::ok) return error;
  return context;
}

}  // namespace

os::TlsContext::Profile https_profile() noexcept {
  return {.create = create_https_context,
          .load = load_https_context,
          .reloaded_text = "reloaded the TLS files for https://",
          .reload_failed_text = "https:// keeps using the previous TLS files: "};
}

}  // namespace peerq::http::server
