#include "node/cluster/vote_rules.hpp"

#include <algorithm>
#include <tuple>

#include "peerq/engine/catalog/members.hpp"

namespace peerq::node {
namespace {

using VoterCandidates = std::span<const VoterCandidate>;

constexpr const char* because_unreachable = "which is unreachable";

bool is_unreachable_voter(const VoterCandidate& member) {
  return member.row.votes && member.fitness >= Fitness::unreachable;
}

bool is_standby(const VoterCandidate& member) { return !member.row.votes && member.row.is_reserve; }

/// Returns how many voters other than `except` are in the zone of `member`, and would thus fail together with
/// it.
std::ptrdiff_t voters_beside(const VoterCandidate& member, VoterCandidates members, PeerId except) {
  return std::ranges::count_if(members, [&](const VoterCandidate& other) {
    return other.row.votes && other.peer != except && engine::is_same_zone(other.row.zone, member.row.zone);
  });
}

/// Ranks the members by how sure they are to remain when the deployment is scaled down. One that lists itself
/// comes first, because every leader agrees on that, whereas each may have another list of its own.
int permanence_of(const VoterCandidate& member) {
  return (member.lists_itself ? 2 : 0) + (member.is_listed ? 1 : 0);
}

/// Returns the learner whose zone has the fewest voters, not counting the voter `except`. Among those it
/// prefers the most permanent, and then a new one, which a deploy stops last. Only fit learners that
/// `is_eligible` accepts are considered. Returns null if there is no such learner.
const VoterCandidate* best_learner(VoterCandidates members, const auto& is_eligible, PeerId except) {
  const auto rank = [&](const VoterCandidate& one) {
    return std::tuple(-voters_beside(one, members, except), permanence_of(one), one.is_new);
  };
  const VoterCandidate* best = nullptr;
  for (const VoterCandidate& one : members) {
    if (one.row.votes || one.fitness != Fitness::fit || !is_eligible(one)) continue;
    if (best == nullptr || rank(one) > rank(*best)) best = &one;
  }
  return best;
}

/// If some other voter is leaving, a standby replaces an unreachable voter without the usual delay. If it
/// waited, the departure could leave the cluster without a reachable majority.
std::optional<VoterChange> replace_unreachable_voter(const VoteSituation& situation) {
  const Fitness limit = situation.is_voter_leaving ? Fitness::unreachable : Fitness::replaceable;
  for (const VoterCandidate& voter : situation.members) {
    if (!voter.row.votes || voter.fitness < limit) continue;
    if (const VoterCandidate* const standby = best_learner(situation.members, is_standby, voter.peer))
      return VoterChange{standby->peer, voter.peer, because_unreachable};
  }
  return std::nullopt;
}

std::optional<VoterChange> add_voter(const VoteSituation& situation) {
  const auto votes = [](const VoterCandidate& one) { return one.row.votes; };
  const auto voters = static_cast<std::size_t>(std::ranges::count_if(situation.members, votes));
  // If there are four voters, always add a fifth, because four voters survive no more failures than three.
  if (voters >= situation.replicas && voters != 4) return std::nullopt;
  // While a voter is unreachable, a standby that has just joined is presumably its replacement. Do not add
  // that standby as an extra voter, because it is going to take over the unreachable voter's vote.
  const bool is_any_unreachable = std::ranges::any_of(situation.members, is_unreachable_voter);
  const auto is_free = [&](const VoterCandidate& one) {
    return is_standby(one) && !(one.is_new && is_any_unreachable);
  };
  const VoterCandidate* const standby = best_learner(situation.members, is_free, PeerId());
  if (standby == nullptr) return std::nullopt;
  return VoterChange{standby->peer, PeerId(), "because the cluster needs another voter"};
}

/// Returns a less permanent voter (`permanence_of`) whose vote this learner should take, or null.
///
/// There are two restrictions:
/// - While any voter is unreachable, only an unreachable voter can lose its vote. A running voter cannot be
///   demoted until all remaining voters, including the unreachable one, have stored the previous membership
///   change (R20).
/// - The leader gives up its own vote last, and only to a learner that lists itself in its own
///   `ClusterOptions::peers`. Suppose that each peer's options list only the other peers. Without this
///   restriction, every new leader would find itself unlisted and give up its vote, without end.
const VoterCandidate* less_permanent_voter_for(const VoterCandidate& learner,
                                               const VoteSituation& situation) {
  if (!is_standby(learner) || learner.fitness != Fitness::fit) return nullptr;
  const VoterCandidates members = situation.members;
  const bool is_any_unreachable = std::ranges::any_of(members, is_unreachable_voter);
  const VoterCandidate* leader = nullptr;
  for (const VoterCandidate& one : members) {
    if (!one.row.votes || is_unreachable_voter(one) != is_any_unreachable) continue;
    if (permanence_of(one) >= permanence_of(learner)) continue;
    if (voters_beside(learner, members, one.peer) > voters_beside(one, members, one.peer)) continue;
    if (one.peer != situation.leader) return &one;
    leader = &one;
  }
  return learner.lists_itself ? leader : nullptr;
}

std::optional<VoterChange> prefer_listed_peers(const VoteSituation& situation) {
  for (const VoterCandidate& learner : situation.members) {
    if (const VoterCandidate* const voter = less_permanent_voter_for(learner, situation))
      return VoterChange{learner.peer, voter->peer, "because listed peers have priority"};
  }
  return std::nullopt;
}

/// Moves a vote from the zone with the most voters to a zone that has at least two voters fewer. Each such
/// move makes the zones more even, so the moves come to an end. They are not urgent, so they wait until all
/// voters are `Fitness::fit`. That includes waiting for the previous move, because a voter is not fit until
/// its promotion is complete.
std::optional<VoterChange> spread_voters(VoterCandidates members, PeerId leader) {
  const VoterCandidate* crowded = nullptr;
  std::ptrdiff_t most = 0;
  for (const VoterCandidate& one : members) {
    if (!one.row.votes) continue;
    if (one.fitness != Fitness::fit) return std::nullopt;
    const std::ptrdiff_t others = voters_beside(one, members, one.peer);
    if (one.peer == leader || others <= most) continue;
    crowded = &one;
    most = others;
  }
  if (crowded == nullptr) return std::nullopt;
  const auto holds_shards = [](const VoterCandidate& one) { return one.row.holds_shards; };
  const VoterCandidate* const learner = best_learner(members, holds_shards, crowded->peer);
  if (learner == nullptr || voters_beside(*learner, members, crowded->peer) >= most) return std::nullopt;
  return VoterChange{learner->peer, crowded->peer, "to spread the voters over the zones"};
}

}  // namespace

std::optional<VoterChange> plan_voters(const VoteSituation& situation) {
  for (const auto rule : {replace_unreachable_voter, add_voter, prefer_listed_peers}) {
    if (const auto change = rule(situation)) return change;
  }
  return spread_voters(situation.members, situation.leader);
}

bool expects_vote(const VoteSituation& situation, const VoterCandidate& learner) {
  if (!is_standby(learner) || learner.row.drained) return false;
  const bool is_urgent = learner.is_new || situation.is_voter_leaving;
  if (is_urgent && std::ranges::any_of(situation.members, is_unreachable_voter)) return true;
  // Treat an unreachable learner as fit. The leader's status reports tell each learner whether to expect a
  // vote. A learner that has just restarted gets its first report while the leader still considers it
  // unreachable. That report must not make the learner conclude that no vote will move to it.
  VoterCandidate returned = learner;
  if (returned.fitness >= Fitness::unreachable) returned.fitness = Fitness::fit;
  return less_permanent_voter_for(returned, situation) != nullptr;
}

}  // namespace peerq::node
