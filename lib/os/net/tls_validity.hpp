#pragma once
// When the certificate chain of an OpenSSL context expires.

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <cstdint>
#include <ctime>
#include <memory>
#include <optional>

#include "os/net/tls_cluster_certificate.hpp"
#include "os/net/tls_exit.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::os {

inline WallTime wall_time_of_asn1(const ASN1_TIME* time) {
  std::tm fields{};
  if (ASN1_TIME_to_tm(time, &fields) != 1) return {};
  return {std::int64_t{::timegm(&fields)} * 1'000};
}

/// For the certificate of a credentials file, the period begins at its signing. With the backdating, a short
/// certificate would spend its whole life in the warning period. The caller holds an `OpenSslUse`.
inline port::CertificateValidity validity_of(const X509* certificate) {
  WallTime from = wall_time_of_asn1(X509_get0_notBefore(certificate));
  if (is_cluster_certificate(certificate)) from = from + limits::certificate_backdating;
  return {from, wall_time_of_asn1(X509_get0_notAfter(certificate))};
}

/// Follows the chain as far as this side knows it, so an authority counts only if it has signed that chain.
inline std::optional<port::CertificateValidity> shortest_validity(SSL_CTX* context) {
  const OpenSslUse openssl;
  if (!openssl) return std::nullopt;
  STACK_OF(X509)* intermediates = nullptr;
  SSL_CTX_get0_chain_certs(context, &intermediates);
  const std::unique_ptr<X509_STORE_CTX, void (*)(X509_STORE_CTX*)> search(X509_STORE_CTX_new(),
                                                                          X509_STORE_CTX_free);
  if (!search || X509_STORE_CTX_init(search.get(), SSL_CTX_get_cert_store(context),
                                     SSL_CTX_get0_certificate(context), intermediates) != 1)
    return std::nullopt;
  X509_verify_cert(search.get());  // builds the chain, even one that is incomplete or has expired
  ERR_clear_error();
  const STACK_OF(X509)* const chain = X509_STORE_CTX_get0_chain(search.get());
  std::optional<port::CertificateValidity> shortest;
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    const port::CertificateValidity own = validity_of(sk_X509_value(chain, i));
    // A certificate that ends with its authority cannot be renewed, so the authority's period counts.
    const bool ends_with_authority =
        shortest && own.until == shortest->until && is_cluster_certificate(SSL_CTX_get0_certificate(context));
    if (!shortest || own.until < shortest->until || ends_with_authority) shortest = own;
  }
  return shortest;
}

}  // namespace peerq::os
