#pragma once
// The rules that decide which members should be the voters (docs/contributing/replication.md, membership).
// They are pure functions. A *standby* is a learner that is promoted when the cluster needs a voter
// (`MemberRow::is_reserve`).

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "peerq/engine/rows/member_rows.hpp"

namespace peerq::node {

/// The health of a member, ordered from the best state to the worst.
enum class Fitness : std::uint8_t {
  fit,          ///< The member is reachable, has its desired role in Raft, has no problem and is not drained.
  unfit,        ///< The member is reachable, but one of the other conditions for `fit` does not hold.
  unreachable,  ///< The member is unreachable, but may just be restarting.
  replaceable,  ///< The member has been silent for `takeover_after`, so a standby takes its vote.
  gone          ///< The member has been silent for so long that nothing counts on its return.
};

/// A peer that is in the catalog's desired membership and has joined the cluster.
struct VoterCandidate {
  PeerId peer;
  engine::MemberRow row;
  Fitness fitness = Fitness::fit;
  /// True if the member has never been ready since it joined (takeover.hpp).
  bool is_new = false;
  /// True if the member's address is in the leader's `ClusterOptions::peers`.
  bool is_listed = false;
  /// True if the member's address is in its own `ClusterOptions::peers`.
  bool lists_itself = false;
};

/// The input of the rules.
struct VoteSituation {
  std::span<const VoterCandidate> members;
  /// The number of replicas of a spread shard (`ShardOptions::replicas`). The rules aim for at least as many
  /// voters, so that the main store survives as many failures as a spread shard does.
  std::size_t replicas = 0;
  PeerId leader;
  /// True if a running voter has asked to leave, or is leaving.
  bool is_voter_leaving = false;
};

/// A change in which `learner` becomes a voter. If `voter` is not 0, that peer becomes a learner in exchange.
struct VoterChange {
  PeerId learner;
  PeerId voter = {};
  /// The reason for the change, worded as the end of the log message.
  const char* reason = "";
};

/// Returns the next change of the voters, or nothing if no change is due.
std::optional<VoterChange> plan_voters(const VoteSituation& situation);

/// Whether this learner is meant to take over a vote, now or after a wait, if the situation does not change.
/// Any standby may get the vote of a silent voter, but only a new one is presumed to be its replacement.
bool expects_vote(const VoteSituation& situation, const VoterCandidate& learner);

}  // namespace peerq::node
