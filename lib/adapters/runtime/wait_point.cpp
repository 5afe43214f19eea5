#include "adapters/runtime/wait_point.hpp"

#include "adapters/runtime/futex.hpp"
#include "adapters/runtime/system_clock.hpp"

namespace peerq::runtime {

void WaitPoint::wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) noexcept {
  const auto has_changed = [&word, old] { return word.load(std::memory_order_acquire) != old; };
  if (has_changed()) return;
  // If several callers are asleep, spinning would take the processor from those that are being woken.
  if (sleepers_.load(std::memory_order_relaxed) < 2 && spinner_.spin_until(has_changed)) return;
  // Increment before the kernel compares the word: either the waker sees the count, or the kernel sees the
  // new value.
  sleepers_.fetch_add(1);
  // A signal ends a futex wait too, and so does a late wake-up for an earlier word at the same address.
  do {
    futex_wait(word, old, deadline);
  } while (!has_changed() && steady_now() < deadline);
  sleepers_.fetch_sub(1, std::memory_order_relaxed);
}

void WaitPoint::wake(std::atomic<std::uint32_t>& word) noexcept {
  std::atomic_thread_fence(std::memory_order_seq_cst);
  if (sleepers_.load(std::memory_order_relaxed) != 0) futex_wake_all(word);
}

}  // namespace peerq::runtime
