#pragma once
// Changes the membership (docs/internals/replication.md, membership). A change only writes the desired
// members to the catalog. The leader then takes the logs there, one step per heartbeat, so that another
// leader can continue.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster/leader_placement.hpp"

namespace peerq::node {

/// **Thread** the strand.
class MembershipReconciler {
 public:
  MembershipReconciler(Context& context, ShardSet& shards, const PeerReports& reports,
                       ClusterMembers& members, LeaderPlacement& leadership)
      : context_(context),
        shards_(shards),
        reports_(reports),
        members_(members),
        leadership_(leadership),
        waiting_since_(shards.size()) {}

  /// Checks and proposes an `engine::ChangeMembers`.
  void admit(const std::shared_ptr<CommandRequest>& request);
  /// Takes the next step. Only for the active leader: another peer's catalog may be old.
  void poll();

 private:
  using Servers = std::vector<port::Server>;

  Error check(const engine::ChangeMembers& change, const Servers& actual) const;
  Error check_majority(const engine::ChangeMembers& change, const Servers& actual,
                       const Servers& desired) const;
  bool reconcile(Replica& replica, const Servers& desired);
  void report_unreachable(const Replica& replica, const Servers& desired);
  void report(const std::string& trouble);

  Context& context_;
  ShardSet& shards_;
  const PeerReports& reports_;
  ClusterMembers& members_;
  LeaderPlacement& leadership_;
  /// By shard id: since when a step has waited for followers.
  std::vector<std::optional<SteadyTime>> waiting_since_;
  /// The obstacle that was logged last.
  std::string trouble_;
};

}  // namespace peerq::node
