#pragma once

namespace peerq::os {

/// Starts to load the cache line at `address`. Use it instead of the bare builtin: g++ 12 takes a function
/// that only prefetches for one without effects, and removes the calls to it.
inline void prefetch(const void* address) noexcept {
  __builtin_prefetch(address);
  asm volatile("");
}

}  // namespace peerq::os
