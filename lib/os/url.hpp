#pragma once
// Splits the network addresses of the tcp transport and the HTTP server into their parts (RFC 3986).

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "os/escapes.hpp"

namespace peerq::os {

/// Compares ASCII text, whatever the locale is.
inline bool equal_ignoring_case(std::string_view one, std::string_view other) noexcept {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? c + ('a' - 'A') : c; };
  return std::ranges::equal(one, other, {}, lower, lower);
}

/// Returns an address for an error message, with `**` for a password in its login or query. The address may
/// be malformed, so this does not parse it.
inline std::string without_password(std::string address) {
  if (address.starts_with("shm:")) return address;
  for (const std::string_view option : {"?password=", "&password="}) {
    if (const std::size_t at = address.find(option); at != std::string::npos)
      address.replace(at + option.size(), std::string::npos, "**");
  }
  const std::size_t login_end = address.rfind('@');
  if (login_end == std::string::npos) return address;
  const std::size_t scheme_end = address.find("://");
  const std::size_t colon = address.find(':', scheme_end < login_end ? scheme_end + 1 : 0);
  if (colon < login_end) address.replace(colon + 1, login_end - colon - 1, "**");
  return address;
}

/// A part that is absent is empty.
struct Url {
  std::string scheme = {};
  /// Without percent-encoding, and without the brackets of an IPv6 address.
  std::string host = {};
  /// Only digits.
  std::string port = {};
  std::string path = {};
  bool has_user_query_or_fragment = false;

  /// Returns nothing if the port is absent or above 65535.
  std::optional<std::uint16_t> port_number() const noexcept {
    std::uint16_t number = 0;
    if (std::from_chars(port.data(), port.data() + port.size(), number).ec != std::errc())
      return std::nullopt;
    return number;
  }

  /// Returns nothing if the text is not a URL. The zone of an IPv6 address is written as in `%25eth0`.
  static std::optional<Url> parse(std::string_view text) {
    Url url;
    url.scheme = take_before(text, ":");
    if (text.empty() || !is_scheme(url.scheme)) return std::nullopt;
    text.remove_prefix(1);
    if (text.starts_with("//")) {
      text.remove_prefix(2);
      if (!url.read_authority(take_before(text, "/?#"))) return std::nullopt;
    }
    if (!decoded(text, ":@/?#")) return std::nullopt;
    url.path = take_before(text, "?#");
    if (!text.empty()) url.has_user_query_or_fragment = true;
    return url;
  }

 private:
  static bool is_letter(char c) noexcept { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }
  static bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }
  static bool is_among(char c, std::string_view set) noexcept { return set.contains(c); }

  static bool is_scheme(std::string_view text) noexcept {
    return !text.empty() && is_letter(text[0]) && std::ranges::all_of(text, [](char c) {
      return is_letter(c) || is_digit(c) || is_among(c, "+-.");
    });
  }

  /// Removes and returns the text before the first of the delimiters, or all of it.
  static std::string_view take_before(std::string_view& text, std::string_view delimiters) noexcept {
    const std::string_view head = text.substr(0, text.find_first_of(delimiters));
    text.remove_prefix(head.size());
    return head;
  }

  /// Replaces each `%XX`. Returns nothing if there is a character that neither a host name nor `others` has.
  static std::optional<std::string> decoded(std::string_view text, std::string_view others) {
    for (const char c : text) {
      if (!is_letter(c) && !is_digit(c) && !is_among(c, "%-._~!$&'()*+,;=") && !is_among(c, others))
        return std::nullopt;
    }
    return percent_decode(text, PlusSign::literal);
  }

  bool read_authority(std::string_view text) {
    if (is_among('@', text)) {
      if (!decoded(take_before(text, "@"), ":")) return false;
      text.remove_prefix(1);
      has_user_query_or_fragment = true;
    }
    if (text.starts_with('[')) {
      std::string_view literal = take_before(text, "]").substr(1);
      host = take_before(literal, "%");
      in6_addr address{};
      if (text.empty() || is_among('\0', host) || ::inet_pton(AF_INET6, host.c_str(), &address) != 1)
        return false;
      const auto zone = decoded(literal, {});
      if (!zone || (!literal.empty() && (!literal.starts_with("%25") || zone->size() == 1))) return false;
      host += *zone;
      text.remove_prefix(1);
    } else {
      auto name = decoded(take_before(text, ":"), {});
      if (!name) return false;
      host = std::move(*name);
    }
    if (text.empty()) return true;
    port = text.substr(1);
    return text[0] == ':' && std::ranges::all_of(port, is_digit);
  }
};

}  // namespace peerq::os
