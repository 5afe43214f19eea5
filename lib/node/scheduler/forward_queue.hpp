#pragma once
// Carries requests and notifications from the strands to the `Forwarder`, in order.

#include <atomic>
#include <cstdint>
#include <memory>
#include <variant>
#include <vector>

#include "call/forwarder.hpp"
#include "call/service.hpp"
#include "scheduler/mailbox.hpp"

namespace peerq::node {

/// A request that a shard makes of another, like any caller of its peer.
struct OutboundCall {
  RequestPointer request;
};

struct OutboundCancellation {
  Cancellation cancellation;
};

/// What one step has for the forwarder. A task runs once the forwarder has everything before it.
using Forwards = std::vector<
    std::variant<RequestPointer, Cancellation, LeaderChange, OutboundCall, OutboundCancellation, Task>>;

/// **Thread** any.
class ForwardQueue {
 public:
  /// Call before the node starts.
  void connect(std::weak_ptr<Forwarder> forwarder) noexcept { forwarder_ = std::move(forwarder); }
  /// Sets where outbound calls go. Call before the node starts.
  void connect_front(std::weak_ptr<Service> front) noexcept { front_ = std::move(front); }
  bool has_forwarder() const noexcept { return !forwarder_.expired(); }

  /// At the end of a step, when the strand no longer touches the requests: lets `flush` see the items.
  void publish(Forwards& items);

  bool has_published() const noexcept { return !published_.empty(); }
  /// Calls the forwarder, unless another thread is doing so and will take these items too. `alive` owns this.
  /// `lanes` are the store's, and `executor` completes requests. The calling thread must hold no strand.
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
  /// Whoever raises it from 0 calls the forwarder, and only that thread or the task that continues for it
  /// resets it. So `published_` is drained by one thread at a time.
  std::atomic<std::uint32_t> flushes_{0};
};

}  // namespace peerq::node
