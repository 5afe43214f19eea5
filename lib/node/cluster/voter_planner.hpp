#pragma once
// The changes of the desired members that the leader makes by itself (docs/cluster.md, zones): it records the
// zones that the peers report, chooses the voters, and removes a dead standby if a new peer needs its place.

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cluster/cluster_members.hpp"
#include "cluster/vote_rules.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// On the catalog's leader: the zone that the peer has recently reported, or null. Empty means that it has
/// none.
const std::string* reported_zone(const ShardRunner& catalog, PeerId peer);

/// Whether the peer has reported a zone that differs from the catalog's, and that the leader will record.
bool has_unrecorded_zone(ShardRunner& catalog, const ClusterMembers& members, PeerId peer);

/// **Thread** the catalog's strand.
class VoterPlanner {
 public:
  VoterPlanner(ShardRunner& catalog, const ClusterMembers& members) noexcept
      : context_(catalog.services.context), catalog_(catalog), members_(members) {}

  /// The `engine::ChangeMembers` to propose now, or null. Only for the active leader, with no change in
  /// flight.
  std::shared_ptr<CommandRequest> next_change();
  /// Updates `peers_with_known_zone` and `takeovers` of the `ShardStatus`. Only for the active leader.
  void publish();
  /// A running voter has asked to leave, whether or not that is granted.
  void note_leave_request() noexcept;
  /// The removal of one of `members` that nothing needs any more, or null. Only for the active leader.
  std::shared_ptr<CommandRequest> remove_dead_standby(const std::vector<engine::MemberInfo>& members);

 private:
  void publish_known_zones();
  void publish_takeovers();
  std::shared_ptr<CommandRequest> record_zone();
  std::shared_ptr<CommandRequest> change_voters();
  std::vector<VoterCandidate> candidates();
  VoteSituation situation_of(const std::vector<VoterCandidate>& members) const;
  bool may_have_stopped_by(SteadyTime time) const;
  bool is_long_dead(const VoterCandidate& member) const;
  bool expects_replica(const VoterCandidate& member, const std::vector<VoterCandidate>& members) const;
  UniqueFunction<void(const CommandRequest&)> log_if_applied(std::string line) const;
  Fitness fitness_of(const port::Server& server) const;

  Context& context_;
  ShardRunner& catalog_;
  const ClusterMembers& members_;
  /// The term in which this peer last led, and since when. Earlier silence of a peer does not count.
  Term term_;
  SteadyTime leads_since_;
  /// When this leader first saw each peer that is still new.
  std::map<PeerId, SteadyTime> new_since_;
  /// Until then, the last request of a voter to leave counts.
  SteadyTime leave_requested_until_;
};

}  // namespace peerq::node
