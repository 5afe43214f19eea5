#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/x509_vfy.h>

#include "os/net/tls_cluster_certificate.hpp"
#include "tls_stream.hpp"

namespace peerq::tcp {

namespace {

std::string reason_text(unsigned long error) {
  const char* const reason = ERR_reason_error_string(error);
  return reason != nullptr ? reason : fmt::format("OpenSSL error {:#x}", error);
}

/// Whether the handshake had completed. `SSL_is_init_finished` is false again after a fatal error.
bool was_open(const SSL* ssl) {
  char first = 0;
  return SSL_get_peer_finished(ssl, &first, sizeof first) != 0;
}

/// Explains a rejected certificate that is from a credentials file. Only a client still has it at this point.
const char* credentials_advice(const SSL* ssl) {
  if (!os::is_cluster_certificate(sk_X509_value(SSL_get_peer_cert_chain(ssl), 0))) return "";
  switch (SSL_get_verify_result(ssl)) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
      if (os::is_cluster_certificate(SSL_get_certificate(ssl)))
        return "; its credentials file belongs to another cluster than the one used here";
      return "; `authority_file` must be the public file of that cluster's credentials";
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return "; its credentials file does not cover this host, "
             "which `peerq cluster credentials --renew` adds";
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return "; check the clocks of both machines, or renew its file with "
             "`peerq cluster credentials --renew`";
    case X509_V_ERR_CERT_NOT_YET_VALID: return "; check this machine's clock";
    default: return "";
  }
}

/// Converts an error that this side detected, as opposed to an alert from the remote side.
Error local_tls_error(const SSL* ssl, unsigned long error) {
  switch (ERR_GET_REASON(error)) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
      return {errc::peer_rejected, fmt::format("the other side's certificate is not accepted: {}{}",
                                               X509_verify_cert_error_string(SSL_get_verify_result(ssl)),
                                               credentials_advice(ssl))};
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return {errc::peer_rejected, "the other side presented no certificate, but one is required"};
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_WRONG_SSL_VERSION: return {errc::peer_rejected, "the other side does not speak TLS 1.3"};
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST:
    case SSL_R_HTTPS_PROXY_REQUEST:
      return {errc::frame_invalid, "the other side does not speak TLS, but this is tls://, not tcp://"};
    case SSL_R_UNEXPECTED_EOF_WHILE_READING:
      return {errc::unreachable, was_open(ssl)
                                     ? "the connection was cut off"
                                     : "the other side closed the connection during the TLS handshake"};
    default: return {errc::frame_invalid, "TLS: " + reason_text(error)};
  }
}

}  // namespace

Error tls_error(const SSL* ssl, int result) {
  const int error_number = errno;
  const unsigned long error = ERR_peek_error();
  ERR_clear_error();
  if (error == 0 || ERR_GET_LIB(error) == ERR_LIB_SYS)
    return result == SSL_ERROR_SYSCALL && error_number != 0
               ? socket_error(error_number)
               : Error(errc::unreachable, "the connection was cut off");
  if (ERR_GET_LIB(error) == ERR_LIB_SSL && ERR_GET_REASON(error) >= SSL_AD_REASON_OFFSET)
    return {errc::peer_rejected, "the other side rejected the TLS connection: " + reason_text(error)};
  return local_tls_error(ssl, error);
}

std::string last_tls_text() {
  const unsigned long error = ERR_peek_last_error();
  ERR_clear_error();
  return reason_text(error);
}

}  // namespace peerq::tcp
