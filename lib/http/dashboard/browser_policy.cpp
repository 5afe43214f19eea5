#include "http/dashboard/browser_policy.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>

#include "http/encoding.hpp"

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t nowhere = std::string_view::npos;
constexpr std::chrono::seconds device_cookie_lifetime = std::chrono::days(365);

/// Returns the host and port of an http or https URL, or an empty view.
std::string_view authority_of(std::string_view url) {
  if (!url.starts_with("http://") && !url.starts_with("https://")) return {};
  url.remove_prefix(url.find("//") + 2);
  return url.substr(0, url.find('/'));
}

/// Returns the port, or an empty view if there is none.
std::string_view port_of(std::string_view authority) {
  const std::size_t colon = authority.find_last_not_of("0123456789");
  return colon != nowhere && authority[colon] == ':' ? authority.substr(colon + 1) : std::string_view();
}

/// Whether the host is an IP address or a name that nobody can register in the public DNS.
bool is_local_name(std::string_view authority) {
  const std::string_view host = authority.substr(0, authority.find(':'));
  return host.find('.') == nowhere || host.ends_with(".localhost") ||
         host.find_first_not_of("0123456789.") == nowhere;
}

/// Browsers share cookies between the ports of a host, so the port is part of the name.
std::string cookie_prefix(const Request& request, std::string_view kind) {
  return "peerq_" + std::string(kind) + "_" + std::string(port_of(request.header("host"))) + "=";
}

std::string_view read_cookie(const Request& request, std::string_view kind) {
  const std::string prefix = cookie_prefix(request, kind);
  for (std::string_view rest = request.header("cookie"); !rest.empty();) {
    const std::string_view cookie = rest.substr(0, rest.find(';'));
    if (cookie.starts_with(prefix)) return cookie.substr(prefix.size());
    rest.remove_prefix(std::min(rest.size(), rest.find_first_not_of("; ", cookie.size())));
  }
  return {};
}

std::string make_cookie(const Request& request, std::string_view kind, std::string_view value) {
  // Without a Path, the cookie goes only to the API's folder, even if a proxy serves it below a prefix.
  std::string cookie = cookie_prefix(request, kind) + std::string(value) + "; HttpOnly; SameSite=Strict";
  if (request.encrypted || request.header("origin").starts_with("https://")) cookie += "; Secure";
  return cookie;
}

/// The password's version serves as the key: it derives from a random salt, all peers agree on it, and no
/// response contains it.
std::string device_token(const UserIdentity& user) {
  return std::to_string(user.id) + "." +
         to_hex(hmac_sha256(std::to_string(user.password_version), "device of " + user.name));
}

}  // namespace

Result<void> check_same_origin(const Request& request, const HttpOptions& options) {
  // Another site can add this header only after a CORS preflight, which is never granted.
  if (request.header("x-peerq-dashboard").empty())
    return Error(errc::permission_denied, "the request lacks the header X-Peerq-Dashboard");

  const std::string_view host = request.header("host");
  const auto is_public = [&](std::string_view authority) {
    return !authority.empty() && authority == authority_of(options.public_url);
  };
  const std::string_view origin = request.header("origin");
  const std::string_view from = authority_of(origin);
  // The scheme may be https on an unencrypted connection, behind a proxy that ends TLS.
  const bool is_own = (!from.empty() && from == host) || is_public(from);
  const bool is_downgraded = request.encrypted && origin.starts_with("http://") && !is_public(from);
  const std::string_view site = request.header("sec-fetch-site");
  if ((!origin.empty() && (!is_own || is_downgraded)) || (!site.empty() && site != "same-origin")) {
    return Error(errc::permission_denied,
                 "the request comes from another site; behind a proxy, set the server's public URL");
  }

  // Without a login, a site could otherwise point its own name at this server (DNS rebinding).
  if (options.insecure && !is_local_name(host) && !is_public(host)) {
    return Error(errc::permission_denied,
                 "without a login, open the dashboard by IP address, as localhost, or at the public URL");
  }
  return {};
}

std::string_view session_token(const Request& request) { return read_cookie(request, "session"); }

std::string session_cookie(const Request& request, std::string_view token) {
  return make_cookie(request, "session", token) + (token.empty() ? "; Max-Age=0" : "");
}

std::string device_cookie(const Request& request, const UserIdentity& user) {
  return make_cookie(request, "device", device_token(user)) +
         "; Max-Age=" + std::to_string(device_cookie_lifetime.count());
}

bool is_known_device(const Request& request, const NodeAccess& node, std::string_view user_name) {
  const std::string_view token = read_cookie(request, "device");
  std::uint64_t id = 0;
  if (std::from_chars(token.data(), token.data() + token.size(), id).ec != std::errc()) return false;
  const auto user = node.find_user(id);
  return user && user->password_version != 0 && equal_in_constant_time(token, device_token(*user)) &&
         user->name == user_name;
}

void add_security_headers(Response& response) {
  Headers& headers = response.headers;
  headers.emplace_back("Content-Security-Policy",
                       "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                       "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                       "require-trusted-types-for 'script'");
  headers.emplace_back("X-Content-Type-Options", "nosniff");
  headers.emplace_back("X-Frame-Options", "DENY");
  headers.emplace_back("Cross-Origin-Resource-Policy", "same-origin");
  headers.emplace_back("Referrer-Policy", "same-origin");
  headers.emplace_back("Cache-Control", "no-store");
}

}  // namespace peerq::http::dashboard
