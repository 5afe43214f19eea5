#include "node/cluster/membership_reconciler.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/automatic_replacement.hpp"
#include "node/cluster/shard_recovery.hpp"
#include "peerq/engine/catalog/members.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::node {
namespace {

using engine::MemberVerb;

bool names_voter(const std::vector<port::Server>& servers, PeerId peer) {
  const port::Server* const found = find_server(servers, peer);
  return found != nullptr && is_voter(*found);
}

/// Whether the next membership step must be taken in the data shard, and not in the catalog. Peers are added
/// and promoted in the catalog first. Once no addition or promotion is left there, the catalog waits for
/// the data shard in two cases:
/// - A leaving follower is still in the data shard's configuration. Removing it from the catalog would
///   disconnect it, while the data shard may still need its vote.
/// - The leader is leaving, and none of the remaining peers is a voter of the data shard yet. The leader
///   transfers both shards to one successor, which must therefore be a voter of both.
bool data_goes_first(const NodeView& view, const std::vector<port::Server>& desired, PeerId self) {
  const auto& in_catalog = view.raft(catalog_shard).members;
  const auto& in_data = view.raft(data_shard).committed_members;
  const auto has_joined = [&](const port::Server& server) {
    const port::Server* const found = find_server(in_catalog, server.id);
    return found != nullptr && (is_voter(*found) || !is_voter(server));
  };
  const auto stays = [&](const port::Server& server) {
    return server.id == self || find_server(desired, server.id) != nullptr;
  };
  const auto can_succeed = [&](const port::Server& server) {
    return server.id != self && is_voter(server) && names_voter(desired, server.id);
  };
  if (!std::ranges::all_of(desired, has_joined)) return false;
  if (find_server(desired, self) == nullptr && std::ranges::none_of(in_data, can_succeed)) return true;
  return !std::ranges::all_of(in_data, stays);
}

/// Whether the change could leave a Raft group without a reachable majority:
/// - A removal or a promotion can, because it changes the set of voters.
/// - A drain can, because the drained peer is about to stop.
/// - A replacement at the same address can, because the old peer must stop before its successor catches up.
/// - An addition cannot, because a joining peer votes only once it has caught up.
///
/// Drains and replacements count even for a learner of the main store, because it may vote in spread shards.
bool can_cost_majority(const engine::ChangeMembers& change, const port::Server* peer) {
  switch (change.verb) {
    case MemberVerb::remove: return true;
    case MemberVerb::promote: return peer != nullptr && !is_voter(*peer);
    case MemberVerb::drain: return peer != nullptr;
    case MemberVerb::replace: return peer != nullptr && peer->address == change.address;
    default: return false;
  }
}

bool is_replaced_in_place(const port::Server& server, const std::vector<engine::MemberInfo>& members) {
  return std::ranges::any_of(members, [&](const engine::MemberInfo& member) {
    return member.row.replaces == server.id && member.address == server.address;
  });
}

bool is_drained_in(const std::vector<engine::MemberInfo>& members, PeerId peer) {
  return std::ranges::any_of(members,
                             [peer](const auto& one) { return one.row.peer == peer && one.row.drained; });
}

/// Returns the error for a removal that would leave no voter.
Error last_voter_error(const std::vector<engine::MemberInfo>& after) {
  const auto can_succeed = [](const auto& one) { return one.row.is_reserve && one.row.peer != PeerId(0); };
  if (std::ranges::none_of(after, can_succeed))
    return {errc::invalid_argument, "the last voter of a cluster cannot be removed"};
  return {errc::no_quorum, "the last voter cannot be removed until a learner has been promoted; try again"};
}

Result<port::MemberStep> reconcile_shard_members(ShardRunner& shard,
                                                 const std::vector<port::Server>& desired) {
  Replica& replica = shard.replica;
  if (!replica.is_raft_leader()) return errc::no_quorum;
  return replica.drive([&](auto& update) {
    return replica.group->reconcile_members(shard.services.context.now, desired, update);
  });
}

/// The longest time for which the removal of an unreachable peer is delayed because a spread shard needs that
/// peer (`awaits_return`).
constexpr auto leaver_patience = std::chrono::minutes(10);

}  // namespace

void MembershipReconciler::admit(const std::shared_ptr<CommandRequest>& request) {
  auto& change = std::get<engine::ChangeMembers>(request->body);
  if (change.verb == MemberVerb::lead) return leadership_.request_transfer(request, change.peer);
  if (change.verb == MemberVerb::set_zone || change.verb == MemberVerb::pass_vote)
    return context_.results.finish(request,
                                   Error(errc::invalid_argument, "only the leader makes this change"));
  if (change.verb == MemberVerb::remove && members_.votes_on(catalog_shard, change.peer) &&
      members_.is_reachable(change.peer))
    planner_.note_leave_request();
  if (change.verb == MemberVerb::add) make_room_for(change);
  push(request);
}

/// If the addition would exceed the limit on members, removes a dead standby first. Some deployments start
/// each instance under a new address, and their dead instances would otherwise use up the limit.
void MembershipReconciler::make_room_for(const engine::ChangeMembers& addition) {
  Members members = desired_after_changes();
  if (engine::apply_change(addition, members) != errc::limit_exceeded ||
      context_.network->check(std::string(addition.address)) != errc::ok)
    return;
  if (const auto removal = planner_.remove_dead_standby(members)) push_own(removal);
}

/// Submits a change that the leader makes by itself. Returns whether the change is now in flight.
bool MembershipReconciler::push_own(const std::shared_ptr<CommandRequest>& request) {
  request->is_forwarded = true;  // keeps the request from being forwarded to another leader
  push(request);
  return request->stage == Stage::pending;
}

void MembershipReconciler::push(const std::shared_ptr<CommandRequest>& request) {
  auto& change = std::get<engine::ChangeMembers>(request->body);
  const Servers& actual = request->keep(catalog_.replica.group->members());
  std::vector<engine::PresentMember> present;
  for (const port::Server& server : actual) present.push_back({server.id, server.address, is_voter(server)});
  change.present = request->keep(std::move(present));
  const Error refusal = check(change, actual);
  if (refusal == errc::no_quorum) request->cause = port::ErrorCause::endangers_majority;
  if (!context_.results.refuse(request, refusal)) catalog_.intake.push(request, 8 * 1024);
}

/// Returns the membership changes that were admitted and are not applied yet, oldest first. The list is
/// complete even after an election, because a leader applies its whole log before it starts to serve. This
/// leader has therefore proposed every unapplied entry itself, and still has the requests of those entries.
std::vector<const engine::ChangeMembers*> MembershipReconciler::changes_in_flight() const {
  std::vector<const engine::ChangeMembers*> changes;
  const auto add_all = [&changes](const auto& requests) {
    for (const RequestPointer& request : requests) {
      if (request == nullptr || request->is_skipped) continue;
      if (const auto* change = command_if<engine::ChangeMembers>(*request)) changes.push_back(change);
    }
  };
  for (const InFlightEntry& entry : catalog_.replica.log.entries()) add_all(entry.requests);
  add_all(catalog_.intake.pending);
  return changes;
}

/// Returns the desired members as they will be once the changes in flight are applied. A change that fails
/// has no effect.
MembershipReconciler::Members MembershipReconciler::desired_after_changes() const {
  Members after = members_.desired();
  for (const engine::ChangeMembers* change : changes_in_flight()) (void)engine::apply_change(*change, after);
  return after;
}

/// Checks only the conditions that the catalog's state machine cannot check. All other conditions are left to
/// the state machine, which checks them when it applies the entry. Checking them here could give a wrong
/// answer, because this leader may have been deposed and have an outdated catalog.
Error MembershipReconciler::check(const engine::ChangeMembers& change, const Servers& actual) const {
  const port::Server* const peer = find_server(actual, change.peer);
  // A `claim` is a request to join, which only a peer without a catalog log sends. If the sender is known to
  // have had a log, refuse it: it has forgotten its votes and the entries that it acknowledged (S51).
  if (change.verb == MemberVerb::claim && peer != nullptr &&
      (is_voter(*peer) || catalog_.replica.group->match(peer->id) != LogIndex(0))) {
    return {errc::peer_rejected, "peer " + std::to_string(change.peer.value) +
                                     " has lost its log and can only rejoin under a new id; "
                                     "replace it, and start it with an empty directory"};
  }
  if (change.verb == MemberVerb::add || change.verb == MemberVerb::replace) {
    if (Error error = context_.network->check(std::string(change.address)); error != errc::ok) return error;
  }
  if (!can_cost_majority(change, peer)) return {};
  // Check an automatic replacement (`auto_join`) even if the old peer is already being removed. The leader
  // may be delaying that removal because a spread shard needs the old peer (`awaits_return`). A new peer at
  // the same address would force the removal.
  if (is_automatic_replacement(change)) {
    if (Error error = check_automatic_replacement(change.peer); error != errc::ok) return error;
  }
  // Include the changes in flight, because two changes that are each safe may not be safe together.
  Members after = desired_after_changes();
  if (engine::apply_change(change, after) != errc::ok) return {};
  const bool stops = change.verb == MemberVerb::drain || change.verb == MemberVerb::replace;
  if (!stops || is_voter(*peer)) {
    if (Error error = check_majority(change, actual, after); error != errc::ok) return error;
  }
  return stops ? check_shard_majorities(change, actual, after) : Error();
}

/// Checks whether a peer that has started with an empty directory may replace `predecessor`, the member that
/// had the same address. The predecessor's data may still exist, on a volume that was not mounted. After a
/// replacement, that data can never be used again. Each spread shard with a replica on the predecessor must
/// therefore have a majority without that replica (R39).
Error MembershipReconciler::check_automatic_replacement(PeerId predecessor) const {
  if (members_.is_heard(predecessor)) {
    return {errc::peer_rejected,
            fmt::format("peer {} was running a moment ago, and is not replaced yet", predecessor.value)};
  }
  const auto map = catalog_.view.catalog().shards;
  const StatusBoard& board = catalog_.services.board;
  if (map->names(predecessor) && !board.knows_stopped_replicas())
    return {errc::peer_rejected, "the leader has not collected the status of the shards yet"};
  // A peer that stopped together with the predecessor can still seem alive (`is_heard`) for a moment. So
  // count a peer as a survivor only if it has sent something more than an election timeout after the
  // predecessor fell silent.
  const auto stopped_at = members_.heard_at(predecessor);
  const auto has_survived = [&](PeerId peer) {
    if (peer == context_.self) return true;
    return members_.is_heard(peer) &&
           (!stopped_at || *members_.heard_at(peer) > *stopped_at + context_.election_timeout);
  };
  std::vector<std::uint32_t> dependent;
  for (const engine::ShardPlace& shard : map->shards) {
    if (shard.on(predecessor) == nullptr) continue;
    const auto can_vote = [&](PeerId peer) {
      return has_survived(peer) && !board.is_replica_stopped(shard.on(peer)->id);
    };
    if (!engine::keeps_majority(shard, can_vote)) dependent.push_back(shard.id.value);
  }
  if (dependent.empty()) return {};
  return {
      errc::in_use,
      fmt::format("peer {} had this address, and is not replaced while these shards have no majority "
                  "without it: {}; put its volume back or start their other peers or, if the data is lost "
                  "for good, run peerq cluster recover-shard for each",
                  predecessor.value, fmt::join(dependent, ", "))};
}

/// A drain or a replacement stops the peer `change.peer`. Checks that each spread shard in which that peer
/// votes still has a reachable majority afterwards. If the peer is already down, the change makes nothing
/// worse, and is allowed.
Error MembershipReconciler::check_shard_majorities(const engine::ChangeMembers& change, const Servers& actual,
                                                   const Members& after) const {
  if (!members_.is_reachable(change.peer)) return {};
  const auto remains = [&](PeerId peer) {
    if (peer == change.peer || (change.verb == MemberVerb::drain && is_drained_in(after, peer))) return false;
    const port::Server* const server = find_server(actual, peer);
    return server != nullptr && members_.is_reachable(peer) && !is_replaced_in_place(*server, after);
  };
  const auto map = catalog_.view.catalog().shards;
  for (const engine::ShardPlace& shard : map->shards) {
    const engine::ReplicaPlace* const own = shard.on(change.peer);
    if (own == nullptr || own->is_lost || own->stage == engine::ReplicaStage::joining) continue;
    const auto can_vote = [&](PeerId peer) {
      return remains(peer) && !catalog_.services.board.is_replica_stopped(shard.on(peer)->id);
    };
    const engine::VoterCount voters = engine::count_voters(shard, can_vote);
    if (voters.has_majority()) continue;
    return {errc::no_quorum,
            "while peer " + std::to_string(change.peer.value) + " is stopped, shard " +
                std::to_string(shard.id.value) + " would have " + std::to_string(voters.available) +
                " of its " + std::to_string(voters.total) +
                " replicas, which is not a majority; first restart the unreachable peers, end other "
                "drains, wait for replicas to move or be rebuilt, or add a peer; " +
                recovery_advice(shard.id)};
  }
  return {};
}

/// Checks that a majority of the voters will be reachable after the change. A peer with a stopped shard does
/// not count: it cannot vote in that shard until the shard is rebuilt, and the rebuild needs a majority of
/// the other voters.
Error MembershipReconciler::check_majority(const engine::ChangeMembers& change, const Servers& actual,
                                           const Members& after) const {
  const Servers desired = desired_servers(after);
  const bool drains = change.verb == MemberVerb::drain;
  // An unreachable voter can hold up the promotion of learners. If this change replaces such a voter, the
  // pending promotions can go ahead. In that case, a reachable learner that awaits promotion already counts
  // as a voter.
  const bool replaces_absent = change.verb == MemberVerb::replace && !members_.is_reachable(change.peer);
  std::size_t voters = 0;
  std::size_t able = 0;
  std::string situation;
  for (const port::Server& server : actual) {
    const std::string name = "peer " + std::to_string(server.id.value);
    const bool is_subject = server.id == change.peer;
    const bool is_promoted = is_subject && change.verb == MemberVerb::promote;
    const bool stops = is_subject && change.verb == MemberVerb::replace;
    const bool is_incoming = replaces_absent && members_.is_reachable(server.id);
    if (!is_voter(server) && !is_promoted && !(is_incoming && names_voter(desired, server.id))) continue;
    if (!names_voter(desired, server.id)) {
      if (is_subject || situation.empty()) situation = "without " + name;
      continue;
    }
    if (is_promoted) situation = "with " + name;
    if (stops) situation = "while " + name + " is replaced at its own address";
    if (drains && is_subject) situation = "while " + name + " and the other drained peers are stopped";
    ++voters;
    if (stops || is_replaced_in_place(server, after)) continue;
    if (drains && is_drained_in(after, server.id)) continue;
    if (members_.is_reachable(server.id) && !members_.has_lost_shard(server.id)) ++able;
  }
  if (situation.empty() || able > voters / 2) return {};
  if (voters == 0) return last_voter_error(after);
  return {errc::no_quorum,
          situation + " there would be " + std::to_string(voters) + " voters, of which " +
              std::to_string(able) +
              " can be reached and have all shards, which is not a majority; first restart or "
              "remove the unreachable peers, wait for corrupt ones to be rebuilt, or add a peer"};
}

void MembershipReconciler::poll() {
  planner_.publish();
  if (leadership_.retry_transfer()) return;
  // Leave the Raft configurations alone while a change of the desired members is in flight. That change may
  // promote a standby in place of a leaving voter, and the voter must not be removed before the promotion is
  // decided.
  const bool is_decided = changes_in_flight().empty() && !propose_own_change();
  if (is_decided && !members_.desired().empty() &&
      reconciled_version_ != catalog_.view.catalog().members_version) {
    const bool leaves = !names_voter(desired_servers(members_.desired()), context_.self);
    const PeerId successor =
        leaves ? leadership_.find_target(LeaderPlacement::Candidates::desired) : PeerId();
    if (successor != PeerId(0)) return leadership_.transfer_to(successor);
    reconcile();
  }
  leadership_.leave_if_unfit();
}

/// Proposes the planner's next change, if there is one, and returns whether it is now in flight. If the
/// change is lost, the planner produces it again.
bool MembershipReconciler::propose_own_change() {
  const auto request = planner_.next_change();
  return request != nullptr && push_own(request);
}

void MembershipReconciler::reconcile() {
  Servers desired = desired_servers(members_.desired());
  const std::size_t staying = desired.size();
  for (const port::Server& server : catalog_.view.raft(catalog_shard).members) {
    // This loop puts back into `desired` the leaving peers that are still needed. Never put back a peer whose
    // successor has the same address, because the successor can join only after the old peer has left.
    if (find_server(desired, server.id) != nullptr ||
        std::ranges::contains(desired, server.address, &port::Server::address))
      continue;
    // Keep a leaving peer while its spread shards need it. Once removed, it could no longer connect to hand
    // over its replicas. It needs no vote for that, and with one it would cost the majority if it stopped
    // before they have moved. A leader keeps its vote until `poll` has transferred leadership.
    if (!members_.is_heard(server.id)) {
      if (awaits_return(server.id)) desired.push_back({server.id, server.address, port::ServerRole::standby});
    } else if (catalog_.view.catalog().shards->names(server.id)) {
      const bool leads = server.id == context_.self;
      desired.push_back({server.id, server.address, leads ? server.role : port::ServerRole::standby});
    }
  }
  const bool is_catalog_done =
      !data_goes_first(catalog_.view, desired, context_.self) &&
      note_step(catalog_shard, reconcile_shard_members(catalog_, desired), desired) &&
      desired.size() == staying;
  // If this leader is leaving, keep it in the data shard until one of the remaining peers votes in both
  // shards. If it were removed earlier, the data shard would pick its next leader by itself, and the two
  // shards could end up with different leaders.
  const auto can_lead = [this](const auto& one) { return is_voter(one) && members_.votes_on_all(one.id); };
  if (find_server(desired, context_.self) == nullptr && std::ranges::none_of(desired, can_lead))
    desired.push_back({context_.self, {}, port::ServerRole::voter});
  const std::uint64_t version = catalog_.view.catalog().members_version;
  catalog_.ask(
      data_shard, [desired](ShardRunner& data) { return reconcile_shard_members(data, desired); },
      [this, desired, is_catalog_done, version](const Result<port::MemberStep>& step) {
        if (!note_step(data_shard, step, desired) || !is_catalog_done) return;
        reconciled_version_ = version;
        trouble_.clear();
        awaited_since_.clear();
      });
}

/// Whether an unreachable peer that is leaving must stay a member, because one of its spread shards has
/// no majority without it. The peer stays as a learner, since an unreachable voter would block every other
/// change.
bool MembershipReconciler::awaits_return(PeerId peer) {
  const auto is_heard = [this](PeerId one) { return members_.is_heard(one); };
  const auto& shards = catalog_.view.catalog().shards->shards;
  const auto shard = std::ranges::find_if(shards, [&](const engine::ShardPlace& one) {
    return one.on(peer) != nullptr && !engine::count_voters(one, is_heard).has_majority();
  });
  if (shard == shards.end()) return false;
  const auto [since, is_new] = awaited_since_.try_emplace(peer, context_.now);
  if (is_new) {
    context_.observer->log(LogLevel::warning,
                           "peer " + std::to_string(peer.value) +
                               " is unreachable, but stays a learner for up to 10 minutes, because shard " +
                               std::to_string(shard->id.value) + " has no majority without it; " +
                               recovery_advice(shard->id));
  }
  return context_.now - std::max(since->second, members_.heard_at(peer).value_or(since->second)) <
         leaver_patience;
}

/// Logs an error if the step has failed, or has been waiting for an unreachable peer for a long time. Returns
/// whether the shard's configuration now names the desired members.
bool MembershipReconciler::note_step(ShardId shard, const Result<port::MemberStep>& step,
                                     const Servers& desired) {
  const bool waits = step && (*step == port::MemberStep::settling || *step == port::MemberStep::catching_up);
  if (!waits) {
    waiting_since_.erase(shard);
  } else if (context_.now - waiting_since_.try_emplace(shard, context_.now).first->second >=
             member_patience) {
    report_unreachable(shard, desired);
  }
  if (!step && step.error() != errc::no_quorum) report(step.error().text());
  return step && *step == port::MemberStep::done;
}

/// Logs the unreachable peer that holds up the next membership step. That can be any desired voter: a step
/// waits until each remaining voter has stored the previous step, and a promotion waits until the learner has
/// caught up.
void MembershipReconciler::report_unreachable(ShardId shard, const Servers& desired) {
  for (const port::Server& server : catalog_.view.raft(shard).members) {
    const port::Server* const stays = find_server(desired, server.id);
    if (stays == nullptr || !is_voter(*stays) || members_.is_heard(server.id)) continue;
    return report("waiting for peer " + std::to_string(server.id.value) + " at " + server.address +
                  ", which is unreachable; restart, remove or replace it");
  }
}

void MembershipReconciler::report(const std::string& trouble) {
  if (std::exchange(trouble_, trouble) == trouble) return;
  context_.observer->log(LogLevel::error, "the membership change cannot proceed: " + trouble);
}

}  // namespace peerq::node
