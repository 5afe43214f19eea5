#pragma once
// Where requests go that the core of this peer cannot serve, since another one leads their shard.

#include <memory>

#include "node/request.hpp"

namespace peerq::node {

/// **Thread** any, one at a time, in the order in which the core decided; never under the core's token, so it
/// may hand requests back at once.
class Elsewhere {
 public:
  virtual ~Elsewhere() = default;
  /// The request is as it was when it came: nothing of it has happened. Whoever takes it ends it. It is for
  /// the peer that `Request::home` names, if it names one, else for who serves.
  virtual void take(std::shared_ptr<Request> request) = 0;
  /// Somebody gives up a request that was taken, or is about to be.
  virtual void cancel(std::shared_ptr<CancelRequest> cancel) = 0;
  /// Who serves requests has changed. If this peer does, all that was taken for who does and has not ended is
  /// submitted to the core again, in its order. Then `leader` is, always: until then sends wait there (S61).
  virtual void served_anew(std::shared_ptr<LeaderRequest> leader) = 0;
};

}  // namespace peerq::node
