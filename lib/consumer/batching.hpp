#pragma once
// Decides when a worker whose handlers take batches starts one, and how many messages it needs for them
// (S128).

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "consumer/dispatch_order.hpp"

namespace peerq::detail {

/// As `batch_size` and `batch_wait` of `ConsumerOptions`.
struct BatchLimits {
  std::uint32_t size = 100;
  Milliseconds wait{0};

  friend bool operator==(const BatchLimits&, const BatchLimits&) = default;
};

/// **Errors** invalid_argument.
Result<BatchLimits> batch_limits(std::optional<std::uint32_t> size, std::optional<Milliseconds> wait);

/// A redelivery may be what fails its batches, and so may any job of a batch that has failed.
inline bool runs_singly(const Held& job) noexcept {
  return job.is_rerun || Access::state(job.delivery)->receive_count > 1;
}

/// **Thread** one at a time: guarded by its driver's mutex.
class Batching {
 public:
  Batching(BatchLimits limits, const DispatchOrder& order) noexcept : limits_(limits), order_(order) {}

  std::size_t size() const noexcept { return limits_.size; }
  /// How many messages the free handlers can use. Redeliveries come in runs, and each needs a handler.
  /// The jobs of a failed batch all stay, of which `rerunning` are not ready yet.
  std::size_t room(std::size_t free_handlers, std::size_t rerunning) const noexcept;

  /// Whether the ready messages are all that the next batch may wait for.
  bool is_due(SteadyTime now) const noexcept;
  /// A handler is free, and the batch is not due. Returns the end of its wait.
  SteadyTime collect(SteadyTime now) noexcept;
  /// Never, unless a free handler is waiting for more jobs.
  SteadyTime wait_end() const noexcept { return wait_end_; }
  /// The next batch gets a wait of its own.
  void end_wait() noexcept { wait_end_ = SteadyTime::never(); }
  void note_start(const Held& first) noexcept;

 private:
  const BatchLimits limits_;
  const DispatchOrder& order_;
  SteadyTime wait_end_ = SteadyTime::never();
  bool was_redelivery_ = false;
};

}  // namespace peerq::detail
