#pragma once
// Blocks callers with a short adaptive spin, followed by a futex wait.

#include <atomic>
#include <cstdint>

#include "adapters/runtime/spinner.hpp"
#include "peerq/base/time.hpp"

namespace peerq::runtime {

/// Blocks and wakes threads on atomic variables that the callers own. **Thread** any.
class WaitPoint {
 public:
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) noexcept;

  /// Call it after changing `word`. It makes no system call if no thread is asleep.
  void wake(std::atomic<std::uint32_t>& word) noexcept;

 private:
  /// At least the number of threads that are in a futex wait.
  std::atomic<std::uint32_t> sleepers_{0};
  Spinner spinner_;
};

}  // namespace peerq::runtime
