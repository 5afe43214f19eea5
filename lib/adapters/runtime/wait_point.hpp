#pragma once
// Blocks callers with a short adaptive spin, followed by a futex wait.

#include <atomic>
#include <cstdint>
#include <thread>

#include "peerq/base/time.hpp"

namespace peerq::runtime {

/// Blocks and wakes threads on atomic variables that the callers own. **Thread** any.
class WaitPoint {
 public:
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) noexcept;

  /// Call it after changing `word`. It makes no system call if no thread is asleep.
  void wake(std::atomic<std::uint32_t>& word) noexcept;

 private:
  static constexpr std::uint32_t spin_max_ns = 50'000;
  /// A shorter spin is skipped, because it rarely succeeds.
  static constexpr std::uint32_t spin_min_ns = 1'000;
  /// One in this many waits spins for the maximum time, to detect that spinning has become worthwhile.
  static constexpr std::uint32_t probe_interval = 16;

  bool spin(const std::atomic<std::uint32_t>& word, std::uint32_t old) noexcept;

  /// At least the number of threads that are in a futex wait.
  std::atomic<std::uint32_t> sleepers_{0};
  std::atomic<std::uint32_t> spin_ns_{spin_max_ns};
  std::atomic<std::uint32_t> spins_{0};
  /// With one processor, spinning would only delay the thread that is awaited.
  const bool spinning_ = std::thread::hardware_concurrency() > 1;
};

}  // namespace peerq::runtime
