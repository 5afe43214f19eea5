#pragma once
// Measures a rate over the last two to four seconds. It needs no timer, so an idle shard is not woken for it.

#include <chrono>
#include <cstdint>

#include "peerq/base/time.hpp"

namespace peerq::node {

/// **Thread** one at a time.
class RateMeter {
 public:
  void add(SteadyTime now, std::uint64_t count) noexcept {
    advance(now);
    current_ += count;
  }

  std::uint64_t per_second(SteadyTime now) noexcept {
    advance(now);
    const auto span = std::chrono::duration_cast<std::chrono::milliseconds>(now - started_at_ + window);
    return (previous_ + current_) * 1'000 / static_cast<std::uint64_t>(span.count());
  }

 private:
  static constexpr std::chrono::seconds window{2};

  void advance(SteadyTime now) noexcept {
    if (now - started_at_ < window) return;
    const bool is_adjacent = now - started_at_ < 2 * window;
    previous_ = is_adjacent ? current_ : 0;
    current_ = 0;
    started_at_ = is_adjacent ? started_at_ + window : now;
  }

  /// The start of the current window.
  SteadyTime started_at_;
  /// The counts of the current window and of the one before it.
  std::uint64_t current_ = 0;
  std::uint64_t previous_ = 0;
};

}  // namespace peerq::node
