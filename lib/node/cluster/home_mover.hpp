#pragma once
// Gives a new home to each `memory` queue whose home is no longer a member (S82). The queue keeps its id, so
// its handles and consumers go on working.
//
// The move waits until the old home has left the Raft configuration. That peer therefore never applies the
// move, and no two members store the queue at once. Until then, consumers can still drain it.

#include <map>
#include <memory>
#include <vector>

#include "node/cluster/cluster_members.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class HomeMover {
 public:
  HomeMover(ShardRunner& catalog, const ClusterMembers& members) noexcept
      : context_(catalog.services.context), catalog_(catalog), members_(members) {}

  /// Proposes the next moves. Only the active leader may call this.
  void poll();

 private:
  std::vector<QueueId> find_homeless() const;
  PeerId move(const engine::QueueConfig& queue, std::map<QueueId, PeerId>& moved);

  Context& context_;
  ShardRunner& catalog_;
  const ClusterMembers& members_;
  /// The term and the members in which every `memory` queue was last found to have a home.
  Term settled_term_;
  std::vector<PeerId> settled_members_;
  std::shared_ptr<CommandRequest> last_move_;
  SteadyTime search_at_;
};

}  // namespace peerq::node
