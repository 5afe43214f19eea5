#pragma once
// Chooses the leader's next step from the current members towards the desired ones (R19, R20, R22, R23). One
// server changes at a time. The caller carries the step out.
//
// It measures a learner's catch-up itself. libraft's check finishes only when the log grows, so it would
// never promote in an idle group.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "adapters/replication/followers.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::replication {

struct MembershipPlan {
  /// `transferring_leadership` asks the caller to transfer leadership.
  port::MemberStep step = port::MemberStep::done;
  /// The server that `configuration` adds, promotes, demotes or removes.
  PeerId peer = {};
  /// The configuration to propose; empty if there is none.
  std::vector<Server> configuration = {};
  /// The caller must propose a barrier, so that the term commits an entry.
  bool needs_barrier = false;
};

class MembershipPlanner {
 public:
  MembershipPlanner(PeerId self, const Libraft& raft, const RaftLog& log, const Followers& followers) noexcept
      : self_(self), raft_(raft), log_(log), followers_(followers) {}

  /// **Errors** invalid_argument: a new server has the address of a member that stays.
  Result<MembershipPlan> plan(const std::vector<Server>& desired) {
    const auto members = log_.members();
    leaving_.clear();
    for (const Server& member : members) {
      const Server* const wanted = find_server(desired, member.id);
      if (wanted == nullptr || (is_voter(member) && !is_voter(*wanted))) leaving_.push_back(member.id);
    }
    // Unreachable members leave first, because the others are needed to commit that. The leader leaves last,
    // because it must transfer leadership.
    const auto rank = [&](PeerId peer) { return std::pair(peer == self_, followers_.is_reachable(peer)); };
    std::stable_sort(leaving_.begin(), leaving_.end(), [&](PeerId a, PeerId b) { return rank(a) < rank(b); });
    // A learner at a free address can be added even while another step has to wait.
    for (const Server& server : desired) {
      if (find_server(members, server.id) == nullptr &&
          !std::ranges::contains(members, server.address, &Server::address))
        return add(server, members);
    }
    bool awaits_voter = false;
    for (const Server& server : desired) {
      const Server* const member = find_server(members, server.id);
      if (member == nullptr) return add(server, members);
      if (is_voter(*member) || !is_voter(server)) continue;
      // The match index is not enough: while the log is idle, even a dead learner has all of it.
      if (followers_.is_reachable(server.id)) return promote(server.id, members, desired);
      awaits_voter = true;
    }
    // An unreachable learner may be the replacement of a leaving voter, which therefore stays.
    for (const PeerId peer : leaving_) {
      if (awaits_voter && is_voter(*find_server(members, peer))) continue;
      return retire(peer, members, desired);
    }
    return MembershipPlan{awaits_voter ? port::MemberStep::catching_up : port::MemberStep::done};
  }

  /// The planned configuration is in the log.
  void on_proposed() noexcept { round_.reset(); }

 private:
  /// A round of catching up: the learner must reach what was the leader's last entry when the round began.
  struct Round {
    PeerId learner;
    LogIndex target;
    std::uint64_t begun_ms = 0;
  };

  /// A server joins as a learner, since a spare would get no entries. A peer that lost its disk returns to
  /// its address under a new id; the old id is removed first.
  Result<MembershipPlan> add(const Server& server, std::vector<Server> members) const {
    const auto holder = std::ranges::find(members, server.address, &Server::address);
    if (holder != members.end() && is_leaving(holder->id)) return remove(holder->id, members);
    if (holder != members.end())
      return Error(errc::invalid_argument,
                   "peer " + std::to_string(holder->id.value) + " already has the address " + server.address);
    const auto role = PEERQ_PLANTED(raft_newcomer_is_spare) ? ServerRole::spare : ServerRole::standby;
    members.push_back({server.id, server.address, role});
    return when_safe({port::MemberStep::adding, server.id, std::move(members)});
  }

  MembershipPlan remove(PeerId peer, std::vector<Server> members) const {
    if (peer == self_) return {port::MemberStep::transferring_leadership};
    std::erase_if(members, [&](const Server& member) { return member.id == peer; });
    return when_safe({port::MemberStep::removing, peer, std::move(members)});
  }

  /// For the quorum, this is the same as a removal.
  MembershipPlan demote(PeerId peer, std::vector<Server> members) const {
    if (peer == self_) return {port::MemberStep::transferring_leadership};
    std::ranges::find(members, peer, &Server::id)->role = ServerRole::standby;
    return when_safe({port::MemberStep::removing, peer, std::move(members)});
  }

  /// The step for a member of `leaving_`.
  MembershipPlan retire(PeerId peer, const std::vector<Server>& members,
                        const std::vector<Server>& desired) const {
    return find_server(desired, peer) == nullptr ? remove(peer, members) : demote(peer, members);
  }

  /// A learner becomes a voter once it has finished a round in less than an election timeout, or has the
  /// whole log. **Source** Ongaro's dissertation, section 4.2.1.
  MembershipPlan promote(PeerId peer, std::vector<Server> members, const std::vector<Server>& desired) {
    const Round fresh{peer, log_.last(), raft_.now_ms()};
    // The target of a round from an earlier term may have been truncated since.
    if (!round_ || round_->learner != peer || round_->target > log_.last()) round_ = fresh;
    if (raft_.match(peer) >= round_->target && raft_.timed_out(round_->begun_ms)) round_ = fresh;
    if (raft_.match(peer) < round_->target) return {port::MemberStep::catching_up};
    // If an unreachable voter stayed, the majority would need the learner, whose crash would stop the group.
    for (const PeerId leaver : leaving_) {
      if (leaver != self_ && is_voter(*find_server(members, leaver)) && !followers_.is_reachable(leaver))
        return retire(leaver, members, desired);
    }
    for (Server& member : members) {
      if (member.id == peer) member.role = ServerRole::voter;
    }
    return when_safe({port::MemberStep::promoting, peer, std::move(members)});
  }

  /// Returns `change` if it may be proposed now, and otherwise a plan to wait.
  MembershipPlan when_safe(MembershipPlan change) const {
    // The addition of a learner changes no majority, so it waits for no particular voter.
    const bool is_addition = change.step == port::MemberStep::adding;
    const bool may_change =
        is_committed() && (is_addition || is_stored_by_voters(may_pass_over_absent(change)));
    // libraft begins a term with an entry of its own only if earlier ones are uncommitted.
    if (!may_change && !PEERQ_PLANTED(raft_members_change_unsettled))
      return {.step = port::MemberStep::settling, .needs_barrier = log_.term_at(log_.last()) != raft_.term()};
    // A configuration takes effect as soon as it is in the log, and cannot be undone without its majority.
    if (!is_addition && !reaches_majority_of(change.configuration)) return {port::MemberStep::settling};
    return change;
  }

  /// Whether this term has committed an entry, and the last change is committed.
  bool is_committed() const {
    return log_.term_at(log_.committed()) == raft_.term() && log_.confirmed_configuration().has_value();
  }

  /// Whether the change leaves the group at least as safe as it is, even if no unreachable voter returns. Two
  /// dead voters would otherwise hold up each other's replacement.
  bool may_pass_over_absent(const MembershipPlan& change) const {
    if (change.step == port::MemberStep::removing) return !followers_.is_reachable(change.peer);
    return reaches_majority_of(change.configuration, change.peer);
  }

  /// Whether every voter that stays has stored the last change. A voter that leaves may be dead.
  bool is_stored_by_voters(bool only_reachable) const {
    const LogIndex newest = log_.confirmed_configuration().value_or(LogIndex());
    const auto members = log_.members();
    return std::all_of(members.begin(), members.end(), [&](const Server& member) {
      if (only_reachable && member.id != self_ && !followers_.is_reachable(member.id)) return true;
      return !is_voter(member) || is_leaving(member.id) || raft_.match(member.id) >= newest;
    });
  }

  bool is_leaving(PeerId peer) const { return std::ranges::contains(leaving_, peer); }

  bool reaches_majority_of(const std::vector<Server>& servers, PeerId without = {}) const {
    const auto reachable = std::count_if(servers.begin(), servers.end(), [&](const Server& server) {
      return is_voter(server) && server.id != without &&
             (server.id == self_ || followers_.is_reachable(server.id));
    });
    return reachable > std::count_if(servers.begin(), servers.end(), is_voter) / 2;
  }

  PeerId self_;
  const Libraft& raft_;
  const RaftLog& log_;
  const Followers& followers_;
  std::optional<Round> round_;
  /// The members that are no longer desired, or no longer as voters, in order of removal, as of the last
  /// `plan`.
  std::vector<PeerId> leaving_;
};

}  // namespace peerq::replication
