#pragma once
// Waits until a queue has no work left (S113).

#include <functional>

#include "api/node_state.hpp"

namespace peerq::detail {

/// Marks the calling thread as running a handler for a message of this queue, which cannot become empty
/// while the handler waits.
class HandledQueue {
 public:
  explicit HandledQueue(const Queue& queue) noexcept;
  ~HandledQueue();
  HandledQueue(const HandledQueue&) = delete;
  HandledQueue& operator=(const HandledQueue&) = delete;

 private:
  const QueueId outer_;
};

/// Returns whether a consumer is still running, or the error that has ended it.
using ConsumerProbe = std::function<Result<bool>()>;

/// See `Queue::wait_until_empty`. With a `consumer`, it gives up once that has ended.
Result<Drained> wait_until_empty(const Queue& queue, const DrainOptions& options,
                                 ConsumerProbe consumer = nullptr);

}  // namespace peerq::detail
