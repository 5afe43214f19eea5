#pragma once
// Signs the successors of the certificate in a cluster's credentials file, with the authority's key from the
// same file, and adds a peer's own host to them. They exist only in memory. The caller of each function holds
// an `OpenSslUse`.
//
// Each TLS context renews the certificate for itself, when a connection or the server's check of the expiry
// finds it in its warning period. Every certificate is backdated by a day, which counts neither for its
// lifetime nor for that period.

#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "os/certificate_warning.hpp"
#include "os/net/tls_cluster_certificate.hpp"
#include "os/net/tls_validity.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::os {

/// It keeps the authority's key, so that renewals go on while the file is missing or unusable.
class CertificateRenewal {
 public:
  /// `loaded` is the certificate that the caller has read from the file.
  /// **Errors** as `read_credentials_file`; invalid_argument also if the file has another certificate now.
  static Result<CertificateRenewal> read(const std::string& path, const X509* loaded) {
    const auto file = peerq::detail::read_credentials_file(path);
    if (!file) return file.error();
    auto parts = decode_credentials(path, *file);
    if (!parts) return parts.error();
    if (X509_cmp(parts->certificate.get(), loaded) != 0)
      return peerq::detail::credentials_error(path, "has changed while it was read");
    return CertificateRenewal(std::move(*parts));
  }

  /// Returns the certificate that replaces `current`, which is `original` or an earlier result. Returns null
  /// if none is due, if the authority expires too soon for a better one, or if signing fails.
  CertificatePointer successor_of(const X509* current, WallTime now) const {
    const port::CertificateValidity validity = validity_of(current);
    // The clock was far ahead when this process signed it, and has been corrected since.
    const bool is_from_future = now < wall_time_of_asn1(X509_get0_notBefore(current)) &&
                                X509_cmp(current, parts_.certificate.get()) != 0;
    if (!is_from_future && !is_due(validity.until, now)) return nullptr;
    // Certificates count whole seconds, so the shortest lifetime may have to begin with the next one.
    WallTime signed_at{now.ms - now.ms % 1'000};
    if (is_due(signed_at + lifetime_, now)) signed_at = signed_at + std::chrono::seconds(1);
    const WallTime until = std::min(signed_at + lifetime_, authority_.until);
    if (!is_from_future && until <= validity.until) return nullptr;
    return sign_copy(signed_at + (-limits::certificate_backdating), until);
  }

  /// Adds a name or an IP address to `original` and its successors. A wildcard that covers it does not count,
  /// so that the result does not depend on the file. Returns false if signing fails.
  bool add_host(const std::string& host) {
    using Name = std::unique_ptr<GENERAL_NAME, OpenSslDeleter<GENERAL_NAME_free>>;
    Name name(a2i_GENERAL_NAME(nullptr, nullptr, nullptr, GEN_IPADD, host.c_str(), 0));
    if (!name) name.reset(a2i_GENERAL_NAME(nullptr, nullptr, nullptr, GEN_DNS, host.c_str(), 0));
    ERR_clear_error();
    const AlternativeNames names = alternative_names_of(original());
    if (!name || !names) return false;
    if (has_name(names, name.get())) return true;
    if (sk_GENERAL_NAME_push(names.get(), name.get()) <= 0) return false;
    [[maybe_unused]] const GENERAL_NAME* const owned_by_names = name.release();
    CertificatePointer copy(X509_dup(original()));
    const bool is_signed =
        copy &&
        X509_add1_ext_i2d(copy.get(), NID_subject_alt_name, names.get(), 0, X509V3_ADD_REPLACE) == 1 &&
        sign(copy.get());
    ERR_clear_error();
    if (is_signed) parts_.certificate = std::move(copy);
    return is_signed;
  }

  /// The file's certificate, with the added hosts.
  X509* original() const noexcept { return parts_.certificate.get(); }
  const port::CertificateValidity& authority() const noexcept { return authority_; }

 private:
  explicit CertificateRenewal(ClusterCertificates parts) : parts_(std::move(parts)) {
    const port::CertificateValidity original = validity_of(parts_.certificate.get());
    lifetime_ = std::max<Milliseconds>(original.until - original.from, limits::certificate_lifetime_min);
    authority_ = validity_of(parts_.authority.get());
  }

  bool is_due(WallTime until, WallTime now) const {
    return until - now <= certificate_warning_period(lifetime_);
  }

  /// The copy differs from `original` only in its serial number and its period.
  CertificatePointer sign_copy(WallTime from, WallTime until) const {
    CertificatePointer copy(X509_dup(parts_.certificate.get()));
    const bool is_signed =
        copy && ASN1_TIME_set(X509_getm_notBefore(copy.get()), from.ms / 1'000) != nullptr &&
        ASN1_TIME_set(X509_getm_notAfter(copy.get()), until.ms / 1'000) != nullptr && sign(copy.get());
    ERR_clear_error();
    if (!is_signed) return nullptr;
    return copy;
  }

  /// Also gives the certificate a serial number of its own.
  bool sign(X509* certificate) const {
    std::uint64_t serial = 0;
    return RAND_bytes(reinterpret_cast<unsigned char*>(&serial), sizeof serial) == 1 &&
           ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), serial) == 1 &&
           X509_sign(certificate, parts_.authority_key.get(), EVP_sha256()) > 0;
  }

  ClusterCertificates parts_;
  /// The lifetime of the file's certificate, from its signing.
  Milliseconds lifetime_{};
  port::CertificateValidity authority_{};
};

}  // namespace peerq::os
