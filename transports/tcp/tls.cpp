#include "tls.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <cerrno>
#include <ctime>
#include <utility>

#include "address.hpp"
#include "os/descriptors.hpp"
#include "os/net/tls_validity.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/credentials_file.hpp"
#include "tls_credentials.hpp"
#include "tls_stream.hpp"

namespace peerq::tcp {

namespace {

Error unusable(const char* option, const std::string& file, const std::string& why) {
  return {errc::invalid_argument, fmt::format("{} {}: {}", option, file, why)};
}

/// A shortage of descriptors is temporary, and is not a configuration error.
bool is_descriptor_shortage(int error_number) { return error_number == EMFILE || error_number == ENFILE; }

Error cannot_open(const char* option, const std::string& file, int error_number) {
  Error failure = unusable(option, file, os::error_text(error_number));
  if (is_descriptor_shortage(error_number)) failure.code = errc::limit_exceeded;
  return failure;
}

/// Why OpenSSL could not load a file. Its last error would only say "system lib" for one that did not open.
Error cannot_load(const char* option, const std::string& file) {
  const unsigned long first = ERR_peek_error();
  const std::string text = last_tls_text();
  if (ERR_GET_LIB(first) == ERR_LIB_SYS) return cannot_open(option, file, ERR_GET_REASON(first));
  return unusable(option, file, "cannot load a PEM certificate from it (" + text + ")");
}

Error use_key(SSL_CTX* context, const TlsOptions& options) {
  const std::string& file = options.key_file;
  if (file.empty()) return {errc::invalid_argument, "`certificate_file` is set, but `tls.key_file` is not"};
  const int opened = os::open_file(file, O_RDONLY);
  if (opened < 0) return cannot_open("`tls.key_file`", file, errno);
  // Unbuffered, so that no copy of the key stays behind.
  const std::unique_ptr<BIO, int (*)(BIO*)> bio(BIO_new_fd(opened, BIO_CLOSE), BIO_free);
  struct stat status{};
  if (::fstat(opened, &status) != 0 || !os::is_protected_key(file, status))
    return {errc::config_insecure,
            fmt::format("`tls.key_file` {} has mode {:04o}, so other users have access; run chmod 600 on it, "
                        "or chmod 440 to let its group read it",
                        file, status.st_mode & 07777)};
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(
      PEM_read_bio_PrivateKey(bio.get(), nullptr, os::refuse_tls_password, nullptr), EVP_PKEY_free);
  if (!key)
    return unusable("`tls.key_file`", file, "not an unencrypted PEM private key (" + last_tls_text() + ")");
  // SSL_CTX_use_PrivateKey compares the key only with a certificate of the same algorithm.
  if (X509_check_private_key(SSL_CTX_get0_certificate(context), key.get()) != 1) {
    return unusable(
        "`tls.key_file`", file,
        fmt::format("does not match `certificate_file` {} ({})", options.certificate_file, last_tls_text()));
  }
  if (SSL_CTX_use_PrivateKey(context, key.get()) != 1)
    return unusable("`tls.key_file`", file, last_tls_text());
  return {};
}

/// Answers a ClientHello in memory. OpenSSL loads keys that TLS 1.3 cannot sign with (DSA, some curves), and
/// would fail every handshake later.
bool can_sign_handshake(SSL_CTX* context) {
  const SslPointer client(SSL_new(context));
  const SslPointer server(SSL_new(context));
  BIO* client_end = nullptr;
  BIO* server_end = nullptr;
  if (!client || !server || BIO_new_bio_pair(&client_end, 0, &server_end, 0) != 1) return false;
  SSL_set_bio(client.get(), client_end, client_end);
  SSL_set_bio(server.get(), server_end, server_end);
  const auto waits = [](SSL* ssl, int result) {
    const int state = SSL_get_error(ssl, result);
    return state == SSL_ERROR_WANT_READ || state == SSL_ERROR_WANT_WRITE;
  };
  return waits(client.get(), SSL_connect(client.get())) && waits(server.get(), SSL_accept(server.get()));
}

Error use_certificate(SSL_CTX* context, const TlsOptions& options) {
  const std::string& file = options.certificate_file;
  if (SSL_CTX_use_certificate_chain_file(context, file.c_str()) != 1)
    return cannot_load("`certificate_file`", file);
  if (Error error = use_key(context, options); error != errc::ok) return error;
  if (!can_sign_handshake(context))
    return unusable("`certificate_file`", file, "cannot be used with TLS 1.3: " + last_tls_text());
  return {};
}

Error use_authority(SSL_CTX* context, const std::string& file) {
  if (!file.empty()) {
    if (SSL_CTX_load_verify_file(context, file.c_str()) != 1) return cannot_load("`authority_file`", file);
    return {};
  }
  // OpenSSL ignores a bundle that it cannot open, and the context would then reject every certificate.
  errno = 0;
  SSL_CTX_set_default_verify_paths(context);
  const int error_number = errno;
  if (!is_descriptor_shortage(error_number)) return {};
  return {errc::limit_exceeded,
          "cannot load the system's certificate authorities: " + os::error_text(error_number)};
}

Error use_tls_files(SSL_CTX* context, const TlsOptions& options) {
  const std::string& certificate = options.certificate_file;
  const std::string& authority = options.authority_file;
  if (certificate == options.key_file && peerq::detail::is_credentials_file(certificate)) {
    if (const auto used = use_credentials_file(context, certificate); !used) return used.error();
    if (authority == certificate) return {};
  } else if (!certificate.empty()) {
    if (Error error = use_certificate(context, options); error != errc::ok) return error;
  }
  if (peerq::detail::is_credentials_file(authority)) {
    return unusable(
        "`authority_file`", authority,
        "this is a cluster's private file, which clients must not have; use its public file here, "
        "or give this one as `credentials_file` to administer the cluster");
  }
  return use_authority(context, authority);
}

/// If the certificate's file has no chain, OpenSSL would build and verify one in every handshake, and send
/// the root, which the remote side must have anyway. If building it here fails, OpenSSL falls back to that.
void build_chain_once(SSL_CTX* context) {
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context, &chain);
  if (SSL_CTX_get0_certificate(context) == nullptr || sk_X509_num(chain) > 0) return;
  if (SSL_CTX_build_cert_chain(context, SSL_BUILD_CHAIN_FLAG_NO_ROOT | SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR) > 0)
    SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
  ERR_clear_error();
}

/// Sends a host name to the server (SNI), which a load balancer may need.
bool announce_host(SSL* ssl, const std::string& host) {
  return parse_ip(host) || SSL_set_tlsext_host_name(ssl, host.c_str()) == 1;
}

/// Sets the host that the server's certificate must match.
bool expect_host(SSL* ssl, const std::string& host) {
  if (parse_ip(host)) return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1;
  SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  return X509_VERIFY_PARAM_set1_host(SSL_get0_param(ssl), host.c_str(), host.size()) == 1;
}

std::shared_ptr<SSL_CTX> create_tls_context() {
  auto context = os::new_ssl_context(TLS_method(), TLS1_3_VERSION);
  if (!context) return nullptr;
  // A busy connection reads several records at once.
  SSL_CTX_set_read_ahead(context.get(), 1);
  SSL_CTX_set_default_read_buffer_len(context.get(), std::size_t{64} * 1024);
  return context;
}

Result<std::shared_ptr<SSL_CTX>> load_tls_context(const TlsOptions& options) {
  const os::OpenSslUse openssl;
  if (!openssl) return os::OpenSslUse::refusal();
  auto context = create_tls_context();
  if (!context) return Error(errc::limit_exceeded, "cannot set up TLS: " + last_tls_text());
  if (Error error = use_tls_files(context.get(), options); error != errc::ok) return error;
  build_chain_once(context.get());
  return context;
}

Error check_listener_options(const TlsOptions& options) {
  if (options.certificate_file.empty())
    return {errc::invalid_argument,
            "listening on tls:// needs a certificate; set `certificate_file` and `tls.key_file`"};
  if (options.require_client_certificate && options.authority_file.empty())
    return {errc::config_insecure,
            "`require_client_certificate` needs `authority_file`; set it to "
            "the authority that signs the clients' certificates"};
  return {};
}

constexpr os::TlsContext::Profile tls_profile{
    .create = create_tls_context,
    .load = load_tls_context,
    .reloaded_text = "reloaded the TLS files; new connections use them",
    .reload_failed_text = "cannot reload the TLS files, the previous ones stay in use: "};

}  // namespace

Tls::Tls(TlsOptions options) : options_(std::move(options)), context_(options_, tls_profile) {}

void Tls::log_to(const std::shared_ptr<Observer>& observer) {
  if (observer) context_.log_to(observer);
}

Result<void> Tls::check_for_listening() {
  if (Error error = check_listener_options(options_); error != errc::ok) return error;
  const auto context = this->context();
  if (!context) return context.error();
  return {};
}

Result<port::PeerIdentity> Tls::own_identity() {
  const auto context = this->context();
  if (!context) return context.error();
  const os::OpenSslUse openssl;
  if (!openssl) return os::OpenSslUse::refusal();
  return identity_of(SSL_CTX_get0_certificate(context->get()));
}

std::optional<port::CertificateValidity> Tls::validity() {
  const std::lock_guard lock(mutex_);
  const auto context = context_.current();
  if (!context) return std::nullopt;
  if (!validity_ || validity_context_.lock() != *context) {
    validity_ = os::shortest_validity(context->get());
    validity_context_ = *context;
  }
  return validity_;
}

Result<std::unique_ptr<Stream>> Tls::accept(int socket) {
  const auto context = this->context();
  if (!context) return context.error();
  const os::OpenSslUse openssl;
  if (!openssl) return os::OpenSslUse::refusal();
  SslPointer ssl(SSL_new(context->get()));
  if (!ssl) return Error(errc::limit_exceeded, "cannot set up TLS: " + last_tls_text());
  SSL_set_accept_state(ssl.get());
  int verify = SSL_VERIFY_NONE;
  if (!options_.authority_file.empty()) verify = SSL_VERIFY_PEER;
  if (options_.require_client_certificate) verify |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  SSL_set_verify(ssl.get(), verify, nullptr);
  return make_tls_stream(socket, std::move(ssl));
}

Result<std::unique_ptr<Stream>> Tls::connect(int socket, const std::string& host, bool accepts_any_host) {
  const auto context = this->context();
  if (!context) return context.error();
  const os::OpenSslUse openssl;
  if (!openssl) return os::OpenSslUse::refusal();
  SslPointer ssl(SSL_new(context->get()));
  if (!ssl || !announce_host(ssl.get(), host) || (!accepts_any_host && !expect_host(ssl.get(), host)))
    return Error(errc::limit_exceeded, "cannot set up TLS: " + last_tls_text());
  SSL_set_connect_state(ssl.get());
  SSL_set_verify(ssl.get(), SSL_VERIFY_PEER, nullptr);
  return make_tls_stream(socket, std::move(ssl));
}

Result<std::shared_ptr<SSL_CTX>> Tls::context() { return context_.current(); }

}  // namespace peerq::tcp
