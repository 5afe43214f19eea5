// Checks this side's certificate as the remote side will, whose TLS alert would hardly say what is wrong.

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "os/net/tls_cluster_certificate.hpp"
#include "os/net/tls_exit.hpp"
#include "tls.hpp"

namespace peerq::tcp {

namespace {

/// Returns the result of verifying the context's certificate against the context's own authorities.
int verify_own_chain(SSL_CTX* context, int purpose) {
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context, &chain);
  const std::unique_ptr<X509_STORE_CTX, void (*)(X509_STORE_CTX*)> check(X509_STORE_CTX_new(),
                                                                         X509_STORE_CTX_free);
  X509* const certificate = SSL_CTX_get0_certificate(context);
  if (!check || X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context), certificate, chain) != 1)
    return X509_V_ERR_OUT_OF_MEM;
  X509_STORE_CTX_set_purpose(check.get(), purpose);
  if (X509_verify_cert(check.get()) == 1) return X509_V_OK;
  return X509_STORE_CTX_get_error(check.get());
}

/// The detail continues a sentence that begins with the file.
Error fault_of_own_certificate(SSL_CTX* context, port::CertificateRole role) {
  X509* const certificate = SSL_CTX_get0_certificate(context);
  if (certificate == nullptr) return {};
  const bool is_client = role == port::CertificateRole::client;
  const int purpose = is_client ? X509_PURPOSE_SSL_CLIENT : X509_PURPOSE_SSL_SERVER;
  if (X509_check_purpose(certificate, purpose, 0) == 0) {
    return {
        errc::invalid_argument,
        fmt::format("is not valid for a TLS {}, but peers both make and accept connections; issue it with "
                    "extendedKeyUsage=serverAuth,clientAuth and keyUsage=digitalSignature",
                    is_client ? "client" : "server")};
  }
  if (!os::is_in_future(X509_get0_notAfter(certificate)))
    return {errc::invalid_argument, "has expired; renew it, or correct this machine's clock"};
  const int result = verify_own_chain(context, purpose);
  if (result == X509_V_OK) return {};
  return {errc::peer_rejected,
          fmt::format("fails the check against this peer's own `authority_file` ({}), so the "
                      "other peers may reject it",
                      X509_verify_cert_error_string(result))};
}

}  // namespace

Result<void> Tls::check_own_certificate(port::CertificateRole role) {
  const auto context = this->context();
  const os::OpenSslUse openssl;
  if (!context || !openssl) return {};
  const Error fault = fault_of_own_certificate(context->get(), role);
  ERR_clear_error();
  if (fault == errc::ok) return {};
  return Error(fault.code, fmt::format("`certificate_file` {} {}", options_.certificate_file, fault.detail));
}

}  // namespace peerq::tcp
