#pragma once
// Holds requests, in order, while their destination is not known or is changing.

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>

#include "call/service.hpp"

namespace peerq::routing {

using node::RequestPointer;

/// Sets the request's result and completes it. Must not be called under a lock.
void end_request(port::Executor& executor, const RequestPointer& request, Error error = {});

/// A gate is either open, and lets requests pass, or closed, and holds them. A request that is still held at
/// its deadline ends with `no_quorum`. **Thread** any.
class RequestGate : public std::enable_shared_from_this<RequestGate> {
 public:
  enum class Entry : std::uint8_t {
    passed,  ///< The caller passes the request on, and then calls `leave`.
    held,
    full,  ///< The gate holds too many requests. The caller ends the request.
  };

  RequestGate(const node::Environment& environment, bool is_open)
      : executor_(environment.executor), clock_(environment.clock), is_open_(is_open) {}

  /// Lets the request pass or holds it. This function runs no completion handler, so the caller may hold a
  /// lock.
  Entry enter(const RequestPointer& request);
  void leave();

  /// Closes the gate. Calls `then` once `leave` has been called for every request that passed earlier.
  void close(Task then);
  /// Calls `deliver` for each held request, and then lets new requests pass. Calls of `open` must not
  /// overlap.
  void open(const std::function<void(RequestPointer)>& deliver);
  /// Removes the request if it is held, and returns whether it was. If so, the caller must end the request.
  bool remove(const node::Request& request);
  bool holds_any() const;
  /// Returns whether the gate holds a call that the node must complete before it closes
  /// (`node::is_owed_at_close`). Also returns true while `open` is delivering requests.
  bool holds_owed_call() const;

 private:
  void schedule_expiry();
  void expire();

  const std::shared_ptr<port::Executor> executor_;
  const std::shared_ptr<const port::Clock> clock_;

  /// Guards the fields below.
  mutable std::mutex mutex_;
  /// Whether new requests pass. If true, `held_` is empty, so no request overtakes a held one (S61).
  bool is_open_;
  bool is_delivering_ = false;
  bool is_expiring_ = false;
  std::deque<RequestPointer> held_;
  /// The number of requests that have passed the gate, and for which `leave` has not been called yet.
  std::size_t inside_ = 0;
  /// The task that was passed to `close`. It is kept here until `inside_` falls to 0. At most one such task
  /// waits at a time.
  Task on_empty_;
};

/// The error for `Entry::full`.
Error too_many_held();

}  // namespace peerq::routing
