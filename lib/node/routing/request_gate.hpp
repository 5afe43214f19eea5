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

/// A held request ends with `no_quorum` at its deadline. **Thread** any.
class RequestGate : public std::enable_shared_from_this<RequestGate> {
 public:
  enum class Entry : std::uint8_t {
    passed,  ///< The caller passes the request on, and then calls `leave`.
    held,
    full,  ///< Too many are held. The caller ends the request.
  };

  RequestGate(const node::Environment& environment, bool is_open)
      : executor_(environment.executor), clock_(environment.clock), is_open_(is_open) {}

  /// Completes nothing, so it may be called under a lock.
  Entry enter(const RequestPointer& request);
  void leave();

  /// Holds new requests, and calls `then` once all that have passed have left.
  void close(Task then);
  /// Calls `deliver` for each held request, and then lets new ones pass. One call at a time.
  void open(const std::function<void(RequestPointer)>& deliver);
  /// Returns whether the request was held. The caller then ends it.
  bool remove(const node::Request& request);
  bool holds_any() const;
  /// See `node::is_owed_at_close`. Also true while `open` is delivering requests.
  bool holds_owed_call() const;

 private:
  void schedule_expiry();
  void expire();

  const std::shared_ptr<port::Executor> executor_;
  const std::shared_ptr<const port::Clock> clock_;

  /// Guards the fields below.
  mutable std::mutex mutex_;
  /// New requests pass. Implies that `held_` is empty, so none overtakes a held one (S61).
  bool is_open_;
  bool is_delivering_ = false;
  bool is_expiring_ = false;
  std::deque<RequestPointer> held_;
  /// The requests that have passed and not left.
  std::size_t inside_ = 0;
  /// The task of `close`, of which there is one at a time. It is set only while `inside_ > 0`.
  Task on_empty_;
};

/// The error for `Entry::full`.
Error too_many_held();

}  // namespace peerq::routing
