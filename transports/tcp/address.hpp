#pragma once
// Parses the addresses `tcp://host:port` and `tls://host:port`.

#include <boost/asio/ip/address.hpp>
#include <cstdint>
#include <optional>
#include <string>

#include "peerq/base/result.hpp"

namespace peerq::tcp {

struct Address {
  bool is_tls = false;
  /// A host name or an IP address. An IPv6 address has no brackets.
  std::string host;
  std::uint16_t port = 0;
  /// The original text, for messages.
  std::string text;
};

/// **Errors** invalid_argument; the message shows the expected format.
Result<Address> parse_address(const std::string& text);

/// Returns nothing if `host` is not an IP address.
std::optional<boost::asio::ip::address> parse_ip(const std::string& host);

}  // namespace peerq::tcp
