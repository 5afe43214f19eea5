#include "remote/peer/peer_certificate.hpp"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <vector>

namespace peerq::remote {

namespace {

constexpr std::string_view peer_uri_prefix = "urn:peerq:peer:";

bool uses_certificates(const port::PeerIdentity& identity) {
  return identity.is_private && !identity.same_process && !identity.uid;
}

/// Returns the `host` of `scheme://host:port`. An IPv6 address is returned without its brackets.
std::string_view host_of(std::string_view address) {
  const std::size_t scheme = address.find("://");
  if (scheme != std::string_view::npos) address.remove_prefix(scheme + 3);
  address = address.substr(0, address.rfind(':'));
  if (address.starts_with('[') && address.ends_with(']')) address = address.substr(1, address.size() - 2);
  return address;
}

/// Compares the parsed addresses, because an IPv6 address has many spellings.
bool same_ipv6_address(const std::string& a, const std::string& b) {
  std::array<unsigned char, 16> a_bytes{};
  std::array<unsigned char, 16> b_bytes{};
  return !a.contains('\0') && ::inet_pton(AF_INET6, a.c_str(), a_bytes.data()) == 1 &&
         ::inet_pton(AF_INET6, b.c_str(), b_bytes.data()) == 1 && a_bytes == b_bytes;
}

bool same_host(std::string_view a, std::string_view b) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; };
  return std::ranges::equal(a, b, {}, lower, lower);
}

/// The `*` in `*.example.com` stands for exactly one label, and never matches an IP address (RFC 6125).
bool matches_wildcard(std::string_view name, std::string_view host) {
  const std::size_t dot = host.find('.');
  const bool is_numeric =
      host.find_first_not_of("0123456789.") == std::string_view::npos || host.contains(':');
  return name.starts_with("*.") && !is_numeric && dot != 0 && dot != std::string_view::npos &&
         same_host(name.substr(1), host.substr(dot));
}

bool names_host(const port::PeerIdentity& other, std::string_view host, PeerCertificates kind) {
  const auto matches = [&](const std::string& name) {
    if (same_ipv6_address(name, std::string(host))) return true;
    return !name.empty() &&
           (same_host(name, host) || (kind == PeerCertificates::shared && matches_wildcard(name, host)));
  };
  return matches(other.certificate_name) || std::ranges::any_of(other.certificate_hosts, matches);
}

}  // namespace

std::string uri_of(PeerId peer) { return fmt::format("{}{}", peer_uri_prefix, peer.value); }

Error check_certified_id(const port::PeerIdentity& identity, std::optional<PeerId> peer,
                         PeerCertificates kind) {
  if (!uses_certificates(identity) || kind == PeerCertificates::shared) return {};
  std::vector<std::string> named;
  std::copy_if(identity.certificate_uris.begin(), identity.certificate_uris.end(), std::back_inserter(named),
               [](const std::string& uri) { return uri.starts_with(peer_uri_prefix); });
  if (named.empty())
    return {errc::peer_rejected, "no certificate with a peer id (URI:urn:peerq:peer:ID) was presented"};
  // The holder of a certificate for several peers could impersonate a majority.
  if (named.size() > 1) return {errc::peer_rejected, "the certificate names more than one peer"};
  if (!peer || named.front() == uri_of(*peer)) return {};
  return {errc::peer_rejected,
          fmt::format("the certificate names {}, not peer {}", named.front(), peer->value)};
}

Error check_certified_host(const port::PeerIdentity& identity, std::string_view address,
                           PeerCertificates kind) {
  if (!uses_certificates(identity) || names_host(identity, host_of(address), kind)) return {};
  const std::string owner = identity.certificate_name.empty() ? "" : " for " + identity.certificate_name;
  return {errc::peer_rejected,
          fmt::format("the certificate{} does not match the peer's address {}", owner, address)};
}

Error check_certified_service(const port::PeerIdentity& identity, std::string_view address, PeerId peer,
                              const std::vector<port::Server>& members) {
  Error error = check_certified_host(identity, address, PeerCertificates::shared);
  const auto member = std::ranges::find(members, peer, &port::Server::id);
  if (error == errc::ok || member == members.end()) return error;
  return check_certified_host(identity, member->address, PeerCertificates::shared);
}

}  // namespace peerq::remote
