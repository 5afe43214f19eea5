#pragma once
// Decides whether a transaction fits into its queues (S112), and builds the errors that say why a queue is
// full.

#include <optional>

#include "call/request.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::node {

/// The capacity that one part of a transaction needs, and the capacity of that part's queue. A part consists
/// of the transaction's deletes and sends for one queue.
struct PartDemand {
  /// Returns whether the part fits while the capacity `reserved` is kept for other requests.
  bool fits(engine::Depth reserved = {}) const noexcept;
  /// Returns whether the part would fit into the empty queue. A `max_messages` of 0 does not count as a limit
  /// here, because it closes the queue only temporarily.
  bool can_ever_fit() const noexcept;
  /// Returns the messages and bytes that the part adds beyond what its deletes free.
  engine::Depth growth() const noexcept;

  Overflow overflow = Overflow::reject;
  engine::Depth limit;
  engine::Depth depth;
  engine::DepthChange change;
};

/// Returns the part's demand. Returns nothing if the part sends no message, or if its queue has no limit or
/// no longer exists.
std::optional<PartDemand> demand_of(port::QueueMachine& machine, const TransactRequest::Part& part);

/// Returns a `queue_full` error whose text names the queue, its parked messages and its limits.
Error full_queue_error(port::QueueMachine& machine, QueueId queue, bool has_earlier_senders = false);

struct TransactionRefusal {
  Error error;
  FullCause cause = FullCause::lasting;
  /// False if the queue has gained enough capacity since the engine refused the transaction.
  bool is_still_full = true;
};

/// Explains why the engine refused a transaction with `queue_full`. The engine's error names no queue, and
/// its text cannot be changed because sessions store it. This function therefore finds the full queue from
/// the shard's current state.
TransactionRefusal explain_refusal(port::QueueMachine& machine, const TransactRequest& transact);

/// Adds advice to each `queue_full` error of a send or publish whose queue has parked messages, because no
/// consumer will free the capacity that these messages use. Call it in the step that finished the request,
/// because the caller may read the errors as soon as that step ends.
void mention_parked(port::QueueMachine& machine, Request& send);

}  // namespace peerq::node
