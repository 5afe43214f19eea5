#pragma once
// The short, adaptive spin with which a thread tries to save itself a sleep and another thread the wake-up.

#include <atomic>
#include <chrono>
#include <cstdint>
#include <thread>

#include "adapters/runtime/system_clock.hpp"
#include "peerq/base/time.hpp"

namespace peerq::runtime {

/// Spinning helps only if the awaited thread runs on another processor; otherwise it delays that thread. A
/// success therefore restores the full spin time, and each failure halves it, until only the periodic probes
/// spin. **Thread** any.
class Spinner {
 public:
  /// Returns whether `is_reached` has returned true within the spin time.
  template <class Condition>
  bool spin_until(Condition is_reached) noexcept {
    if (!has_other_processor_) return false;
    const bool is_probe = spins_.fetch_add(1, std::memory_order_relaxed) % probe_interval == 0;
    const std::uint32_t budget = is_probe ? spin_max_ns : spin_ns_.load(std::memory_order_relaxed);
    if (budget < spin_min_ns) return false;
    const SteadyTime until = steady_now() + std::chrono::nanoseconds(budget);
    do {
      for (int i = 0; i < polls_per_clock_read; ++i) {
        if (is_reached()) {
          spin_ns_.store(spin_max_ns, std::memory_order_relaxed);
          return true;
        }
        relax();
      }
    } while (steady_now() < until);
    if (!is_probe) spin_ns_.store(budget / 2, std::memory_order_relaxed);
    return false;
  }

 private:
  static constexpr std::uint32_t spin_max_ns = 50'000;
  /// A shorter spin is skipped, because it rarely succeeds.
  static constexpr std::uint32_t spin_min_ns = 1'000;
  /// One in this many waits spins for the maximum time, to detect that spinning has become worthwhile.
  static constexpr std::uint32_t probe_interval = 16;
  static constexpr int polls_per_clock_read = 16;

  static void relax() noexcept {
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    asm volatile("yield");
#endif
  }

  std::atomic<std::uint32_t> spin_ns_{spin_max_ns};
  std::atomic<std::uint32_t> spins_{0};
  const bool has_other_processor_ = std::thread::hardware_concurrency() > 1;
};

}  // namespace peerq::runtime
