#pragma once
// Opens, refreshes and closes the sessions (S18) of a shard. To *refresh* a session is to restart its idle
// timer. A request refreshes its session only on the shard that serves the request. A session that is in use
// could therefore expire on the other shards. To prevent that, the shards of a single node's main store tell
// each other when a session is used. Some shards have only copies of sessions; see `copies_sessions` and
// `SessionCopier`.
//
// The maximum number of sessions (`limits::sessions_max`) does not grow with the cluster. Every peer stores
// every session, and checks the maximum when it applies an entry that opens a session. Peers with different
// maximums would therefore diverge, so a higher maximum needs a new entry version.

#include <memory>

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// Proposes a session request on behalf of the node itself. A session that is opened in this way gets the
/// longest idle time, so that it normally ends only when it is closed.
void propose_session(ShardRunner& shard, SessionRequest::Verb verb, SessionId session, PrincipalId principal);

/// Returns whether the shard's sessions are copies of those in the main store's data shard. That is true of a
/// spread shard, and of a cluster peer's own shards for `interval` and `memory` queues.
inline bool copies_sessions(const ShardRunner& shard) noexcept {
  const Context& context = shard.services.context;
  return context.is_spread() || (context.is_clustered() && shard.replica.group == nullptr);
}

/// Each shard has one keeper. **Thread** the shard's strand.
class SessionKeeper {
 public:
  explicit SessionKeeper(ShardRunner& shard) noexcept : shard_(shard), context_(shard.services.context) {}

  void admit(const std::shared_ptr<SessionRequest>& request);
  void applied(const std::shared_ptr<SessionRequest>& request);
  /// Records that a request has used its session. On a single node, also refreshes the session on the other
  /// shards if that is due.
  void touch(const Request& request);

 private:
  void note_open(SessionId session, PrincipalId principal);

  ShardRunner& shard_;
  Context& context_;
};

}  // namespace peerq::node
