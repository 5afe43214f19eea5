#pragma once
// Listening addresses, and the host names by which a server may be reached.

#include <boost/asio/ip/tcp.hpp>
#include <string>
#include <string_view>

#include "peerq/base/result.hpp"

namespace peerq::http::server {

struct ListenAddress {
  bool is_tls = false;
  boost::asio::ip::tcp::endpoint endpoint;

  /// Such as `https://[::1]:9443`.
  std::string url() const;
};

/// **Errors** invalid_argument.
Result<ListenAddress> parse_listen_address(const std::string& text);

/// Returns the host of `HttpOptions::public_url`, which may be empty. **Errors** invalid_argument.
Result<std::string> public_host_of(const std::string& public_url);
/// Returns why a `public_url` that is accepted cannot work, or an empty text.
std::string public_url_warning(const std::string& public_url);

/// Whether a `Host` header is an IP address, a name without dots, a name under `localhost`, or `public_host`.
/// Any other name could be one that a web site has pointed at this machine (DNS rebinding).
bool is_trusted_host(std::string_view host_header, std::string_view public_host);

}  // namespace peerq::http::server
