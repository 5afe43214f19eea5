#include "http/server/addresses.hpp"

#include <fmt/format.h>

#include <boost/url/grammar/ci_string.hpp>
#include <boost/url/parse.hpp>
#include <boost/url/url_view.hpp>

namespace peerq::http::server {

namespace {

namespace urls = boost::urls;

bool is_web_url(const urls::url_view& url) {
  return (url.scheme_id() == urls::scheme::http || url.scheme_id() == urls::scheme::https) &&
         !url.encoded_host().empty() && !url.has_userinfo() && !url.has_query() && !url.has_fragment();
}

bool is_same_name(std::string_view one, std::string_view other) {
  return urls::grammar::ci_is_equal(one, other);
}

}  // namespace

std::string ListenAddress::url() const {
  std::string host = endpoint.address().to_string();
  if (endpoint.address().is_v6()) host = "[" + host + "]";
  return fmt::format("{}://{}:{}", is_tls ? "https" : "http", host, endpoint.port());
}

Result<ListenAddress> parse_listen_address(const std::string& text) {
  const auto invalid = [&text](const char* reason) {
    return Error(errc::invalid_argument, fmt::format("cannot listen on \"{}\": {}", text, reason));
  };
  const auto url = urls::parse_uri(text);
  if (!url || !is_web_url(*url) || url->encoded_path().size() > 1 || url->port().empty())
    return invalid("write http://host:port or https://host:port, IPv6 as [::1]");
  if (url->port_number() == 0 && url->port() != "0") return invalid("the port must be between 0 and 65535");
  const std::string host = url->host_address();
  boost::system::error_code error;
  const auto ip = boost::asio::ip::make_address(is_same_name(host, "localhost") ? "127.0.0.1" : host, error);
  if (error) return invalid("the host must be an IP address or localhost; 0.0.0.0 means all interfaces");
  return ListenAddress{url->scheme_id() == urls::scheme::https, {ip, url->port_number()}};
}

Result<std::string> public_host_of(const std::string& public_url) {
  if (public_url.empty()) return std::string();
  const auto url = urls::parse_uri(public_url);
  if (url && is_web_url(*url)) return url->host();
  return Error(errc::invalid_argument,
               fmt::format("public_url must be like https://queues.example.com, not \"{}\"", public_url));
}

bool is_trusted_host(std::string_view host_header, std::string_view public_host) {
  if (host_header.starts_with('[')) return true;  // IPv6; a name cannot have brackets
  const std::string_view host = host_header.substr(0, host_header.find(':'));
  const std::size_t last_dot = host.rfind('.');
  if (last_dot == std::string_view::npos) return true;
  return host.find_first_not_of("0123456789.") == std::string_view::npos ||
         is_same_name(host.substr(last_dot + 1), "localhost") || is_same_name(host, public_host);
}

}  // namespace peerq::http::server
