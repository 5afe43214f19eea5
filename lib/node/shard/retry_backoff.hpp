#pragma once
// The backoff of a nack that names no delay (S36). The engine takes the stored retry policy literally, as
// stored entries require. So the leader names the delay as it builds the entry, and every release applies
// that alike.

#include "call/request.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::node {

/// Returns the policy that a queue with the policy `stored` follows.
RetryPolicy retry_policy_in_force(RetryPolicy stored) noexcept;

/// Gives each item of a nack its delay, unless it has one or the engine would compute the same.
/// **Thread** the shard's strand.
void name_retry_delays(SettleRequest& nack, port::QueueMachine& queues, Stamps now);

}  // namespace peerq::node
