#pragma once
// What the benchmarks share with sync_delay.cpp, the library that they preload to simulate a disk.

#include <chrono>

namespace peerq::bench {

/// The time that the library adds to every sync.
inline constexpr std::chrono::milliseconds sync_delay{1};

}  // namespace peerq::bench
