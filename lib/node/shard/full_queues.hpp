#pragma once
// Whether a transaction fits its queues (S112), and the errors that say why a queue is full.

#include <optional>

#include "call/request.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::node {

/// The room that one part of a transaction needs, and the room that its queue has.
struct PartDemand {
  /// Whether the part fits if `reserved` is kept for others.
  bool fits(engine::Depth reserved = {}) const noexcept;
  /// With `max_messages` 0 the queue is only closed temporarily.
  bool can_ever_fit() const noexcept;
  /// What the part adds beyond what it frees.
  engine::Depth growth() const noexcept;

  Overflow overflow = Overflow::reject;
  engine::Depth limit;
  engine::Depth depth;
  engine::DepthChange change;
};

/// Empty if the part sends nothing, or if its queue has no limit or is gone.
std::optional<PartDemand> demand_of(port::QueueMachine& machine, const TransactRequest::Part& part);

/// Returns `queue_full`, naming the queue, its parked messages and its limits.
Error full_queue_error(port::QueueMachine& machine, QueueId queue, bool has_earlier_senders = false);

struct TransactionRefusal {
  Error error;
  FullCause cause = FullCause::lasting;
  /// False if room has appeared since the refusal.
  bool is_still_full = true;
};

/// The engine's `queue_full` names no queue, and sessions store its text. So this finds the queue from the
/// present state.
TransactionRefusal explain_refusal(port::QueueMachine& machine, const TransactRequest& transact);

/// For a send or publish that was finished in this step: rewords each `queue_full` whose queue has parked
/// messages, because no consumer will free their room.
void mention_parked(port::QueueMachine& machine, Request& send);

}  // namespace peerq::node
