#pragma once
// Keeps the sends to a queue in order while the queue is being spread (S61, S86). Each spreading gives the
// queue a new layout of parts, called a *generation*. A send that is routed for an older generation may take
// a detour: it goes to an old part (the *parent*), which relays it to the new parts. A send for a newer
// generation goes to the new parts directly, and could overtake the older send. The gate therefore holds the
// newer send until the older one has ended.

#include <atomic>
#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <mutex>

#include "node/routing/router.hpp"

namespace peerq::routing {

/// **Ownership** the router owns the gate. **Thread** any.
class GenerationGate {
 public:
  struct Send {
    RequestPointer request;
    std::size_t generation = 0;
    /// Whether a parent may relay the send. Such a send counts as pending from its start until `ended` is
    /// called for it.
    bool may_relay = false;
    UniqueFunction<void(RequestPointer, Caller)> start = {};
  };

  explicit GenerationGate(Router& router) noexcept : router_(router) {}

  /// Both functions return a pointer to this gate that shares the ownership of the router.
  std::shared_ptr<GenerationGate> shared_from_this() { return {router_.shared_from_this(), this}; }
  std::weak_ptr<GenerationGate> weak_from_this() { return shared_from_this(); }

  /// Returns whether no send is pending or held. While that is true, a send that cannot be relayed may bypass
  /// the gate.
  bool is_idle() const noexcept { return is_idle_; }
  /// Starts the send at once, or holds it until the pending sends of older generations have ended.
  void submit(QueueId queue, Send send, Caller caller);
  /// Records that a send with `may_relay` has ended, and starts the held sends that no longer need to wait.
  void ended(QueueId queue, std::size_t generation);
  /// Removes the request if it is held, and returns whether it was. If so, the caller must end the request.
  bool remove(const node::Request& request);
  /// Returns whether the gate holds a call that the node must complete before it closes
  /// (`node::is_owed_at_close`). Also returns true while held sends are being started.
  bool holds_owed_call();

 private:
  struct Queue {
    /// For each generation, the number of sends with `may_relay` that have started and not ended. No count is
    /// 0.
    std::map<std::size_t, std::size_t> pending;
    /// The held sends, oldest first. Only `ended` starts them, so the list must be empty unless a send is
    /// pending or `is_releasing` is true.
    std::deque<Send> held;
    /// Whether a thread is in the loop of `ended`. Meanwhile no other thread starts a send to this queue, or
    /// erases this entry.
    bool is_releasing = false;

    bool admits(const Send& send) const noexcept {
      return pending.empty() || pending.begin()->first >= send.generation;
    }
  };

  void expire();

  Router& router_;
  /// Whether `queues_` is empty. The flag is written only under the mutex.
  std::atomic<bool> is_idle_{true};
  /// Guards the fields below.
  std::mutex mutex_;
  std::map<QueueId, Queue> queues_;
  bool is_expiring_ = false;
};

}  // namespace peerq::routing
