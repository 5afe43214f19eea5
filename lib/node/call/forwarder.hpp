#pragma once
// Takes the requests that this peer cannot serve to the peer that can (implemented in lib/node/routing).

#include "call/request.hpp"

namespace peerq::node {

/// Tells the forwarder where requests go from now on.
struct LeaderChange {
  /// The active leader; 0 = none is known.
  PeerId peer;
  /// This peer serves the data shard.
  bool is_here = false;
  /// Must be called once, after any requests were submitted again. New sends wait for it (S61).
  Task done = {};
};

/// **Thread** any, one call at a time, in the order in which the node decided. Never called on a strand, so
/// it may submit requests again at once.
class Forwarder {
 public:
  virtual ~Forwarder() = default;

  /// None of the request was applied, and the forwarder completes it. It goes to `Request::home` if that is
  /// set, otherwise to the leader.
  virtual void take(RequestPointer request) = 0;
  /// The target was passed to `take`, or is about to be.
  virtual void forward_cancellation(const Cancellation& cancellation) = 0;
  /// If this peer is the new leader, the unanswered requests for the old one are submitted here again, in
  /// order.
  virtual void leader_changed(LeaderChange change) = 0;
};

}  // namespace peerq::node
