#include "runtime/wait_point.hpp"

#include "runtime/futex.hpp"
#include "runtime/system_clock.hpp"

namespace peerq::runtime {

namespace {

void cpu_relax() noexcept {
#if defined(__x86_64__) || defined(__i386__)
  __builtin_ia32_pause();
#elif defined(__aarch64__)
  asm volatile("yield");
#endif
}

}  // namespace

void WaitPoint::wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) noexcept {
  if (word.load(std::memory_order_acquire) != old) return;
  // If several callers are asleep, spinning would take the processor from those that are being woken.
  if (spinning_ && sleepers_.load(std::memory_order_relaxed) < 2 && spin(word, old)) return;
  // Increment before the kernel compares the word: either the waker sees the count, or the kernel sees the
  // new value.
  sleepers_.fetch_add(1);
  // A signal ends a futex wait too, and so does a late wake-up for an earlier word at the same address.
  do {
    futex_wait(word, old, deadline);
  } while (word.load(std::memory_order_acquire) == old && steady_now() < deadline);
  sleepers_.fetch_sub(1, std::memory_order_relaxed);
}

void WaitPoint::wake(std::atomic<std::uint32_t>& word) noexcept {
  std::atomic_thread_fence(std::memory_order_seq_cst);
  if (sleepers_.load(std::memory_order_relaxed) != 0) futex_wake_all(word);
}

/// Spinning helps only if the awaited thread runs on another processor; otherwise it delays that thread. A
/// success therefore restores the full spin time, and each failure halves it, until only the periodic probes
/// spin.
bool WaitPoint::spin(const std::atomic<std::uint32_t>& word, std::uint32_t old) noexcept {
  constexpr int polls_per_clock_read = 16;
  const bool probe = spins_.fetch_add(1, std::memory_order_relaxed) % probe_interval == 0;
  const std::uint32_t budget = probe ? spin_max_ns : spin_ns_.load(std::memory_order_relaxed);
  if (budget < spin_min_ns) return false;
  const SteadyTime until = steady_now() + std::chrono::nanoseconds(budget);
  do {
    for (int i = 0; i < polls_per_clock_read; ++i) {
      if (word.load(std::memory_order_acquire) != old) {
        spin_ns_.store(spin_max_ns, std::memory_order_relaxed);
        return true;
      }
      cpu_relax();
    }
  } while (steady_now() < until);
  if (!probe) spin_ns_.store(budget / 2, std::memory_order_relaxed);
  return false;
}

}  // namespace peerq::runtime
