#include "support/certificates.hpp"

#include <fcntl.h>
#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509v3.h>
#include <unistd.h>

#include <atomic>
#include <cstdio>
#include <cstring>
#include <stdexcept>

namespace peerq::test {

namespace {

void need(bool worked, const char* what) {
  if (!worked) throw std::runtime_error(std::string("making a certificate: ") + what);
}

void add_extension(X509* certificate, X509* issuer, int kind, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  X509_EXTENSION* const extension = X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
  need(extension != nullptr && X509_add_ext(certificate, extension, -1) == 1, value.c_str());
  X509_EXTENSION_free(extension);
}

EVP_PKEY* make_key(const std::string& type) {
  if (type == "RSA") return EVP_RSA_gen(2048);
  if (type == "ED25519") return EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519");
  return EVP_EC_gen(type.c_str());
}

/// Without an issuer it signs itself.
X509* make_certificate(EVP_PKEY* key, X509* issuer, EVP_PKEY* issuer_key, const CertificateWishes& wishes,
                       bool is_authority) {
  static std::atomic<long> serial{1};
  X509* const certificate = X509_new();
  X509_set_version(certificate, X509_VERSION_3);
  ASN1_INTEGER_set(X509_get_serialNumber(certificate), serial++);
  constexpr long day = 24 * 60 * 60;
  X509_gmtime_adj(X509_getm_notBefore(certificate), -wishes.age_days * day);
  X509_gmtime_adj(X509_getm_notAfter(certificate), wishes.is_expired ? -day : day);
  X509_set_pubkey(certificate, key);
  X509_NAME* const subject = X509_NAME_new();
  X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8,
                             reinterpret_cast<const unsigned char*>(wishes.common_name.c_str()), -1, -1, 0);
  X509_set_subject_name(certificate, subject);
  X509_NAME_free(subject);
  if (issuer == nullptr) issuer = certificate;
  X509_set_issuer_name(certificate, X509_get_subject_name(issuer));
  add_extension(certificate, issuer, NID_basic_constraints, is_authority ? "critical,CA:TRUE" : "CA:FALSE");
  if (!wishes.other_names.empty())
    add_extension(certificate, issuer, NID_subject_alt_name, wishes.other_names);
  if (!wishes.usage.empty()) add_extension(certificate, issuer, NID_ext_key_usage, wishes.usage);
  need(X509_sign(certificate, issuer_key, EVP_sha256()) != 0, "signature");
  return certificate;
}

template <class Write>
void write_file(const std::string& path, Write write) {
  const int opened = ::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
  FILE* const file = opened < 0 ? nullptr : ::fdopen(opened, "w");
  need(file != nullptr && write(file) == 1 && std::fclose(file) == 0, path.c_str());
}

CertificateFiles write_both(const std::string& stem, const X509* certificate, const EVP_PKEY* key) {
  CertificateFiles files{stem + ".crt", stem + ".key"};
  write_file(files.certificate, [&](FILE* file) { return PEM_write_X509(file, certificate); });
  write_file(files.key, [&](FILE* file) {
    return PEM_write_PrivateKey(file, key, nullptr, nullptr, 0, nullptr, nullptr);
  });
  return files;
}

}  // namespace

Authority::Authority(const std::string& directory, const std::string& name, const Authority* parent)
    : directory_(directory),
      file_(directory + "/" + name + ".crt"),
      key_(EVP_EC_gen("P-256"), EVP_PKEY_free),
      certificate_(make_certificate(key_.get(), parent != nullptr ? parent->certificate_.get() : nullptr,
                                    (parent != nullptr ? parent : this)->key_.get(), {name, "", false}, true),
                   X509_free) {
  write_file(file_, [&](FILE* file) { return PEM_write_X509(file, certificate_.get()); });
}

CertificateFiles Authority::issue(const std::string& stem, const CertificateWishes& wishes) const {
  const Owned<EVP_PKEY> key(make_key(wishes.key_type), EVP_PKEY_free);
  const Owned<X509> certificate(make_certificate(key.get(), certificate_.get(), key_.get(), wishes, false),
                                X509_free);
  return write_both(directory_ + "/" + stem, certificate.get(), key.get());
}

CertificateFiles self_signed(const std::string& directory, const std::string& stem) {
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(EVP_EC_gen("P-256"), EVP_PKEY_free);
  const std::unique_ptr<X509, void (*)(X509*)> certificate(
      make_certificate(key.get(), nullptr, key.get(), {}, false), X509_free);
  return write_both(directory + "/" + stem, certificate.get(), key.get());
}

}  // namespace peerq::test
