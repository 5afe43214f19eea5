#pragma once
// Wrappers for the futex system call.

#include <atomic>
#include <cstdint>

#include "peerq/base/time.hpp"

namespace peerq::runtime {

/// Sleeps while `word == old`, until it is woken or `steady_now` reaches `deadline`. It may return
/// spuriously. The kernel cannot wait on a clock that includes system suspend, so one call sleeps for at most
/// ten seconds, and the caller must check the clock again.
void futex_wait(const std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) noexcept;

void futex_wake_one(const std::atomic<std::uint32_t>& word) noexcept;
void futex_wake_all(const std::atomic<std::uint32_t>& word) noexcept;

}  // namespace peerq::runtime
