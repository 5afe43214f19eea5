#pragma once
// Certificates for tests of TLS, made where they are needed.

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <cstdint>
#include <memory>
#include <string>

namespace peerq::test {

/// What a certificate says. By default one that is accepted for this machine.
struct CertificateWishes {
  std::string common_name = "localhost";
  /// As OpenSSL writes alternative names; empty = none.
  std::string other_names = "DNS:localhost,IP:127.0.0.1,IP:::1";
  bool is_expired = false;
  /// "RSA", "ED25519", or the name of an elliptic curve.
  std::string key_type = "P-256";
  /// It was issued this many days ago. Unless it has expired, it is valid for one more day.
  long age_days = 2;
  /// Its extended key usage, such as "serverAuth"; if empty, it is valid for every use.
  std::string usage = {};
};

/// Of a peer of a cluster.
inline CertificateWishes of_peer(std::uint64_t id, const std::string& host = "localhost") {
  return {host, "DNS:" + host + ",URI:urn:peerq:peer:" + std::to_string(id)};
}

/// Paths of files in PEM form.
struct CertificateFiles {
  std::string certificate;
  std::string key;
};

/// An authority and what it has signed, in files of one directory.
class Authority {
 public:
  /// With a `parent` it is an intermediate authority.
  Authority(const std::string& directory, const std::string& name, const Authority* parent = nullptr);

  /// Its own certificate, for those who trust it.
  const std::string& file() const noexcept { return file_; }

  /// A new certificate with a key that only its owner may read, in `<stem>.crt` and `<stem>.key`.
  CertificateFiles issue(const std::string& stem, const CertificateWishes& wishes = {}) const;

 private:
  template <class T>
  using Owned = std::unique_ptr<T, void (*)(T*)>;

  const std::string directory_;
  const std::string file_;
  Owned<EVP_PKEY> key_;
  Owned<X509> certificate_;
};

/// A certificate that nobody but itself has signed.
CertificateFiles self_signed(const std::string& directory, const std::string& stem);

}  // namespace peerq::test
