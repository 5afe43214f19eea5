#pragma once
// The path of `HttpOptions::public_url`. A proxy may pass it on or remove it, so routes are served both ways.

#include <string_view>

namespace peerq::http {

/// Returns `/queues` for `https://example.com/queues`, and an empty view if there is no path.
inline std::string_view public_path_of(std::string_view public_url) noexcept {
  const std::size_t scheme_end = public_url.find("://");
  if (scheme_end == std::string_view::npos) return {};
  const std::size_t start = public_url.find('/', scheme_end + 3);
  return start == std::string_view::npos ? std::string_view() : public_url.substr(start);
}

/// Returns the path below `prefix`, or the whole path if it lies elsewhere.
inline std::string_view without_prefix(std::string_view path, std::string_view prefix) noexcept {
  if (prefix.empty() || !path.starts_with(prefix)) return path;
  if (path.size() == prefix.size()) return "/";
  return path[prefix.size()] == '/' ? path.substr(prefix.size()) : path;
}

}  // namespace peerq::http
