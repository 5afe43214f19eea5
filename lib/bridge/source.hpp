#pragma once
// The queue that a bridge takes its messages from, and the leases that it holds there.

#include <chrono>
#include <memory>
#include <stop_token>
#include <vector>

#include "bridge/batch_sizer.hpp"
#include "consumer/leases.hpp"

namespace peerq::detail::bridging {

using LeasedBatch = std::vector<HeldPtr>;

struct Arrival {
  LeasedBatch batch;
  /// The time from the start of the leases until the messages were here.
  std::chrono::nanoseconds transit{0};
};

/// **Thread** the pump's.
class Source {
 public:
  /// Opens the queue that now has the name of `original`, which may have been deleted since. Blocks.
  static Result<Source> open(const Queue& original);

  const Queue& queue() const noexcept { return queue_; }
  const QueueOptions& options() const noexcept { return options_; }
  bool is_remote() const noexcept { return Access::handle(queue_)->node->is_remote(); }

  /// The length of the next lease. `link` has measured the downloads.
  Milliseconds lease_time(const BatchSizer& link) const;
  /// Does not block, and extends the leases until `forget`. Answers on any thread.
  void receive(const BatchSize& size, Milliseconds lease, bool waits, std::stop_token stop,
               UniqueFunction<void(Result<Arrival>)> answer) const;
  /// Extends the lease of a message from an earlier receive in the same way.
  LeasedBatch adopt(Delivery delivery) const;
  void forget(const LeasedBatch& batch) const;
  /// Returns messages that a receive could return now, but writes nothing. Returns none if it cannot be sure
  /// of that or of their time-to-live, if the user may not peek, or if a remote source would have to send a
  /// large message. Blocks.
  std::vector<MessageSummary> peek(const BatchSize& size) const;

 private:
  Source(Queue queue, QueueOptions options);

  Queue queue_;
  QueueOptions options_;
  std::shared_ptr<LeaseKeeper> leases_;
};

/// Makes clear that an error is not the target's.
Error at_source(const Error& error);

}  // namespace peerq::detail::bridging
