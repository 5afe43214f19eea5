#pragma once
// Carries requests and notifications from the strands to the `Forwarder`, in order.

#include <atomic>
#include <cstdint>
#include <memory>
#include <variant>
#include <vector>

#include "node/mailbox.hpp"
#include "node/routing/forwarder.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::node {

/// What one step has for the forwarder.
using Forwards = std::vector<std::variant<RequestPointer, Cancellation, LeaderChange>>;

/// **Thread** any.
class ForwardQueue {
 public:
  /// Call before the node starts.
  void connect(std::weak_ptr<Forwarder> forwarder) noexcept { forwarder_ = std::move(forwarder); }
  bool has_forwarder() const noexcept { return !forwarder_.expired(); }

  /// At the end of a step, when the strand no longer touches the requests: lets `flush` see the items.
  void publish(Forwards& items);

  bool has_published() const noexcept { return !published_.empty(); }
  /// Calls the forwarder, unless another thread is doing so and will take these items too. `alive` owns this.
  /// The calling thread must hold no strand.
  void flush(port::Executor& executor, const std::shared_ptr<void>& alive);

 private:
  void push(RequestPointer&& request);
  void push(Cancellation&& cancellation);
  void push(LeaderChange&& change);
  void run(port::Executor& executor, const std::shared_ptr<void>& alive, bool is_stopped);

  std::weak_ptr<Forwarder> forwarder_;
  Mailbox published_;
  /// Whoever raises it from 0 calls the forwarder.
  std::atomic<std::uint32_t> flushes_{0};
};

}  // namespace peerq::node
