#pragma once
// Keeps a session (S18) open and alive on every shard that it uses. A request refreshes it only on its own
// shard.
//
// In a cluster the data shard decides how long a session lives. A home opens it with its first request there
// and closes it when the data shard does. So a session that is new to a home has done nothing there yet.

#include <map>
#include <memory>
#include <vector>

#include "shard/shard_set.hpp"

namespace peerq::node {

/// **Thread** the strand.
class SessionKeeper {
 public:
  SessionKeeper(Context& context, ShardSet& shards, const AccessControl& access) noexcept
      : context_(context), shards_(shards), access_(access) {}

  void admit(const std::shared_ptr<SessionRequest>& request);
  void applied(const std::shared_ptr<SessionRequest>& request);
  /// A request of a session has arrived: refreshes the session on its other shards, if that is due.
  void touch(const Request& request);

  /// At a home: opens the request's session on its shard if necessary. False if the request must wait because
  /// the data shard may not have applied the session's opening yet.
  bool open_at_home(Request& request);
  /// The data shard has ended the session: closes it on the shards that only this peer has.
  void close_at_home(SessionId session);

 private:
  struct OnShard {
    bool is_open = false;
    SteadyTime touched_at;
  };
  /// A session that this process has opened or taken over.
  struct Use {
    PrincipalId principal;
    Milliseconds idle = limits::session_idle_default;
    /// By shard id.
    std::vector<OnShard> shards;
  };

  void note_open(ShardId shard, SessionId session, PrincipalId principal);
  void propose(ShardRunner& shard, SessionRequest::Verb verb, SessionId session, PrincipalId principal);

  Context& context_;
  ShardSet& shards_;
  const AccessControl& access_;
  std::map<SessionId, Use> sessions_;
};

}  // namespace peerq::node
