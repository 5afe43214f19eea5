#pragma once
// The certificate of a cluster's credentials file, as tls:// and https:// both see it.
// The caller of each function holds an `OpenSslUse`.

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <ctime>
#include <memory>
#include <string>
#include <string_view>

#include "os/net/tls_exit.hpp"
#include "peerq/base/credentials_file.hpp"

namespace peerq::os {

using BioPointer = std::unique_ptr<BIO, OpenSslDeleter<BIO_free>>;
using CertificatePointer = std::unique_ptr<X509, OpenSslDeleter<X509_free>>;
using KeyPointer = std::unique_ptr<EVP_PKEY, OpenSslDeleter<EVP_PKEY_free>>;

inline bool is_in_future(const ASN1_TIME* time) { return ASN1_TIME_cmp_time_t(time, std::time(nullptr)) > 0; }

/// The decoded PEM blocks of a `CredentialsFile`.
struct ClusterCertificates {
  CertificatePointer certificate;
  CertificatePointer authority;
  KeyPointer certificate_key;
  KeyPointer authority_key;
};

/// A password callback. Without one, OpenSSL would ask on the terminal for the password of an encrypted key.
inline int refuse_tls_password(char*, int, int, void*) noexcept { return -1; }

/// Returns null if `read` fails.
template <class Read>
auto from_pem(const std::string& text, Read read) {
  const BioPointer bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
  return bio ? read(bio.get(), nullptr, refuse_tls_password, nullptr) : nullptr;
}

inline Result<ClusterCertificates> decode_credentials(const std::string& path,
                                                      const peerq::detail::CredentialsFile& file) {
  ClusterCertificates parts{CertificatePointer(from_pem(file.certificate, PEM_read_bio_X509)),
                            CertificatePointer(from_pem(file.authority, PEM_read_bio_X509)),
                            KeyPointer(from_pem(file.certificate_key, PEM_read_bio_PrivateKey)),
                            KeyPointer(from_pem(file.authority_key, PEM_read_bio_PrivateKey))};
  const bool is_intact = parts.certificate && parts.authority && parts.certificate_key &&
                         parts.authority_key &&
                         X509_check_private_key(parts.certificate.get(), parts.certificate_key.get()) == 1 &&
                         X509_verify(parts.authority.get(), parts.authority_key.get()) == 1 &&
                         X509_verify(parts.certificate.get(), parts.authority_key.get()) == 1;
  ERR_clear_error();
  if (!is_intact)
    return peerq::detail::credentials_error(path, "has a corrupt certificate or key; copy it again");
  return parts;
}

using AlternativeNames = std::unique_ptr<GENERAL_NAMES, OpenSslDeleter<GENERAL_NAMES_free>>;

inline AlternativeNames alternative_names_of(const X509* certificate) {
  return AlternativeNames(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
}

inline bool has_name(const AlternativeNames& names, GENERAL_NAME* name) {
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    if (GENERAL_NAME_cmp(name, sk_GENERAL_NAME_value(names.get(), i)) == 0) return true;
  }
  return false;
}

/// False for null.
inline bool is_cluster_certificate(const X509* certificate) {
  if (certificate == nullptr) return false;
  const AlternativeNames names = alternative_names_of(certificate);
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_URI) continue;
    const ASN1_STRING* const uri = name->d.uniformResourceIdentifier;
    const std::string_view text(reinterpret_cast<const char*>(ASN1_STRING_get0_data(uri)),
                                static_cast<std::size_t>(ASN1_STRING_length(uri)));
    if (text == peerq::detail::credentials_uri) return true;
  }
  return false;
}

/// Why a running peer would cut itself off by changing to the `next` certificate, as the problem of a
/// `credentials_error`. Empty if it can change, or if it does not use a credentials file.
inline std::string_view obstacle_to_reload(const X509* current, const X509* next) {
  if (!is_cluster_certificate(current)) return {};
  if (X509_issuer_name_cmp(current, next) != 0)
    return "now belongs to another cluster; put the previous file back, and use --renew to renew it";
  if (!is_in_future(X509_get0_notAfter(next))) return "has an expired certificate";
  if (is_in_future(X509_get0_notBefore(next))) return "has a certificate that is not valid yet";
  const AlternativeNames needed = alternative_names_of(current);
  const AlternativeNames offered = alternative_names_of(next);
  for (int i = 0; i < sk_GENERAL_NAME_num(needed.get()); ++i) {
    if (!has_name(offered, sk_GENERAL_NAME_value(needed.get(), i)))
      return "lacks a host that it had before; renew it with that host, or restart to drop it";
  }
  return {};
}

}  // namespace peerq::os
