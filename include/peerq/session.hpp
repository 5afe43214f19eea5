#pragma once
// Sessions: each request is applied once, however often it is repeated (S18).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/detail/handle_state.ipp"

namespace peerq {

class Queue;

namespace detail {
struct Access;
}  // namespace detail

struct SessionOptions {
  /// The session expires this long after its last request: 10 s to 24 h, and 10 min by default.
  Milliseconds idle = limits::session_idle_default;
};

/// Identifies one request of a session. The default value means no session, so every repeat is applied.
struct RequestId {
  SessionId session = {};
  /// 1 to 2^63 - 1, chosen by the caller and different for each request. Rising numbers are remembered
  /// longest.
  std::uint64_t number = 0;

  friend bool operator==(const RequestId&, const RequestId&) = default;
};

/// A session stores the results of its last 1,024 requests of each durability in the log. A caller that does
/// not know the outcome of a request repeats it under the same number and gets the original result, even
/// after a crash and restart.
///
///   auto session = node.open_session().value();            // save to_string(session.id()) and the numbers
///   queue.in(session.request(7)).send("order 7").value();  // safe to repeat
///
/// Only the number identifies a request. A different call under a used number gets the first call's result,
/// or invalid_argument if that result does not fit the call. Sends of one session to one queue are applied in
/// call order (S61).
///
/// The results of changes and refusals are stored. An empty receive, and a send that found no space under
/// `Overflow::block`, are not stored, so repeating them runs them again. A repeated receive returns the
/// messages whose leases are still live; a repeated `receive_and_delete` gets `outcome_unknown`.
///
/// Each durability stores the session in its own log, with its queues' messages. A crash that loses an
/// `interval` queue's messages therefore loses the requests that sent them, and a `memory` queue always loses
/// its requests. If the `interval` log lost the session itself, calls to its queues get `session_expired`.
///
/// A session expires `SessionOptions::idle` after its last request or `keep_alive`, even while the node is
/// closed (S2). Requests of one durability keep it alive in the others, to within a tenth of that
/// time. A request in an ended session gets `session_expired` and is not applied.
/// **Thread** any. A cheap handle: copies refer to the same session, and destroying them does not end it.
class PEERQ_API Session {
 public:
  SessionId id() const noexcept { return id_; }
  /// Returns the id of the request with this number, for `Queue::in`, `TransactOptions` and `ReceiveOptions`.
  RequestId request(std::uint64_t number) const noexcept { return {id_, number}; }
  /// Restarts the idle timer. **Errors** session_expired.
  Result<void> keep_alive() const;
  /// Returns the session's durable reply queue, creating it on first use. Put its name in
  /// `SendOptions::reply_to`, and `Delivery::reply` sends to it. It is deleted with its messages when the
  /// session ends (S77). **Errors** session_expired, limit_exceeded, storage_full.
  Result<Queue> reply_queue() const;
  /// Ends the session: discards its stored results, and nacks the leases bound to it without delay (S70).
  Result<void> close() const;

 private:
  friend struct detail::Access;
  Session(std::shared_ptr<detail::NodeState> node, SessionId id) noexcept : node_(std::move(node)), id_(id) {}

  detail::HandleState<detail::NodeState> node_;
  SessionId id_;
};

/// Formats the id as 16 hex digits.
PEERQ_API std::string to_string(SessionId id);
/// Parses the output of `to_string`. **Errors** invalid_argument.
PEERQ_API Result<SessionId> parse_session_id(std::string_view text);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
