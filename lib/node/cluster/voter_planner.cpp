#include "node/cluster/voter_planner.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <set>
#include <string>
#include <utility>

#include "node/cluster/takeover.hpp"
#include "peerq/engine/catalog/members.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::node {
namespace {

/// How long a member must be silent to be `Fitness::gone`.
constexpr auto member_gone_after = std::chrono::minutes(10);
/// Within this time, a new leader has heard from every member that is running.
constexpr auto reconnect_time = std::chrono::seconds(5);
/// How long a voter's request to leave is remembered. `Node::leave_cluster` repeats a refused request at much
/// shorter intervals, so the request is not forgotten while the voter keeps trying.
constexpr auto leave_request_time = std::chrono::seconds(3);

/// Returns the peers that are the home of a queue, and therefore have its only copy.
std::set<PeerId> homes_in(const CatalogView& catalog) {
  std::set<PeerId> homes;
  catalog.queues.visit_keys([&](QueueId id) { homes.insert(catalog.queues.find(id)->home); });
  return homes;
}

}  // namespace

const std::string* reported_zone(const ShardRunner& catalog, PeerId peer) {
  const Context& context = catalog.services.context;
  if (peer == context.self) return &context.zone;
  const PeerReport* const report = catalog.replica.raft.peers.report_of(peer);
  if (report == nullptr || !context.is_recent(report->at) || !report->status.may_lead) return nullptr;
  return &report->status.zone;
}

bool has_unrecorded_zone(ShardRunner& catalog, const ClusterMembers& members, PeerId peer) {
  const auto& desired = members.desired();
  const std::string* const zone = reported_zone(catalog, peer);
  if (zone == nullptr || *zone == engine::zone_of(desired, peer)) return false;
  const auto is_it = [peer](const engine::MemberInfo& member) { return member.row.peer == peer; };
  return (desired.empty() || std::ranges::any_of(desired, is_it)) &&
         engine::validate_peer_zone(*zone) == errc::ok;
}

void VoterPlanner::publish() {
  publish_known_zones();
  publish_takeovers();
}

void VoterPlanner::publish_takeovers() {
  if (members_.desired().empty()) return;
  const auto members = candidates();
  const VoteSituation situation = situation_of(members);
  Takeovers found{.term = term_};
  std::map<PeerId, SteadyTime> new_since;
  const auto is_being_promoted = [this](const VoterCandidate& one) {
    if (!one.row.votes || !one.row.is_reserve) return false;
    const port::Server* const server = find_server(catalog_.view.raft(catalog_shard).members, one.peer);
    return server != nullptr && members_.stage_of(*server) != port::PeerStage::member;
  };
  // The vote for which a new peer waits may go to another standby, for example in a better zone.
  const bool is_any_being_promoted = std::ranges::any_of(members, is_being_promoted);
  for (const port::Server& server : catalog_.view.raft(catalog_shard).members) {
    const auto member = std::ranges::find(members, server.id, &VoterCandidate::peer);
    if (member != members.end()) {
      if (!member->row.votes && member->row.is_reserve && member->fitness == Fitness::gone)
        found.gone_standbys.insert(server.id);
      if (member->is_new) {
        found.new_peers.insert(server.id);
        const SteadyTime since = new_since_.try_emplace(server.id, context_.now).first->second;
        new_since.emplace(server.id, since);
        if (may_have_stopped_by(since) || is_any_being_promoted) continue;
      }
      if (is_being_promoted(*member) || expects_vote(situation, *member) || expects_replica(*member, members))
        continue;
    }
    found.ruled_out.insert(server.id);
  }
  new_since_ = std::move(new_since);
  if (found != catalog_.view[catalog_shard].takeovers) catalog_.view.edit().takeovers = std::move(found);
}

/// Whether any member has been silent since `time`, although it still counts as reachable. `time` is the
/// moment at which a new peer appeared. The silent member may be dead, because a machine that fails does not
/// close its connections, and so counts as reachable for a while. The new peer may then be that member's
/// replacement.
bool VoterPlanner::may_have_stopped_by(SteadyTime time) const {
  return std::ranges::any_of(catalog_.view.raft(catalog_shard).members, [&](const port::Server& server) {
    return server.id != context_.self && members_.is_reachable(server.id) &&
           members_.heard_at(server.id).value_or(time) < time;
  });
}

/// Whether this new member is taking over a replica from an unreachable peer, or is going to. If so, the
/// member does not become ready yet, which keeps the deployment platform from stopping the next peer
/// (takeover.hpp).
///
/// The member waits even if the replica's shard has no majority at present, because stopping the next peer
/// could make the loss of the majority permanent. But a shard is ignored if so many of its peers are
/// `Fitness::gone` that it cannot regain a majority. Waiting for such a shard would keep every new peer from
/// ever becoming ready.
bool VoterPlanner::expects_replica(const VoterCandidate& member,
                                   const std::vector<VoterCandidate>& members) const {
  if (!member.is_new || !holds_shards(members_.desired(), member.peer)) return false;
  const auto may_return = [&](PeerId peer) {
    const auto found = std::ranges::find(members, peer, &VoterCandidate::peer);
    return found != members.end() ? found->fitness != Fitness::gone : members_.is_reachable(peer);
  };
  return std::ranges::any_of(catalog_.view.catalog().shards->shards, [&](const engine::ShardPlace& shard) {
    if (!engine::count_voters(shard, may_return).has_majority()) return false;
    const bool has_replica = shard.on(member.peer) != nullptr;
    const auto is_taken_over = [&](const engine::ReplicaPlace& replica) {
      return !members_.is_reachable(replica.peer) && replica.stays() != has_replica;
    };
    return std::ranges::any_of(shard.replicas, is_taken_over);
  });
}

void VoterPlanner::publish_known_zones() {
  if (catalog_.view.catalog().shards->shards.empty()) return;
  std::set<PeerId> known;
  for (const port::Server& server : catalog_.view.raft(catalog_shard).members) {
    if (reported_zone(catalog_, server.id) != nullptr && !has_unrecorded_zone(catalog_, members_, server.id))
      known.insert(server.id);
  }
  if (known != catalog_.view[catalog_shard].peers_with_known_zone)
    catalog_.view.edit().peers_with_known_zone = std::move(known);
}

std::shared_ptr<CommandRequest> VoterPlanner::next_change() {
  auto request = record_zone();
  return request != nullptr ? request : change_voters();
}

std::shared_ptr<CommandRequest> VoterPlanner::record_zone() {
  for (const port::Server& server : catalog_.view.raft(catalog_shard).members) {
    if (!has_unrecorded_zone(catalog_, members_, server.id)) continue;
    const std::string& zone = *reported_zone(catalog_, server.id);
    return make_command(
        engine::ChangeMembers{.verb = engine::MemberVerb::set_zone, .peer = server.id, .zone = zone});
  }
  return nullptr;
}

std::shared_ptr<CommandRequest> VoterPlanner::change_voters() {
  const auto& desired = members_.desired();
  if (std::ranges::none_of(desired, [](const auto& member) { return member.row.is_extended(); }))
    return nullptr;
  const auto members = candidates();
  const auto change = plan_voters(situation_of(members));
  if (!change) return nullptr;
  if (change->voter == PeerId()) {
    auto request =
        make_command(engine::ChangeMembers{.verb = engine::MemberVerb::promote, .peer = change->learner});
    request->on_outcome =
        log_if_applied(fmt::format("promoting peer {}, {}", change->learner.value, change->reason));
    return request;
  }
  const auto servers = desired_servers(desired);
  auto request =
      make_command(engine::ChangeMembers{.verb = engine::MemberVerb::pass_vote,
                                         .peer = change->voter,
                                         .address = find_server(servers, change->learner)->address});
  request->on_outcome =
      log_if_applied(fmt::format("peer {} becomes a voter in place of peer {}, {}", change->learner.value,
                                 change->voter.value, change->reason));
  return request;
}

void VoterPlanner::note_leave_request() noexcept {
  leave_requested_until_ = context_.now + leave_request_time;
}

/// A standby that was never ready goes before one that was, which may return and could then never rejoin with
/// its directory. An address without a peer goes last, because its admission may still be in progress.
std::shared_ptr<CommandRequest> VoterPlanner::remove_dead_standby(
    const std::vector<engine::MemberInfo>& members) {
  if (!catalog_.view[catalog_shard].has_all_queues) return nullptr;
  const auto standbys = unneeded_standbys(members);
  for (const VoterCandidate& one : standbys) {
    if (const auto traits = members_.traits_of(one.peer); traits && traits->is_new)
      return make_room(one.peer, {}, "it was never ready and has been unreachable for 30 s");
  }
  for (const VoterCandidate& one : standbys) {
    if (one.fitness == Fitness::gone)
      return make_room(one.peer, {}, "it has been unreachable for 10 minutes and nothing needs it");
  }
  // An admission that was interrupted leaves an address without a peer. If that peer still runs, it adds its
  // address again.
  for (const auto& [address, row] : members) {
    if (row.is_reserve && row.peer == PeerId() && row.replaces == PeerId())
      return make_room(PeerId(), address, "it has not joined");
  }
  return nullptr;
}

/// Returns the command that removes `peer` or, if that is 0, the member at `address`.
std::shared_ptr<CommandRequest> VoterPlanner::make_room(PeerId peer, const std::string& address,
                                                        const char* reason) const {
  auto request = make_command(engine::ChangeMembers{.verb = engine::MemberVerb::remove, .peer = peer});
  std::get<engine::ChangeMembers>(request->body).address = request->keep(std::string(address));
  const std::string name = peer != PeerId() ? fmt::format("peer {}", peer.value) : address;
  request->on_outcome =
      log_if_applied(fmt::format("removing {} to make room for a new peer, because {}", name, reason));
  return request;
}

/// Returns the standbys among `members` that have been silent for `takeover_after`, are not listed, and store
/// no replica or queue of their own.
std::vector<VoterCandidate> VoterPlanner::unneeded_standbys(const std::vector<engine::MemberInfo>& members) {
  const CatalogView& catalog = catalog_.view.catalog();
  std::vector<VoterCandidate> standbys = candidates();
  std::erase_if(standbys, [&](const VoterCandidate& one) {
    const auto traits = members_.traits_of(one.peer);
    return one.row.votes || !one.row.is_reserve || one.fitness < Fitness::replaceable || one.is_listed ||
           (traits && traits->lists_itself) || catalog.shards->names(one.peer) ||
           !std::ranges::contains(members, one.row, &engine::MemberInfo::row);
  });
  if (standbys.empty()) return standbys;
  const std::set<PeerId> homes = homes_in(catalog);
  std::erase_if(standbys, [&homes](const VoterCandidate& one) { return homes.contains(one.peer); });
  return standbys;
}

/// If that is unknown, as after all peers have restarted, this presumes what does no harm: a learner waits
/// for its vote until it has reported, and a voter keeps its vote unless it is unreachable.
bool VoterPlanner::lists_itself(const port::Server& server) const {
  if (server.id == context_.self) return context_.lists_itself;
  if (const auto traits = members_.traits_of(server.id)) return traits->lists_itself;
  return !is_voter(server) || members_.is_reachable(server.id);
}

/// A member that has not reported yet is treated as new, because only its report can show that it is not.
std::vector<VoterCandidate> VoterPlanner::candidates() {
  const Term term = catalog_.replica.group->term();
  if (std::exchange(term_, term) != term) leads_since_ = context_.now;
  const auto& desired = members_.desired();
  std::vector<VoterCandidate> out;
  for (const port::Server& server : desired_servers(desired)) {
    const engine::MemberRow& row =
        std::ranges::find(desired, server.address, &engine::MemberInfo::address)->row;
    const PeerReport* const report = catalog_.replica.raft.peers.report_of(server.id);
    const bool is_self = server.id == context_.self;
    // While a peer is being replaced by a successor at the same address, `row` describes the successor, and
    // `server` the old peer. The old peer then counts as unfit.
    out.push_back(
        {.peer = server.id,
         .row = row,
         .fitness = row.peer == server.id ? fitness_of(server) : Fitness::unfit,
         .is_new = is_self ? context_.peer_record->is_new() : report == nullptr || report->status.is_new,
         .is_listed = std::ranges::contains(context_.listed_peers, server.address),
         .lists_itself = lists_itself(server)});
  }
  return out;
}

VoteSituation VoterPlanner::situation_of(const std::vector<VoterCandidate>& members) const {
  const auto is_leaving_voter = [&](const port::Server& server) {
    return is_voter(server) && members_.is_reachable(server.id) &&
           !std::ranges::contains(members, server.id, &VoterCandidate::peer);
  };
  return {
      .members = members,
      .replicas = catalog_.view.catalog().shards->options.replicas,
      .leader = context_.self,
      .is_voter_leaving = context_.now < leave_requested_until_ ||
                          std::ranges::any_of(catalog_.view.raft(catalog_shard).members, is_leaving_voter)};
}

UniqueFunction<void(const CommandRequest&)> VoterPlanner::log_if_applied(std::string line) const {
  return [observer = context_.observer, line = std::move(line)](const CommandRequest& ended) {
    if (ended.error == errc::ok) observer->log(LogLevel::info, line);
  };
}

/// A member's silence under earlier leaders counts too, because leaders change often during deployments.
Fitness VoterPlanner::fitness_of(const port::Server& server) const {
  if (!members_.is_reachable(server.id)) {
    if (context_.now - leads_since_ < reconnect_time) return Fitness::unreachable;
    const auto silence = context_.now - members_.heard_at(server.id).value_or(leads_since_);
    if (silence >= member_gone_after) return Fitness::gone;
    return silence >= takeover_after ? Fitness::replaceable : Fitness::unreachable;
  }
  const PeerReport* const report = members_.recent_report(catalog_shard, server.id);
  const bool is_healthy = server.id == context_.self || (report != nullptr && report->status.may_lead &&
                                                         report->status.problem == port::PeerProblem::none);
  const bool is_fit =
      is_healthy && members_.stage_of(server) == port::PeerStage::member && !members_.is_drained(server.id);
  return is_fit ? Fitness::fit : Fitness::unfit;
}

}  // namespace peerq::node
