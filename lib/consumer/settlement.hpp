#pragma once
// Settles one message of a consumer after its handler has ended.

#include "api/node_state.hpp"

namespace peerq::detail {

/// Why a handler may have ended before its work was done.
enum class Interruption : std::uint8_t { none, lease_lost, consumer_stopped };

/// The circumstances in which a handler ended.
struct HandlerEnd {
  Interruption interruption = Interruption::none;
  bool is_coroutine = false;
  /// The handler takes a stop token, and the consumer stopped that token while the lease was intact.
  bool was_told_to_stop = false;
};

struct Decision {
  /// Applies unless the handler has settled the message itself.
  Outcome outcome;
  OwnSettlement own = OwnSettlement::none;
  /// Counts in `ConsumerStatistics::failed`.
  bool failed = false;
  /// The outcome is a retry that uses no attempt; see `JobEnd::held_back`.
  bool is_held_back = false;
  /// Its batch has failed, so it stays with the worker instead of being settled.
  bool runs_singly = false;
};

/// The outcome is `done` only if the handler succeeded and did not try to keep the message, or if the
/// message was cancelled (S98). It keeps its sends only if they can commit with the message's delete.
Decision decide(const Delivery& delivery, const Verdict& verdict, const HandlerEnd& end);
/// The same for one of several jobs, whose batch has this verdict.
Decision decide_in_batch(const Delivery& delivery, const Verdict& verdict, const HandlerEnd& end);

inline bool has_sends(const Verdict& verdict) noexcept {
  const std::optional<Outcome>& outcome = verdict.outcome;
  return outcome && outcome->kind == Outcome::Kind::done && outcome->sends && outcome->sends->size() > 0;
}

/// Whether the decision is carried out by one request that takes the message out of its queue.
inline bool removes_message(const Decision& decision) noexcept {
  return decision.own == OwnSettlement::none &&
         (decision.outcome.kind == Outcome::Kind::done || decision.outcome.kind == Outcome::Kind::reject);
}

struct Settlement {
  MessageFate fate = MessageFate::unknown;
  Error error = {};
  /// The decision was `runs_singly`, and the message is still leased.
  bool runs_singly = false;
};

MessageFate fate_of_delete(const Delivery& delivery, const Result<Deleted>& result);

/// Requires that the decision has no sends. Does not block. Calls `answer` once, on any thread.
void apply_decision(const Queue& queue, const Delivery& delivery, const Decision& decision,
                    UniqueFunction<void(const Settlement&)> answer);

/// Returns a copy of the handle. If `is_of_consumer` is set, closing does not wait for its asynchronous
/// receives and settlements, or for those of its deliveries; the caller must have waited for them.
Queue with_consumer_role(const Queue& queue, bool is_of_consumer = true);

/// The error says that the lease no longer exists.
bool has_lease_ended(errc code);
/// A consumer cannot continue after this error.
bool ends_consumer(errc code);

std::string text_of_exception(const std::exception_ptr& exception);

}  // namespace peerq::detail
