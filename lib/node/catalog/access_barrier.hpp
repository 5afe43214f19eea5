#pragma once
// Delays the answer to a change of users or rights until the other peers have applied the change. This is
// necessary because the leader of a spread shard checks rights against its own peer's copy of the catalog,
// and each peer does so for the logins that it has accepted.
//
// Each peer's status reports tell how far it has applied the catalog's log. The wait therefore takes one or
// two heartbeats, or up to four for the learners of a large cluster. A change stops waiting at its deadline,
// or when the leader changes. It then succeeds if it only grants access, and otherwise ends with
// `outcome_unknown`.

#include <optional>
#include <string>
#include <vector>

#include "node/cluster/cluster_members.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// The barrier needs no timer, because a leader runs a step, and so calls `poll`, at each heartbeat.
/// **Thread** the catalog's strand.
class AccessBarrier {
 public:
  AccessBarrier(ShardRunner& catalog, const PeerContacts& contacts) noexcept
      : catalog_(catalog), context_(catalog.services.context), members_(context_, catalog.view, contacts) {}

  /// Takes a change that the local catalog has applied, and finishes it once the other peers have applied it
  /// too. On a single node, or if it ends no login and there are no spread shards, finishes it at once.
  void applied(const RequestPointer& request);
  void poll();
  /// Ends all waiting changes now, without waiting for the remaining peers.
  void end_all();

 private:
  struct Change {
    RequestPointer request;
    /// The catalog's applied index and the time, both recorded when `applied` took the change.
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
