#pragma once
// How error messages show durations, sizes, names and ranges.
//
// An error or a log line marks each option that it names with backticks, and names a wrong option first. The
// tool replaces the marked names with its flags (tools/peerq/cli/flag_names.cpp).
//
// The details of `QueueEngine` replies must not be built from these: a session stores them, so their bytes
// are replicated state and cannot change between versions. The node rewords them
// (lib/call/replies.cpp).
#include "peerq/base/header_begin.ipp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "peerq/base/errc.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The exact duration in the largest units, such as `12h`, `1m30s` or `250ms`.
inline std::string duration_text(std::chrono::milliseconds duration) {
  constexpr std::array<std::pair<std::uint64_t, const char*>, 5> units{
      {{86'400'000, "d"}, {3'600'000, "h"}, {60'000, "m"}, {1'000, "s"}, {1, "ms"}}};
  if (duration.count() == 0) return "0s";
  const bool is_negative = duration.count() < 0;
  auto rest = static_cast<std::uint64_t>(duration.count());
  if (is_negative) rest = 0 - rest;
  std::string out(is_negative ? 1 : 0, '-');
  for (const auto& [length, name] : units) {
    if (rest >= length) out.append(std::to_string(rest / length)).append(name);
    rest %= length;
  }
  return out;
}

/// The exact size in the largest unit that divides it, such as `16 MiB` or `1000 bytes`.
inline std::string size_text(std::uint64_t bytes) {
  constexpr std::array<const char*, 6> units{" bytes", " KiB", " MiB", " GiB", " TiB", " PiB"};
  if (bytes == 1) return "1 byte";
  std::size_t unit = 0;
  for (; bytes != 0 && bytes % 1024 == 0 && unit + 1 < units.size(); ++unit) bytes /= 1024;
  return std::to_string(bytes) + units[unit];
}

/// The first `size_max` bytes in double quotes, with `?` for each that is not printable ASCII.
inline std::string in_quotes(std::string_view text, std::size_t size_max = 255) {
  std::string out(1, '"');
  for (const char c : text.substr(0, size_max)) out.push_back(c >= ' ' && c <= '~' ? c : '?');
  out.push_back('"');
  return out;
}

/// Begins the detail with the option whose value has caused the error.
inline Error about_option(std::string_view option, const Error& error) {
  return {error.code, '`' + std::string(option) + "`: " + error.detail};
}

inline Error out_of_range(std::string_view name, const std::string& value, const std::string& min,
                          const std::string& max) {
  return {errc::invalid_argument,
          std::string(name) + " is " + value + ", but must be between " + min + " and " + max};
}

inline Error out_of_range(std::string_view name, std::uint64_t value, std::uint64_t min, std::uint64_t max) {
  return out_of_range(name, std::to_string(value), std::to_string(min), std::to_string(max));
}

inline Error out_of_range(std::string_view name, std::chrono::milliseconds value,
                          std::chrono::milliseconds min, std::chrono::milliseconds max) {
  return out_of_range(name, duration_text(value), duration_text(min), duration_text(max));
}

/// `things` is a plural, such as "open sessions".
inline Error limit_reached(std::uint64_t limit, std::string_view things) {
  return {errc::limit_exceeded,
          "the limit of " + std::to_string(limit) + " " + std::string(things) + " is reached"};
}

inline Error no_such_queue(std::string_view name) {
  return {errc::queue_not_found, "queue " + in_quotes(name) + " does not exist"};
}

inline Error no_such_user(std::string_view name) {
  return {errc::user_not_found, "user " + in_quotes(name) + " does not exist"};
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
