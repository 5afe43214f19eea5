#pragma once
// Plans the leader's automatic changes to the *desired* membership, which the catalog stores
// (docs/manual/cluster/cluster.md, zones). The leader records the zones that the peers report, chooses the
// voters, and removes a dead standby if the limit on members leaves no room for a new peer.

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "node/cluster/cluster_members.hpp"
#include "node/cluster/vote_rules.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// Returns the zone that the peer has recently reported to the catalog's leader, or null if there is no such
/// report. An empty string means that the peer has no zone.
const std::string* reported_zone(const ShardRunner& catalog, PeerId peer);

/// Whether the peer has reported a zone that the catalog does not have yet, and that the leader will record.
bool has_unrecorded_zone(ShardRunner& catalog, const ClusterMembers& members, PeerId peer);

/// **Thread** the catalog's strand.
class VoterPlanner {
 public:
  VoterPlanner(ShardRunner& catalog, const ClusterMembers& members) noexcept
      : context_(catalog.services.context), catalog_(catalog), members_(members) {}

  /// Returns the `engine::ChangeMembers` to propose now, or null. Only the active leader may call this, and
  /// only while no change is in flight.
  std::shared_ptr<CommandRequest> next_change();
  /// Updates `peers_with_known_zone` and `takeovers` of the `ShardStatus`. Only the active leader may call
  /// this.
  void publish();
  /// Records that a running voter has asked to leave, whether or not the request is granted.
  void note_leave_request() noexcept;
  /// Returns a command that removes from `members` a standby that nothing needs, and that was never ready
  /// or has been dead for a long time. Returns null if there is none. Only the active leader may call this.
  std::shared_ptr<CommandRequest> remove_dead_standby(const std::vector<engine::MemberInfo>& members);

 private:
  void publish_known_zones();
  void publish_takeovers();
  std::shared_ptr<CommandRequest> record_zone();
  std::shared_ptr<CommandRequest> change_voters();
  std::vector<VoterCandidate> candidates();
  VoteSituation situation_of(const std::vector<VoterCandidate>& members) const;
  bool may_have_stopped_by(SteadyTime time) const;
  std::vector<VoterCandidate> unneeded_standbys(const std::vector<engine::MemberInfo>& members);
  std::shared_ptr<CommandRequest> make_room(PeerId peer, const std::string& address,
                                            const char* reason) const;
  bool lists_itself(const port::Server& server) const;
  bool expects_replica(const VoterCandidate& member, const std::vector<VoterCandidate>& members) const;
  UniqueFunction<void(const CommandRequest&)> log_if_applied(std::string line) const;
  Fitness fitness_of(const port::Server& server) const;

  Context& context_;
  ShardRunner& catalog_;
  const ClusterMembers& members_;
  /// The term in which this peer last led, and the time at which it began to lead.
  Term term_;
  SteadyTime leads_since_;
  /// For each new peer (`VoterCandidate::is_new`), the time at which this leader first saw it.
  std::map<PeerId, SteadyTime> new_since_;
  /// When a voter asks to leave, `VoteSituation::is_voter_leaving` stays true until this time.
  SteadyTime leave_requested_until_;
};

}  // namespace peerq::node
