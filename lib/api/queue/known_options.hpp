#pragma once
// Reads a queue's options for the library's own use, and remembers the limit on attempts.

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>

#include "peerq/base/time.hpp"
#include "peerq/queue.hpp"

namespace peerq::detail {

struct WaitingNacks;

/// A queue's `max_receives` as it was last read. All copies of a handle share it. **Thread** any.
struct KnownMaxReceives {
  void set(std::uint32_t max_receives, SteadyTime now) noexcept {
    value = max_receives;
    read_at = now;
  }

  std::atomic<std::uint32_t> value = 0;
  std::atomic<SteadyTime> read_at = SteadyTime();
  /// Guards `waiting` and its contents.
  std::mutex mutex;
  /// The nacks that share the read in flight, which owns them.
  std::weak_ptr<WaitingNacks> waiting;
};

/// `Queue::options` without blocking. Calls `answer` once, on any thread.
void read_queue_options(const Queue& queue, UniqueFunction<void(const Result<QueueOptions>&)> answer);

}  // namespace peerq::detail
