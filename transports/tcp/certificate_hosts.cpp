#include "certificate_hosts.hpp"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>

#include "os/url.hpp"
#include "peerq/base/input.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::tcp {

namespace {

/// Returns nothing if the text is not an IP address.
std::optional<std::string> canonical_ip_text(const std::string& text) {
  in6_addr bytes{};
  std::array<char, INET6_ADDRSTRLEN> canonical{};
  for (const int family : {AF_INET, AF_INET6}) {
    if (::inet_pton(family, text.c_str(), &bytes) == 1)
      return ::inet_ntop(family, &bytes, canonical.data(), canonical.size());
  }
  return std::nullopt;
}

/// Empty if TLS can match the name.
std::string_view host_name_problem(std::string_view name) {
  constexpr std::string_view malformed =
      "is not a host name, an IP address or a wildcard like *.queue.example";
  constexpr std::size_t name_size_max = 253;
  constexpr std::size_t label_size_max = 63;
  if (name.empty() || name.size() > name_size_max) return malformed;
  if (name.ends_with('.')) return "ends with a dot; leave it out, also in the peer's address";
  if (name.starts_with("*.")) {
    name.remove_prefix(2);
    if (!name.contains('.') || name.contains('_'))
      return "would match no host: a wildcard needs two more labels without underscores, "
             "as in *.queue.example";
  }
  if (name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") != name.npos) return malformed;
  const bool ends_in_number = name.find_first_not_of("0123456789", name.rfind('.') + 1) == name.npos;
  if (ends_in_number) return malformed;
  while (!name.empty()) {
    const std::string_view label = name.substr(0, name.find('.'));
    if (label.empty() || label.size() > label_size_max || label.starts_with('-') || label.ends_with('-'))
      return malformed;
    name.remove_prefix(std::min(label.size() + 1, name.size()));
  }
  return {};
}

Result<std::string> read_certificate_host(const std::string& text) {
  std::string host = text;
  const auto url = os::Url::parse(text.contains("://") ? text : "tls://" + text);
  if (url && !url->has_user_query_or_fragment && url->path.size() <= 1) host = url->host;
  if (const auto ip = canonical_ip_text(host); ip && !host.contains('\0')) {
    if (*ip != "0.0.0.0" && *ip != "::") return *ip;
    return peerq::detail::input::unreadable(text,
                                            "is only for listening; name the hosts that others connect to");
  }
  if (const std::string_view problem = host_name_problem(host); !problem.empty())
    return peerq::detail::input::unreadable(text, problem);
  return host;
}

}  // namespace

Result<std::vector<std::string>> read_certificate_hosts(const std::vector<std::string>& texts) {
  constexpr std::string_view separators = ", \r\n";
  std::vector<std::string> hosts;
  for (const std::string& text : texts) {
    const std::string list = peerq::detail::input::folded(text);
    if (list.find_first_not_of(separators) == list.npos)
      return Error(errc::invalid_argument, "a host is empty");
    for (std::string_view rest = list; !rest.empty();) {
      const std::string item(rest.substr(0, rest.find_first_of(separators)));
      rest.remove_prefix(std::min(item.size() + 1, rest.size()));
      if (item.empty()) continue;
      auto host = read_certificate_host(item);
      if (!host) return host.error();
      if (!std::ranges::contains(hosts, *host)) hosts.push_back(std::move(*host));
      if (hosts.size() <= limits::certificate_hosts_max) continue;
      return Error(errc::invalid_argument,
                   fmt::format("a certificate covers at most {} hosts; use a wildcard",
                               limits::certificate_hosts_max));
    }
  }
  return hosts;
}

}  // namespace peerq::tcp
