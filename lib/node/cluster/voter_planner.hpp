#pragma once
// The changes of the desired members that the leader makes by itself (docs/cluster.md, zones): it
// records the zones that the peers report, and chooses the voters.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cluster/cluster_members.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

enum class Fitness : std::uint8_t {
  fit,    ///< It is reachable, has its desired role in the logs, has no problem and is not drained.
  unfit,  ///< Any of that is not so.
  gone    ///< It has been unreachable for long.
};

/// A desired member that has joined.
struct VoterCandidate {
  PeerId peer;
  engine::MemberRow row;
  Fitness fitness = Fitness::fit;
};

/// `learner` becomes a voter. `voter` becomes a learner, unless it is 0.
struct VoterChange {
  PeerId learner;
  PeerId voter = {};

  friend bool operator==(const VoterChange&, const VoterChange&) = default;
};

/// The next change, if any. `replicas` is that of the `ShardOptions`: the voters should survive as many
/// failures as a shard. `leader` keeps its vote. It is a pure function.
std::optional<VoterChange> plan_voters(std::span<const VoterCandidate> members, std::size_t replicas,
                                       PeerId leader);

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
  /// Updates `ShardStatus::peers_with_known_zone`. Only for the active leader.
  void publish_known_zones();

 private:
  std::shared_ptr<CommandRequest> record_zone();
  std::shared_ptr<CommandRequest> change_voters();
  UniqueFunction<void(const CommandRequest&)> log_if_applied(std::string line) const;
  Fitness fitness_of(const port::Server& server) const;

  Context& context_;
  ShardRunner& catalog_;
  const ClusterMembers& members_;
  /// The term in which this peer last led, and since when. Earlier silence of a peer does not count.
  Term term_;
  SteadyTime leads_since_;
};

}  // namespace peerq::node
