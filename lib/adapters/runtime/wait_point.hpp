#pragma once
// How callers block: a short spin that pays only while it succeeds, then a futex.

#include <atomic>
#include <cstdint>
#include <thread>

#include "peerq/base/time.hpp"

namespace peerq::runtime {

/// Blocks and wakes callers on words of theirs. **Thread** any.
class WaitPoint {
 public:
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) noexcept;

  /// The caller has changed the word before. Costs no system call while nobody sleeps.
  void wake(std::atomic<std::uint32_t>& word) noexcept;

 private:
  static constexpr std::uint32_t spin_max_ns = 50'000;
  /// A shorter spin is none: it costs more than it finds.
  static constexpr std::uint32_t spin_min_ns = 1'000;
  /// One wait in so many tries the longest spin, to see whether it has come to pay.
  static constexpr std::uint32_t probe_interval = 16;

  bool spin(const std::atomic<std::uint32_t>& word, std::uint32_t old) noexcept;

  std::atomic<std::uint32_t> sleepers_{0};
  std::atomic<std::uint32_t> spin_ns_{spin_max_ns};
  std::atomic<std::uint32_t> spins_{0};
  /// With one processor, spinning would only delay the thread that is awaited.
  const bool spinning_ = std::thread::hardware_concurrency() > 1;
};

}  // namespace peerq::runtime
