#include "http/server/addresses.hpp"

#include <fmt/format.h>

#include "os/net/sockets.hpp"
#include "os/url.hpp"

namespace peerq::http::server {

namespace {

using os::equal_ignoring_case;

bool is_web_url(const os::Url& url) {
  return (equal_ignoring_case(url.scheme, "http") || equal_ignoring_case(url.scheme, "https")) &&
         !url.host.empty() && !url.has_user_query_or_fragment;
}

}  // namespace

std::string ListenAddress::url() const { return os::endpoint_url(is_tls ? "https" : "http", endpoint); }

Result<ListenAddress> parse_listen_address(const std::string& text) {
  const auto invalid = [&text](const char* reason) {
    return Error(errc::invalid_argument, fmt::format("cannot listen on \"{}\": {}", text, reason));
  };
  const auto url = os::Url::parse(text);
  if (!url || !is_web_url(*url) || url->path.size() > 1 || url->port.empty())
    return invalid("write http://host:port or https://host:port, IPv6 as [::1]");
  const auto port = url->port_number();
  if (!port) return invalid("the port must be between 0 and 65535");
  const std::string host = equal_ignoring_case(url->host, "localhost") ? "127.0.0.1" : url->host;
  boost::system::error_code error;
  const auto ip = boost::asio::ip::make_address(host, error);
  if (error) return invalid("the host must be an IP address or localhost; 0.0.0.0 means all interfaces");
  return ListenAddress{equal_ignoring_case(url->scheme, "https"), {ip, *port}};
}

Result<std::string> public_host_of(const std::string& public_url) {
  if (public_url.empty()) return std::string();
  const auto url = os::Url::parse(public_url);
  if (url && is_web_url(*url)) return url->host;
  return Error(errc::invalid_argument,
               fmt::format("`public_url` must be like https://queues.example.com, not \"{}\"", public_url));
}

std::string public_url_warning(const std::string& public_url) {
  const auto url = os::Url::parse(public_url);
  if (!url || url->port.empty() || url->port_number().value_or(0) != 0) return {};
  return fmt::format(
      "public_url (--http-public-url) has the port {}, so no client can use the URLs that this server gives "
      "out; a port must be between 1 and 65535",
      url->port);
}

bool is_trusted_host(std::string_view host_header, std::string_view public_host) {
  if (host_header.starts_with('[')) return true;  // IPv6; a name cannot have brackets
  const std::string_view host = host_header.substr(0, host_header.find(':'));
  const std::size_t last_dot = host.rfind('.');
  if (last_dot == std::string_view::npos) return true;
  return host.find_first_not_of("0123456789.") == std::string_view::npos ||
         equal_ignoring_case(host.substr(last_dot + 1), "localhost") ||
         equal_ignoring_case(host, public_host);
}

}  // namespace peerq::http::server
