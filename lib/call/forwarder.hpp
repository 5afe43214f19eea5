#pragma once
// If this peer cannot serve a request, a `Forwarder` sends the request to a peer that can. The interface is
// implemented in lib/node/routing.

#include "call/request.hpp"

namespace peerq::node {

/// Tells the forwarder where requests go from now on.
struct LeaderChange {
  /// The active leader, or 0 if no leader is known.
  PeerId peer;
  /// Whether this peer is the active leader of the data shard.
  bool is_here = false;
  /// The forwarder must call this function once, after it has resubmitted any unanswered requests. New sends
  /// are held back until then, so that they do not overtake older ones (S61).
  Task done = {};
};

/// **Thread** any. The node makes one call at a time, in the order of its decisions. It never calls from a
/// strand, so the forwarder may resubmit requests from within a call.
class Forwarder {
 public:
  virtual ~Forwarder() = default;

  /// Takes over a request that this peer has not applied, not even in part. The forwarder sends it to
  /// `Request::home` if that is set, and otherwise to the leader. The forwarder is responsible for completing
  /// the request.
  virtual void take(RequestPointer request) = 0;
  /// Cancels a request that was passed to `take`, or is about to be passed to it.
  virtual void forward_cancellation(const Cancellation& cancellation) = 0;
  /// Announces a change of leader. If this peer is the new leader, the forwarder takes the requests that the
  /// old leader has not answered, and resubmits them here in their original order.
  virtual void leader_changed(LeaderChange change) = 0;
};

}  // namespace peerq::node
