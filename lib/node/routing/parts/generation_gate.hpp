#pragma once
// Keeps the sends to a queue in order while it is being spread (S61, S86). A send that is routed for an older
// generation may take a detour through a parent, so one for a newer generation waits until it has ended.

#include <atomic>
#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <mutex>

#include "routing/router.hpp"

namespace peerq::routing {

/// It is a part of its router. **Thread** any.
class GenerationGate {
 public:
  struct Send {
    RequestPointer request;
    std::size_t generation = 0;
    /// It counts as pending from when it is started until `ended` is called.
    bool may_relay = false;
    UniqueFunction<void(RequestPointer, Caller)> start = {};
  };

  explicit GenerationGate(Router& router) noexcept : router_(router) {}

  /// They share the ownership of the router.
  std::shared_ptr<GenerationGate> shared_from_this() { return {router_.shared_from_this(), this}; }
  std::weak_ptr<GenerationGate> weak_from_this() { return shared_from_this(); }

  /// While it holds, a send that cannot be relayed need not come here.
  bool is_idle() const noexcept { return is_idle_; }
  /// Starts the send, now or later.
  void submit(QueueId queue, Send send, Caller caller);
  void ended(QueueId queue, std::size_t generation);
  /// Returns whether the request was held. The caller then ends it.
  bool remove(const node::Request& request);
  /// See `node::is_owed_at_close`. Also true while held sends are being started.
  bool holds_owed_call();

 private:
  struct Queue {
    /// By generation: how many sends that may be relayed have started and not ended. No count is 0.
    std::map<std::size_t, std::size_t> pending;
    /// Oldest first. Only `ended` starts them, so there are some only while a send is pending or
    /// `is_releasing`.
    std::deque<Send> held;
    /// A thread is in the loop of `ended`. No other starts a send of this queue or erases it meanwhile.
    bool is_releasing = false;

    bool admits(const Send& send) const noexcept {
      return pending.empty() || pending.begin()->first >= send.generation;
    }
  };

  void expire();

  Router& router_;
  /// Whether `queues_` is empty. It is written under the mutex.
  std::atomic<bool> is_idle_{true};
  /// Guards the fields below.
  std::mutex mutex_;
  std::map<QueueId, Queue> queues_;
  bool is_expiring_ = false;
};

}  // namespace peerq::routing
