#pragma once
// The admitted requests of a shard, on their way into its next entry.

#include "shard/attempts_in_flight.hpp"
#include "shard/pending.hpp"
#include "shard/replica.hpp"

namespace peerq::node {

/// **Thread** the strand.
struct Intake {
  Intake(const Replica& replica, Results& results) : replica_(replica), results_(results) {}

  /// `bytes` is the request's approximate size in an entry. It is handed back if the shard is not served
  /// here.
  void push(RequestPointer request, std::size_t bytes = command_bytes) {
    if (request->scope == Scope::internal) request->shard = replica_.id;
    if (!replica_.serves) return results_.hand_back(Results::Next::forward, request);
    attempts.add(request);
    pending.push(std::move(request), bytes);
  }

  Pending pending;
  AttemptsInFlight attempts;
  /// No entry is built before the next step, so that other shards and new requests get a turn.
  bool yields = false;

 private:
  const Replica& replica_;
  Results& results_;
};

}  // namespace peerq::node
