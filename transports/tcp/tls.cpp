#include "tls.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>
#include <utility>

#include "address.hpp"
#include "tls_stream.hpp"

namespace peerq::tcp {

namespace {

Error unusable(const char* option, const std::string& file, const std::string& why) {
  return {errc::invalid_argument, fmt::format("{} {}: {}", option, file, why)};
}

/// What is allowed here is TLS 1.3 without resumption: no tickets, no early data.
void restrict_protocol(SSL_CTX* context) {
  SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
  SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_max_early_data(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  // An idle connection keeps no buffers; a busy one reads several records at once.
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(context, 1);
  SSL_CTX_set_default_read_buffer_len(context, std::size_t{64} * 1024);
}

Result<void> use_key(SSL_CTX* context, const std::string& file) {
  const int opened = ::open(file.c_str(), O_RDONLY | O_CLOEXEC);
  if (opened < 0) return unusable("key_file", file, std::generic_category().message(errno));
  // Unbuffered, so that no copy of the key stays behind.
  const std::unique_ptr<BIO, int (*)(BIO*)> bio(BIO_new_fd(opened, BIO_CLOSE), BIO_free);
  struct stat status {};
  if (::fstat(opened, &status) != 0 || (status.st_mode & (S_IRWXG | S_IRWXO)) != 0)
    return Error(errc::config_insecure,
                 fmt::format("key_file {}: others than its owner may use it; chmod 600", file));
  // Without this function OpenSSL would ask for a password on the terminal.
  const auto no_password = [](char*, int, int, void*) { return -1; };
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(
      PEM_read_bio_PrivateKey(bio.get(), nullptr, no_password, nullptr), EVP_PKEY_free);
  if (!key) return unusable("key_file", file, "no private key without a password: " + last_tls_text());
  if (SSL_CTX_use_PrivateKey(context, key.get()) != 1) return unusable("key_file", file, last_tls_text());
  return {};
}

/// The names in the certificate that the other side must show, and the one it is asked for.
bool expect_host(SSL* ssl, const std::string& host) {
  if (in_numbers(host)) return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1;
  SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  return SSL_set1_host(ssl, host.c_str()) == 1 && SSL_set_tlsext_host_name(ssl, host.c_str()) == 1;
}

}  // namespace

Tls::Stamp Tls::Stamp::of(const std::string& file) noexcept {
  struct stat status {};
  if (file.empty() || ::stat(file.c_str(), &status) != 0) return {};
  return {status.st_dev, status.st_ino, status.st_size, status.st_ctim};
}

bool Tls::Stamp::operator==(const Stamp& other) const noexcept {
  return device == other.device && number == other.number && size == other.size &&
         changed.tv_sec == other.changed.tv_sec && changed.tv_nsec == other.changed.tv_nsec;
}

Result<void> Tls::check_for_listening() {
  if (options_.certificate_file.empty())
    return Error(errc::invalid_argument,
                 "tls:// listens with a certificate only; set certificate_file and key_file");
  if (options_.require_client_certificate && options_.authority_file.empty())
    return Error(errc::config_insecure,
                 "require_client_certificate without authority_file: say whose certificates are meant");
  const auto context = this->context();
  if (!context) return context.error();
  return {};
}

Result<port::PeerIdentity> Tls::own_identity() {
  const auto context = this->context();
  if (!context) return context.error();
  return identity_by(SSL_CTX_get0_certificate(context->get()));
}

Result<std::unique_ptr<Stream>> Tls::accept(int socket) {
  const auto context = this->context();
  if (!context) return context.error();
  SslPointer ssl(SSL_new(context->get()));
  if (!ssl) return Error(errc::limit_exceeded, last_tls_text());
  SSL_set_accept_state(ssl.get());
  int verify = SSL_VERIFY_NONE;
  if (!options_.authority_file.empty()) verify = SSL_VERIFY_PEER;
  if (options_.require_client_certificate) verify |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  SSL_set_verify(ssl.get(), verify, nullptr);
  return make_tls_stream(socket, std::move(ssl));
}

Result<std::unique_ptr<Stream>> Tls::connect(int socket, const std::string& host) {
  const auto context = this->context();
  if (!context) return context.error();
  SslPointer ssl(SSL_new(context->get()));
  if (!ssl || !expect_host(ssl.get(), host)) return Error(errc::limit_exceeded, last_tls_text());
  SSL_set_connect_state(ssl.get());
  SSL_set_verify(ssl.get(), SSL_VERIFY_PEER, nullptr);
  return make_tls_stream(socket, std::move(ssl));
}

Result<std::shared_ptr<ssl_ctx_st>> Tls::context() {
  const std::lock_guard lock(mutex_);
  const Stamps stamps{Stamp::of(options_.certificate_file), Stamp::of(options_.key_file),
                      Stamp::of(options_.authority_file)};
  const auto now = std::chrono::steady_clock::now();
  if (context_ && (stamps == stamps_ || now < next_try_)) return context_;
  auto context = read_files();
  if (context) {
    context_ = *context;
    stamps_ = stamps;
    return context;
  }
  if (!context_) return context;
  // Somebody may be in the middle of replacing them.
  next_try_ = now + std::chrono::seconds(1);
  return context_;
}

Result<std::shared_ptr<ssl_ctx_st>> Tls::read_files() const {
  ERR_clear_error();
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  if (!context) return Error(errc::limit_exceeded, last_tls_text());
  restrict_protocol(context.get());
  const std::string& certificate = options_.certificate_file;
  if (!certificate.empty()) {
    if (SSL_CTX_use_certificate_chain_file(context.get(), certificate.c_str()) != 1)
      return unusable("certificate_file", certificate, last_tls_text());
    // Refuses a key of another certificate.
    if (auto used = use_key(context.get(), options_.key_file); !used) return std::move(used).error();
  }
  const std::string& authority = options_.authority_file;
  if (authority.empty()) {
    SSL_CTX_set_default_verify_paths(context.get());
  } else if (SSL_CTX_load_verify_file(context.get(), authority.c_str()) != 1) {
    return unusable("authority_file", authority, last_tls_text());
  }
  return context;
}

}  // namespace peerq::tcp
