#pragma once
// Lets a thread wait on an executor in such a way that a stop token ends the wait early.

#include <atomic>
#include <cstdint>
#include <stop_token>

#include "peerq/port/clock.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::node {

inline void raise_flag(port::Executor& executor, std::atomic<std::uint32_t>& flag) {
  flag.store(1, std::memory_order_release);
  executor.wake(flag);
}

/// Blocks until `flag` is not 0, or until `deadline`. A stop request on `stop` sets the flag.
inline void await_flag(port::Executor& executor, const port::Clock& clock, std::atomic<std::uint32_t>& flag,
                       SteadyTime deadline, const std::stop_token& stop) {
  const std::stop_callback on_stop(stop, [&] { raise_flag(executor, flag); });
  while (flag.load(std::memory_order_acquire) == 0 && clock.steady() < deadline)
    executor.wait(flag, 0, deadline);
}

}  // namespace peerq::node
