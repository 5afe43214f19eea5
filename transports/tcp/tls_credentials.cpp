#include "tls_credentials.hpp"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <chrono>
#include <cstdint>
#include <ctime>
#include <memory>
#include <utility>
#include <vector>

#include "address.hpp"
#include "certificate_hosts.hpp"
#include "os/cancellation.hpp"
#include "os/net/tls_cluster_certificate.hpp"
#include "os/net/tls_validity.hpp"
#include "peerq/base/credentials_file.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/transports/credentials.hpp"
#include "tls_stream.hpp"

namespace peerq::tcp {

namespace {

using os::BioPointer;
using os::CertificatePointer;
using os::ClusterCertificates;
using os::decode_credentials;
using os::KeyPointer;
using peerq::detail::credentials_error;

Error cannot_issue() { return {errc::limit_exceeded, "cannot create a certificate: " + last_tls_text()}; }

/// Returns an empty text if `write` fails.
template <class Write, class... Arguments>
std::string to_pem(Write write, Arguments... arguments) {
  const BioPointer bio(BIO_new(BIO_s_secmem()));
  if (!bio || write(bio.get(), arguments...) != 1) return {};
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &data);
  return {data, static_cast<std::size_t>(size)};
}

std::string key_to_pem(const KeyPointer& key) {
  return to_pem(PEM_write_bio_PrivateKey, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
}

std::string certificate_time_text(const ASN1_TIME* time) {
  std::tm fields{};
  ASN1_TIME_to_tm(time, &fields);
  return fmt::format("{}-{:02}-{:02} {:02}:{:02}:{:02} UTC", fields.tm_year + 1900, fields.tm_mon + 1,
                     fields.tm_mday, fields.tm_hour, fields.tm_min, fields.tm_sec);
}

Result<void> check_has_begun(const std::string& path, const X509* certificate) {
  const ASN1_TIME* const from = X509_get0_notBefore(certificate);
  if (!os::is_in_future(from)) return {};
  return credentials_error(
      path,
      fmt::format("is not valid before {}; check the clock of this machine and of the one that wrote it",
                  certificate_time_text(from)));
}

Result<void> check_authority_valid_now(const std::string& path, const ClusterCertificates& parts) {
  if (auto begun = check_has_begun(path, parts.authority.get()); !begun) return begun;
  const ASN1_TIME* const until = X509_get0_notAfter(parts.authority.get());
  if (os::is_in_future(until)) return {};
  return credentials_error(
      path, fmt::format(
                "expired at {}; its authority cannot be renewed, so check the clock or change to a new file",
                certificate_time_text(until)));
}

bool set_time_from_now(ASN1_TIME* time, std::chrono::milliseconds offset) {
  const auto days = std::chrono::floor<std::chrono::days>(offset);
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(offset - days);
  return X509_time_adj_ex(time, static_cast<int>(days.count()), seconds.count(), nullptr) != nullptr;
}

struct CertificateRequest {
  /// The common name, to which the random serial number is appended, so that no two authorities share one.
  std::string_view name;
  EVP_PKEY* key;
  std::chrono::milliseconds lifetime;
  /// In the syntax of x509v3_config(5).
  std::vector<std::pair<int, std::string>> extensions;
};

/// Signs with the authority's key. While `parts` has no authority, the result is self-signed. Returns null
/// on failure.
CertificatePointer sign_certificate(CertificateRequest request, const ClusterCertificates& parts) {
  CertificatePointer made(X509_new());
  std::uint64_t serial = 0;
  if (!made || RAND_bytes(reinterpret_cast<unsigned char*>(&serial), sizeof serial) != 1) return nullptr;
  X509* const issuer = parts.authority ? parts.authority.get() : made.get();
  const std::string name = fmt::format("{} {:016x}", request.name, serial);
  const std::unique_ptr<X509_NAME, os::OpenSslDeleter<X509_NAME_free>> subject(X509_NAME_new());
  const bool has_fields =
      subject &&
      X509_NAME_add_entry_by_NID(subject.get(), NID_commonName, MBSTRING_ASC,
                                 reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1, 0) == 1 &&
      X509_set_version(made.get(), X509_VERSION_3) == 1 &&
      ASN1_INTEGER_set_uint64(X509_get_serialNumber(made.get()), serial) == 1 &&
      X509_set_subject_name(made.get(), subject.get()) == 1 &&
      X509_set_issuer_name(made.get(), X509_get_subject_name(issuer)) == 1 &&
      X509_set_pubkey(made.get(), request.key) == 1 &&
      set_time_from_now(X509_getm_notBefore(made.get()), -limits::certificate_backdating) &&
      set_time_from_now(X509_getm_notAfter(made.get()), request.lifetime);
  if (!has_fields) return nullptr;
  const bool outlives_issuer =
      ASN1_TIME_compare(X509_get0_notAfter(made.get()), X509_get0_notAfter(issuer)) > 0;
  if (outlives_issuer && X509_set1_notAfter(made.get(), X509_get0_notAfter(issuer)) != 1) return nullptr;

  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, made.get(), nullptr, nullptr, 0);
  request.extensions.emplace_back(NID_subject_key_identifier, "hash");
  for (const auto& [id, value] : request.extensions) {
    const std::unique_ptr<X509_EXTENSION, os::OpenSslDeleter<X509_EXTENSION_free>> extension(
        X509V3_EXT_nconf_nid(nullptr, &context, id, value.c_str()));
    if (!extension || X509_add_ext(made.get(), extension.get(), -1) != 1) return nullptr;
  }
  if (X509_sign(made.get(), parts.authority_key.get(), EVP_sha256()) <= 0) return nullptr;
  return made;
}

/// Returns all parts but the certificate. The keys are P-256, because browsers refuse Ed25519.
Result<ClusterCertificates> new_cluster_authority() {
  ClusterCertificates parts;
  parts.certificate_key.reset(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  parts.authority_key.reset(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  if (!parts.certificate_key || !parts.authority_key) return cannot_issue();
  parts.authority = sign_certificate({.name = "peerq cluster authority",
                                      .key = parts.authority_key.get(),
                                      .lifetime = limits::authority_lifetime,
                                      .extensions = {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                                                     {NID_key_usage, "critical,keyCertSign,cRLSign"}}},
                                     parts);
  if (!parts.authority) return cannot_issue();
  return parts;
}

/// Returns the peers' certificate as PEM, and describes it in `summary`.
Result<std::string> issue_cluster_certificate(const ClusterCertificates& parts,
                                              const std::vector<std::string>& typed_hosts,
                                              const CertificateOptions& options,
                                              CredentialsSummary& summary) {
  if (options.valid_for < limits::certificate_lifetime_min ||
      options.valid_for > limits::certificate_lifetime_max) {
    return engine::out_of_range("`valid_for`", options.valid_for, limits::certificate_lifetime_min,
                                limits::certificate_lifetime_max);
  }
  auto hosts = read_certificate_hosts(typed_hosts);
  if (!hosts) return hosts.error();
  std::string names;
  for (const std::string& host : *hosts) names += fmt::format("{}:{},", parse_ip(host) ? "IP" : "DNS", host);
  names += fmt::format("URI:{}", peerq::detail::credentials_uri);
  const CertificatePointer certificate =
      sign_certificate({.name = "peerq cluster peers",
                        .key = parts.certificate_key.get(),
                        .lifetime = options.valid_for,
                        .extensions = {{NID_basic_constraints, "critical,CA:FALSE"},
                                       {NID_key_usage, "critical,digitalSignature"},
                                       {NID_ext_key_usage, "serverAuth,clientAuth"},
                                       {NID_authority_key_identifier, "keyid:always"},
                                       {NID_subject_alt_name, names}}},
                       parts);
  if (!certificate) return cannot_issue();
  std::string text = to_pem(PEM_write_bio_X509, certificate.get());
  if (text.empty()) return cannot_issue();
  const WallTime until = os::wall_time_of_asn1(X509_get0_notAfter(certificate.get()));
  summary.hosts = std::move(*hosts);
  summary.expires_at = std::chrono::system_clock::time_point(until - WallTime());
  return text;
}

}  // namespace

Result<void> use_credentials_file(SSL_CTX* context, const std::string& path) {
  const auto file = peerq::detail::read_credentials_file(path);
  if (!file) return file.error();
  const auto parts = decode_credentials(path, *file);
  if (!parts) return parts.error();
  if (auto valid = check_authority_valid_now(path, *parts); !valid) return valid;
  if (auto begun = check_has_begun(path, parts->certificate.get()); !begun) return begun;
  if (SSL_CTX_use_certificate(context, parts->certificate.get()) != 1 ||
      SSL_CTX_use_PrivateKey(context, parts->certificate_key.get()) != 1 ||
      X509_STORE_add_cert(SSL_CTX_get_cert_store(context), parts->authority.get()) != 1)
    return credentials_error(path, "cannot be used: " + last_tls_text());
  return {};
}

}  // namespace peerq::tcp

namespace peerq {

Result<CredentialsSummary> create_cluster_credentials(const std::string& path,
                                                      const std::vector<std::string>& hosts,
                                                      const CertificateOptions& options) {
  const os::CancellationDisabled no_cancellation;
  const os::OpenSslUse openssl;
  if (!openssl) return os::OpenSslUse::refusal();
  const auto parts = tcp::new_cluster_authority();
  if (!parts) return parts.error();
  CredentialsSummary summary;
  auto certificate = tcp::issue_cluster_certificate(*parts, hosts, options, summary);
  if (!certificate) return certificate.error();
  detail::CredentialsFile file;
  file.certificate = std::move(*certificate);
  file.authority = tcp::to_pem(PEM_write_bio_X509, parts->authority.get());
  file.certificate_key = tcp::key_to_pem(parts->certificate_key);
  file.authority_key = tcp::key_to_pem(parts->authority_key);
  if (file.authority.empty() || file.certificate_key.empty() || file.authority_key.empty())
    return tcp::cannot_issue();
  auto public_file = detail::create_credentials_files(path, std::move(file));
  if (!public_file) return public_file.error();
  summary.public_file = std::move(*public_file);
  return summary;
}

Result<CredentialsSummary> renew_cluster_credentials(const std::string& path,
                                                     const std::vector<std::string>& added_hosts,
                                                     const CertificateOptions& options) {
  const os::CancellationDisabled no_cancellation;
  CredentialsSummary summary;
  const auto issue = [&](const detail::CredentialsFile& file) -> Result<std::string> {
    const os::OpenSslUse openssl;
    if (!openssl) return os::OpenSslUse::refusal();
    const auto parts = os::decode_credentials(path, file);
    if (!parts) return parts.error();
    if (const auto valid = tcp::check_authority_valid_now(path, *parts); !valid) return valid.error();
    std::vector<std::string> hosts = tcp::identity_of(parts->certificate.get()).certificate_hosts;
    hosts.insert(hosts.end(), added_hosts.begin(), added_hosts.end());
    return tcp::issue_cluster_certificate(*parts, hosts, options, summary);
  };
  if (const auto replaced = detail::replace_credentials_certificate(path, issue); !replaced)
    return replaced.error();
  return summary;
}

}  // namespace peerq
