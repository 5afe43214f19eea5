#pragma once
// Which members should be the voters (docs/internals/replication.md, membership). These are pure functions.
// A *standby* is a learner whose row has `is_reserve`.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "peerq/engine/rows/member_rows.hpp"

namespace peerq::node {

/// From the best state to the worst.
enum class Fitness : std::uint8_t {
  fit,          ///< It is reachable, has its desired role in the logs, has no problem and is not drained.
  unfit,        ///< It is reachable, but one of the other conditions does not hold.
  unreachable,  ///< It may be restarting.
  replaceable,  ///< It has been silent for `takeover_after`, so a new peer takes its place.
  gone          ///< It has been silent for so long that any standby takes its place.
};

/// A desired member that has joined.
struct VoterCandidate {
  PeerId peer;
  engine::MemberRow row;
  Fitness fitness = Fitness::fit;
  /// It has joined and has not been ready yet.
  bool is_new = false;
  /// Its address is in the leader's `ClusterOptions::peers`.
  bool is_listed = false;
  /// Its address is in its own `ClusterOptions::peers`.
  bool lists_itself = false;
};

/// What the rules decide on.
struct VoteSituation {
  std::span<const VoterCandidate> members;
  /// That of the `ShardOptions`: the voters should survive as many failures as a shard.
  std::size_t replicas = 0;
  PeerId leader;
  /// A running voter has asked to leave, or is leaving.
  bool is_voter_leaving = false;
};

/// `learner` becomes a voter. `voter` becomes a learner, unless it is 0.
struct VoterChange {
  PeerId learner;
  PeerId voter = {};
  /// Completes the line in the log.
  const char* reason = "";
};

/// The next change, if any.
std::optional<VoterChange> plan_voters(const VoteSituation& situation);

/// Whether this learner is going to take over a vote unless the situation changes, perhaps after a wait.
bool expects_vote(const VoteSituation& situation, const VoterCandidate& learner);

}  // namespace peerq::node
