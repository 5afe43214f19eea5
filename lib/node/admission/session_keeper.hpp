#pragma once
// Keeps a session (S18) open and alive on every shard that it uses. A request refreshes it only on its own
// shard.
//
// In a cluster the data shard decides how long a session lives. A home opens it with its first request there
// and closes it when the data shard does. So a session that is new to a home has done nothing there yet.

#include <memory>

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// Proposes a request that the node itself makes for a session. One that it opens ends only when it is
/// closed.
void propose_session(ShardRunner& shard, SessionRequest::Verb verb, SessionId session, PrincipalId principal);

/// One for each shard. **Thread** its strand.
class SessionKeeper {
 public:
  explicit SessionKeeper(ShardRunner& shard) noexcept : shard_(shard), context_(shard.services.context) {}

  void admit(const std::shared_ptr<SessionRequest>& request);
  void applied(const std::shared_ptr<SessionRequest>& request);
  /// A request of a session has arrived: refreshes the session on its other shards, if that is due.
  void touch(const Request& request);

  /// At a home: opens the request's session on its shard if necessary. False if the request must wait because
  /// the data shard may not have applied the session's opening yet.
  bool open_at_home(Request& request);
  /// On the data shard of a cluster: closes a session that has ended on the shards that only this peer has.
  void close_at_home(SessionId session);

 private:
  void note_open(SessionId session, PrincipalId principal);

  ShardRunner& shard_;
  Context& context_;
};

}  // namespace peerq::node
