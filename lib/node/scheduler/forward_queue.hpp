#pragma once
// Carries requests and notifications, in order, from the strands to the `Forwarder`. The forwarder takes over
// the requests that this peer does not serve itself, and must not be called on a strand.

#include <atomic>
#include <cstdint>
#include <memory>
#include <variant>
#include <vector>

#include "call/forwarder.hpp"
#include "call/service.hpp"
#include "node/scheduler/mailbox.hpp"

namespace peerq::node {

/// A request that one shard sends to another shard. It is submitted to this peer like a request of the
/// application.
struct OutboundCall {
  RequestPointer request;
};

struct OutboundCancellation {
  Cancellation cancellation;
};

/// The items that one step has produced for the forwarder. A `Task` among them runs after all earlier items
/// have been passed on.
using Forwards = std::vector<
    std::variant<RequestPointer, Cancellation, LeaderChange, OutboundCall, OutboundCancellation, Task>>;

/// **Thread** any.
class ForwardQueue {
 public:
  /// Sets the forwarder. Call this before the node starts.
  void connect(std::weak_ptr<Forwarder> forwarder) noexcept { forwarder_ = std::move(forwarder); }
  /// Sets the service that receives the `OutboundCall`s. Call this before the node starts.
  void connect_front(std::weak_ptr<Service> front) noexcept { front_ = std::move(front); }
  bool has_forwarder() const noexcept { return !forwarder_.expired(); }

  /// Moves `items` into the queue, where `flush` finds them. Call this at the end of a step, when the strand
  /// no longer touches the requests.
  void publish(Forwards& items);

  bool has_published() const noexcept { return !published_.empty(); }
  /// Passes the published items to the forwarder, unless another thread is already doing so and will take
  /// them too. The calling thread must hold no strand.
  ///
  /// If new items keep arriving, the calling thread leaves them to a task on `lanes`, the store's executor.
  /// That task holds `alive` to keep this queue alive. If the forwarder is gone, the requests are completed
  /// with an error on `executor`.
  void flush(port::Executor& lanes, port::Executor& executor, const std::shared_ptr<void>& alive);

 private:
  void push(RequestPointer&& request);
  void push(Cancellation&& cancellation);
  void push(LeaderChange&& change);
  void push(OutboundCall&& call);
  void push(OutboundCancellation&& outbound);
  void push(Task&& task) { published_.push(std::move(task)); }
  void run(port::Executor& lanes, port::Executor& executor, const std::shared_ptr<void>& alive,
           bool is_stopped);

  std::weak_ptr<Forwarder> forwarder_;
  std::weak_ptr<Service> front_;
  Mailbox published_;
  /// The number of calls of `flush` since the last drain ended. The thread that raises the count from 0
  /// drains `published_`. Only that thread, or the task that continues its work, resets the count, so two
  /// drains never overlap.
  std::atomic<std::uint32_t> flushes_{0};
};

}  // namespace peerq::node
