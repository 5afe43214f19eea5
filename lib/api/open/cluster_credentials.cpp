#include "api/open/cluster_credentials.hpp"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "os/cancellation.hpp"
#include "os/descriptor.hpp"
#include "os/descriptors.hpp"
#include "os/url.hpp"
#include "peerq/base/credentials_file.hpp"
#include "peerq/cluster_credentials.hpp"
#include "peerq/engine/wording.hpp"
#include "remote/peer/peer_certificate.hpp"

namespace peerq {

namespace {

/// Returns the error number of binding a socket to the address, or 0. Nothing listens on that socket.
template <class Address>
int trial_bind_error(int family, const Address& address) {
  os::reserve_standard_descriptors();
  const os::Descriptor probe(::socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (probe && ::bind(probe.number(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0)
    return 0;
  return errno;
}

/// Makes `tls` present the file's certificate. An authority that it names is trusted in addition.
Error use_credentials_for_tls(const std::string& path, TlsOptions& tls) {
  if (const auto file = detail::read_credentials_file(path); !file)
    return engine::about_option("credentials_file", file.error());
  const auto is_other_file = [&path](const std::string& file) { return !file.empty() && file != path; };
  if (is_other_file(tls.certificate_file) || is_other_file(tls.key_file))
    return {errc::invalid_argument,
            "`credentials_file` has the certificate and its key; "
            "leave out `certificate_file` and its `tls.key_file`"};
  // The file is read again after a renewal, when the working directory may have changed. Links are kept,
  // because a mounted secret is replaced by changing one.
  std::error_code failed;
  const std::string absolute = std::filesystem::absolute(path, failed).string();
  tls.certificate_file = failed ? path : absolute;
  tls.key_file = tls.certificate_file;
  if (!is_other_file(tls.authority_file)) tls.authority_file = tls.certificate_file;
  return {};
}

Error check_credentials_addresses(const ClusterOptions& options) {
  std::vector<std::pair<std::string_view, std::string>> addresses{{"address", options.address},
                                                                  {"listen", options.listen}};
  for (const std::string& peer : options.peers) addresses.emplace_back("peers", peer);
  for (const auto& [option, address] : addresses) {
    if (address.empty() || address.starts_with("tls://")) continue;
    return {errc::invalid_argument,
            fmt::format(
                "cluster: `{}`: with `credentials_file`, a peer's address must be tls://HOST:PORT, not {}",
                option, address)};
  }
  return {};
}

}  // namespace

std::string detail::default_listen_address(const std::string& address) {
  const auto url = os::Url::parse(address);
  if (!url || !url->port_number() || os::equal_ignoring_case(url->host, "localhost")) return address;
  sockaddr_in ipv4{};
  ipv4.sin_family = AF_INET;
  if (::inet_pton(AF_INET, url->host.c_str(), &ipv4.sin_addr) == 1 &&
      trial_bind_error(AF_INET, ipv4) != EADDRNOTAVAIL)
    return address;
  sockaddr_in6 ipv6{};
  ipv6.sin6_family = AF_INET6;
  const bool has_ipv6 = trial_bind_error(AF_INET6, ipv6) == 0;
  if (::inet_pton(AF_INET6, url->host.c_str(), &ipv6.sin6_addr) == 1 &&
      trial_bind_error(AF_INET6, ipv6) != EADDRNOTAVAIL)
    return address;
  return fmt::format("tls://{}:{}", has_ipv6 ? "[::]" : "0.0.0.0", url->port);
}

Error detail::apply_credentials_file(ClusterOptions& options) {
  if (options.credentials_file.empty()) return {};
  if (Error error = use_credentials_for_tls(options.credentials_file, options.tls); error != errc::ok)
    return error;
  if (!options.key_file.empty()) {
    return {errc::invalid_argument,
            "cluster: leave out `cluster.key_file`, because `credentials_file` has the cluster key, or make "
            "it the `second_key_file` while other peers still use it"};
  }
  if (!options.auto_join) {
    return {errc::invalid_argument,
            "cluster: `credentials_file` needs `auto_join`, because all peers share its certificate"};
  }
  if (Error error = check_credentials_addresses(options); error != errc::ok) return error;
  options.key_file = options.credentials_file;
  if (options.listen.empty()) options.listen = default_listen_address(options.address);
  return {};
}

Error detail::certify_own_address(const ClusterOptions& options, port::Transport& transport) {
  const auto covered = transport.cover_own_address(options.address);
  const auto identity = transport.own_identity(options.address);
  if (!identity) return engine::about_option("credentials_file", identity.error());
  if (!has_credentials_certificate(*identity)) {
    return engine::about_option(
        "credentials_file", {errc::invalid_argument,
                             "the given transports do not use this file; create them with the TLS options "
                             "that credentials_tls returns"});
  }
  if (remote::check_certified_host(*identity, options.address, remote::PeerCertificates::shared) == errc::ok)
    return {};
  if (!covered) return engine::about_option("address", covered.error());
  return {errc::invalid_argument,
          fmt::format("cluster: the given transport has not added {} to its certificate; let it pass "
                      "cover_own_address on to the transport that it wraps",
                      options.address)};
}

bool detail::has_credentials_certificate(const port::PeerIdentity& identity) {
  return std::ranges::contains(identity.certificate_uris, credentials_uri);
}

Result<ClientOptions> with_cluster_credentials(const std::string& path, ClientOptions options) {
  const os::CancellationDisabled no_cancellation;
  Credentials& login = options.credentials;
  if (!login.user.empty() || !login.password.empty() || !login.key_file.empty()) {
    return Error(errc::invalid_argument,
                 "`credentials_file` logs in as the owner; to log in as a user, give the public file as "
                 "`authority_file` instead");
  }
  if (Error error = use_credentials_for_tls(path, options.tls); error != errc::ok) return error;
  login.user = detail::credentials_login;
  login.key_file = options.tls.key_file;
  return options;
}

}  // namespace peerq
