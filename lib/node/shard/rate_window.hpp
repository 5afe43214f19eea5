#pragma once
// Counts recent events. The count needs no timer, so it never wakes an idle shard.

#include <chrono>
#include <cstdint>

#include "peerq/base/time.hpp"

namespace peerq::node {

/// The event counts of the current window, which lasts until `end`, and of the previous window.
/// **Thread** one at a time.
struct RateWindow {
  /// Starts a new window if the current one has ended. Call it before using the counts.
  void advance(SteadyTime now) noexcept {
    if (now < end) return;
    const bool is_adjacent = now < end + length;
    previous = is_adjacent ? current : 0;
    current = 0;
    end = (is_adjacent ? end : now) + length;
  }

  void add(SteadyTime now, std::uint64_t count) noexcept {
    advance(now);
    current += count;
  }

  /// Returns the rate since the start of the previous window.
  std::uint64_t per_second(SteadyTime now) noexcept {
    advance(now);
    const auto span = std::chrono::duration_cast<std::chrono::milliseconds>(2 * length - (end - now));
    return (previous + current) * 1'000 / static_cast<std::uint64_t>(span.count());
  }

  std::chrono::nanoseconds length;
  SteadyTime end = SteadyTime() + length;
  std::uint64_t current = 0;
  std::uint64_t previous = 0;
};

}  // namespace peerq::node
