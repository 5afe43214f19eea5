#include "address.hpp"

#include <fmt/format.h>
#include <strings.h>

#include <boost/url/parse.hpp>
#include <boost/url/url_view.hpp>

namespace peerq::tcp {

namespace {

Error no_address(const std::string& text, const char* why) {
  return {errc::invalid_argument,
          fmt::format("\"{}\": {}; write tcp://host:port or tls://host:port, IPv6 as [::1]", text, why)};
}

}  // namespace

Result<Address> parse_address(const std::string& text) {
  const auto parsed = boost::urls::parse_uri(text);
  if (!parsed) return no_address(text, "this is not a valid address");
  const boost::urls::url_view& url = *parsed;
  if (url.scheme() != "tcp" && url.scheme() != "tls") return no_address(text, "the scheme is not tcp or tls");
  if (url.host_address().empty()) return no_address(text, "the host is missing");
  if (url.port().empty()) return no_address(text, "the port is missing");
  if (url.port_number() == 0 && url.port().find_first_not_of('0') != std::string_view::npos)
    return no_address(text, "the port is above 65535");
  if (url.has_userinfo() || !url.encoded_path().empty() || url.has_query() || url.has_fragment())
    return no_address(text, "nothing but a host and a port is allowed");
  const std::string host = url.host_address();
  const bool is_localhost = ::strcasecmp(host.c_str(), "localhost") == 0;
  return Address{url.scheme() == "tls", is_localhost ? "localhost" : host, url.port_number(), text};
}

std::optional<boost::asio::ip::address> in_numbers(const std::string& host) {
  boost::system::error_code error;
  const auto address = boost::asio::ip::make_address(host, error);
  if (error) return std::nullopt;
  return address;
}

std::string text_of(bool is_tls, const boost::asio::ip::tcp::endpoint& endpoint) {
  const std::string host = endpoint.address().to_string();
  const bool needs_brackets = endpoint.address().is_v6();
  return fmt::format("{}://{}{}{}:{}", is_tls ? "tls" : "tcp", needs_brackets ? "[" : "", host,
                     needs_brackets ? "]" : "", endpoint.port());
}

}  // namespace peerq::tcp
