#pragma once
// The measured loop of lone_sends.cpp and bare_sends.cpp.

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <stdexcept>
#include <vector>

namespace peerq::bench {

inline constexpr std::size_t lone_body_bytes = 1024;

/// Calls `send` so many times, and prints the median and the 99th percentile of its duration.
///
/// Nothing else in these programs calls `getppid`, so count_system_calls.py and timeline.cpp take that call
/// as the boundary between two sends.
template <class Send>
void time_lone_sends(int sends, Send send) {
  if (sends < 1) throw std::invalid_argument("the number of sends must be at least 1");
  std::vector<std::chrono::duration<double, std::micro>> durations(static_cast<std::size_t>(sends));
  ::getppid();
  for (auto& duration : durations) {
    const auto start = std::chrono::steady_clock::now();
    send();
    duration = std::chrono::steady_clock::now() - start;
    ::getppid();
  }
  std::ranges::sort(durations);
  std::printf("p50_us %.1f\n", durations[durations.size() / 2].count());
  std::printf("p99_us %.1f\n", durations[durations.size() * 99 / 100].count());
}

}  // namespace peerq::bench
