#pragma once
// Changes the membership (docs/contributing/replication.md, membership). A requested change only writes the
// desired members to the catalog. The leader then moves the shards' Raft configurations towards the desired
// members, one step per heartbeat. Because the goal is stored in the catalog, a new leader can continue an
// unfinished change.
//
// The desired members are keyed by address, because a peer generates its id only when it joins.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "node/cluster/leader_placement.hpp"
#include "node/cluster/voter_planner.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class MembershipReconciler {
 public:
  MembershipReconciler(ShardRunner& catalog, const ClusterMembers& members,
                       LeaderPlacement& leadership) noexcept
      : context_(catalog.services.context), catalog_(catalog), members_(members), leadership_(leadership) {}

  /// Checks and proposes an `engine::ChangeMembers`.
  void admit(const std::shared_ptr<CommandRequest>& request);
  /// Takes the next step towards the desired members. Only the active leader may call this, because another
  /// peer's catalog may be out of date.
  void poll();

 private:
  using Servers = std::vector<port::Server>;

  using Members = std::vector<engine::MemberInfo>;

  std::vector<const engine::ChangeMembers*> changes_in_flight() const;
  Members desired_after_changes() const;
  void make_room_for(const engine::ChangeMembers& addition);
  void push(const std::shared_ptr<CommandRequest>& request);
  bool push_own(const std::shared_ptr<CommandRequest>& request);
  Error check(const engine::ChangeMembers& change, const Servers& actual) const;
  Error check_automatic_replacement(PeerId predecessor) const;
  Error check_majority(const engine::ChangeMembers& change, const Servers& actual,
                       const Members& after) const;
  Error check_shard_majorities(const engine::ChangeMembers& change, const Servers& actual,
                               const Members& after) const;
  bool propose_own_change();
  void reconcile();
  bool awaits_return(PeerId peer);
  bool note_step(ShardId shard, const Result<port::MemberStep>& step, const Servers& desired);
  void report_unreachable(ShardId shard, const Servers& desired);
  void report(const std::string& trouble);

  Context& context_;
  ShardRunner& catalog_;
  const ClusterMembers& members_;
  LeaderPlacement& leadership_;
  VoterPlanner planner_{catalog_, members_};
  /// The last `CatalogView::members_version` at which the Raft configurations of all shards named exactly the
  /// desired members.
  std::uint64_t reconciled_version_ = 0;
  /// For each shard whose next membership step waits for followers, the time at which that wait began.
  std::map<ShardId, SteadyTime> waiting_since_;
  /// An unreachable peer that is leaving stays a member for a while if its spread shards need it. For each
  /// such peer, this map holds the time at which the leader began to wait for its return.
  std::map<PeerId, SteadyTime> awaited_since_;
  /// The obstacle that was logged last.
  std::string trouble_;
};

}  // namespace peerq::node
