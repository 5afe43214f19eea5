#pragma once
// Holds back the answer to a change of users until the other peers have applied it, because the leader of a
// spread shard checks rights in its own peer's catalog.
//
// The catalog's status reports carry each peer's progress, so this takes one or two heartbeats, or up to four
// with the learners of a large cluster. A change that still waits at its deadline, or when the leader
// changes, gets `outcome_unknown`.

#include <optional>
#include <string>
#include <vector>

#include "cluster/cluster_members.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// It needs no timer, because a leader has a step with each heartbeat. **Thread** the catalog's strand.
class AccessBarrier {
 public:
  AccessBarrier(ShardRunner& catalog, const PeerContacts& contacts) noexcept
      : catalog_(catalog), context_(catalog.services.context), members_(context_, catalog.view, contacts) {}

  /// The catalog has applied this change. Without spread shards on other peers it is finished at once.
  void applied(const RequestPointer& request);
  void poll();
  /// Finishes the changes without waiting any longer.
  void end_all();

 private:
  struct Change {
    RequestPointer request;
    /// The catalog's last entry when the change was applied, and the time of that.
    LogIndex index;
    SteadyTime applied_at;
  };

  std::optional<PeerId> awaited_peer(const Change& change) const;
  void give_up(const Change& change, const std::string& reason);

  ShardRunner& catalog_;
  Context& context_;
  const ClusterMembers members_;
  std::vector<Change> changes_;
};

}  // namespace peerq::node
