#include "address.hpp"

#include <fmt/format.h>

#include "os/url.hpp"

namespace peerq::tcp {

namespace {

Error invalid_address(const std::string& text, const char* why) {
  return {errc::invalid_argument,
          fmt::format("\"{}\": {}; write tcp://host:port or tls://host:port, IPv6 as [::1]",
                      os::without_password(text), why)};
}

}  // namespace

Result<Address> parse_address(const std::string& text) {
  const auto url = os::Url::parse(text);
  if (!url) return invalid_address(text, "this is not a valid address");
  if (url->scheme != "tcp" && url->scheme != "tls")
    return invalid_address(text, "the scheme is not tcp or tls");
  if (url->host.empty()) return invalid_address(text, "the host is missing");
  if (url->port.empty()) return invalid_address(text, "the port is missing");
  const auto port = url->port_number();
  if (!port) return invalid_address(text, "the port is above 65535");
  if (url->has_user_query_or_fragment || !url->path.empty())
    return invalid_address(text, "nothing but a host and a port is allowed");
  const bool is_localhost = os::equal_ignoring_case(url->host, "localhost");
  return Address{url->scheme == "tls", is_localhost ? "localhost" : url->host, *port, text};
}

std::optional<boost::asio::ip::address> parse_ip(const std::string& host) {
  boost::system::error_code error;
  auto address = boost::asio::ip::make_address(host, error);
  if (error) return std::nullopt;
  return address;
}

}  // namespace peerq::tcp
