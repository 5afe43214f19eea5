#pragma once
// The loads of the scale suite. Every message is checked by a `Ledger`.
// **Errors** everything here throws CannotMeasure or BadResult, also if a call fails on another thread.

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <future>
#include <mutex>
#include <span>
#include <vector>

#include "benchmarks/scale/ledger.hpp"
#include "benchmarks/support/statistics.hpp"
#include "peerq/queue.hpp"

namespace peerq::bench::scale {

inline constexpr std::size_t kibibyte = 1024;
inline constexpr std::size_t mebibyte = kibibyte * kibibyte;

inline QueueOptions spread_queue(std::uint32_t partitions = 1, QueueType type = QueueType::standard) {
  QueueOptions options{.type = type, .partitions = partitions};
  options.placement = QueuePlacement::spread;
  if (type == QueueType::fifo) options.deduplication_scope = DeduplicationScope::group;
  return options;
}

struct WorkloadOptions {
  std::size_t batch = 8;
  std::size_t body_bytes = kibibyte;
  /// The number of FIFO groups, at least one per worker; 0 for standard queues.
  std::size_t groups = 0;
  /// The time from the start of one cycle to the next; 0 = no pause.
  std::chrono::milliseconds period{0};
};

/// The longest waits of any worker.
struct LongestWaits {
  double send_ms = 0;
  double cycle_ms = 0;
};

/// Runs a worker thread for each handle. In each *cycle*, a worker sends a batch, and then receives and
/// deletes as many messages, which may be those of other workers. No backlog can therefore build up.
class Workload {
 public:
  Workload(std::vector<Queue> handles, const WorkloadOptions& options);
  ~Workload() { is_stopping_ = true; }

  /// Waits for `window`, and returns the messages deleted per second during it.
  double rate(std::chrono::milliseconds window) const;
  /// Those of the cycles that have ended so far.
  LongestWaits longest() {
    const std::lock_guard lock(mutex_);
    return longest_;
  }
  /// Lets each worker complete its cycle, and checks that all messages have arrived.
  LongestWaits finish();

 private:
  void work(std::size_t worker);
  void consume(const Queue& queue, std::size_t count);

  const std::vector<Queue> handles_;
  const WorkloadOptions options_;
  Ledger ledger_;
  std::atomic<bool> is_stopping_{false};
  std::atomic<std::uint64_t> deleted_{0};
  std::mutex mutex_;
  LongestWaits longest_;
  /// Last, because its destructor waits for the threads.
  std::vector<std::future<void>> workers_;
};

/// Sends up to `messages` to the queues in turn, in stream 0, and returns how many were stored. It ends early
/// when the queues have refused everything for some seconds for lack of space.
std::uint64_t fill_queues(std::span<const Queue> queues, Ledger& ledger, std::uint64_t messages);
/// Receives and deletes until the queues are empty, and checks that all messages have arrived.
void drain_queues(std::span<const Queue> queues, Ledger& ledger);

/// Sends a batch, all of which must be stored.
void send_batch(const Queue& queue, std::span<const Message> messages, Ledger& ledger);
/// Checks the deliveries and deletes them.
void settle_batch(const Queue& queue, std::span<const Delivery> deliveries, Ledger& ledger);

}  // namespace peerq::bench::scale
