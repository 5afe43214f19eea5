#pragma once
// Converts user-supplied durations to deadlines.

#include <algorithm>
#include <chrono>

#include "peerq/base/time.hpp"

namespace peerq::detail {

/// Returns `now + duration`: `never()` if the duration overflows nanoseconds, and `now` if it is negative.
/// Chrono's own conversion from milliseconds would wrap around.
constexpr SteadyTime deadline_after(SteadyTime now, Milliseconds duration) noexcept {
  constexpr auto longest = std::chrono::duration_cast<Milliseconds>(std::chrono::nanoseconds::max());
  if (duration >= longest) return SteadyTime::never();
  return now + std::max(duration, Milliseconds(0));
}

}  // namespace peerq::detail
