#pragma once
// Opens, keeps and closes the sessions (S18) of a shard. A request refreshes its session only on its own
// shard, so the shards of a single node's root tell each other. Other shards have copies; see
// `SessionCopier`.
//
// The limit on sessions does not grow with the cluster. Every peer stores every session and checks the limit
// when it applies the entry, so peers with different limits would diverge. Raising it needs a new entry
// version.

#include <memory>

#include "shard/shard_runner.hpp"

namespace peerq::node {

/// Proposes a request that the node itself makes for a session. One that it opens ends only when it is
/// closed.
void propose_session(ShardRunner& shard, SessionRequest::Verb verb, SessionId session, PrincipalId principal);

/// Whether the shard's sessions are copies of those of the root's data shard: it is spread, or a home.
inline bool copies_sessions(const ShardRunner& shard) noexcept {
  const Context& context = shard.services.context;
  return context.is_spread() || (context.is_clustered() && shard.replica.group == nullptr);
}

/// One for each shard. **Thread** its strand.
class SessionKeeper {
 public:
  explicit SessionKeeper(ShardRunner& shard) noexcept : shard_(shard), context_(shard.services.context) {}

  void admit(const std::shared_ptr<SessionRequest>& request);
  void applied(const std::shared_ptr<SessionRequest>& request);
  /// A request of a session has arrived: refreshes the session on its other shards, if that is due.
  void touch(const Request& request);

 private:
  void note_open(SessionId session, PrincipalId principal);

  ShardRunner& shard_;
  Context& context_;
};

}  // namespace peerq::node
