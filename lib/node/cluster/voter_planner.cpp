#include "cluster/voter_planner.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <set>
#include <string>
#include <utility>

#include "cluster/feature_admission.hpp"
#include "peerq/engine/catalog/members.hpp"

namespace peerq::node {
namespace {

using VoterCandidates = std::span<const VoterCandidate>;

/// How long a voter is unreachable before a reserve takes its vote.
constexpr auto voter_gone_after = std::chrono::minutes(10);

/// How many voters other than `except` would be lost together with `member`.
std::ptrdiff_t voters_beside(const VoterCandidate& member, VoterCandidates members, PeerId except) {
  return std::ranges::count_if(members, [&](const VoterCandidate& other) {
    return other.row.votes && other.peer != except && engine::is_same_zone(other.row.zone, member.row.zone);
  });
}

/// The fit learner with `quality` whose zone has the fewest voters other than `except`, or null.
const VoterCandidate* best_learner(VoterCandidates members, bool engine::MemberRow::*quality, PeerId except) {
  const VoterCandidate* best = nullptr;
  for (const VoterCandidate& one : members) {
    if (one.row.votes || !(one.row.*quality) || one.fitness != Fitness::fit) continue;
    if (best == nullptr || voters_beside(one, members, except) < voters_beside(*best, members, except))
      best = &one;
  }
  return best;
}

/// Each change lowers the sum of the squared numbers of voters per zone, so they end. It can wait, and does
/// while any voter is unfit, such as the one that the last change has promoted.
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
  const VoterCandidate* const learner =
      best_learner(members, &engine::MemberRow::holds_shards, crowded->peer);
  if (learner == nullptr || voters_beside(*learner, members, crowded->peer) >= most) return std::nullopt;
  return VoterChange{learner->peer, crowded->peer};
}

}  // namespace

std::optional<VoterChange> plan_voters(std::span<const VoterCandidate> members, std::size_t replicas,
                                       PeerId leader) {
  const auto votes = [](const VoterCandidate& one) { return one.row.votes; };
  const auto voters = static_cast<std::size_t>(std::ranges::count_if(members, votes));
  const auto gone = std::ranges::find_if(
      members, [&](const auto& one) { return votes(one) && one.fitness == Fitness::gone; });
  // Four voters survive no more failures than three.
  if (gone != members.end() || voters < replicas || voters == 4) {
    const PeerId voter = gone != members.end() ? gone->peer : PeerId();
    if (const VoterCandidate* const reserve = best_learner(members, &engine::MemberRow::is_reserve, voter))
      return VoterChange{reserve->peer, voter};
  }
  return spread_voters(members, leader);
}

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
         engine::validate_peer_zone(*zone) == errc::ok &&
         known_entry_version(catalog) >= engine::entry_version_zones;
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
  const Term term = catalog_.replica.group->term();
  if (std::exchange(term_, term) != term) leads_since_ = context_.now;
  if (known_entry_version(catalog_) < engine::entry_version_zones) return nullptr;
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
  const auto servers = desired_servers(desired);
  std::vector<VoterCandidate> candidates;
  for (const port::Server& server : servers) {
    const engine::MemberRow& row =
        std::ranges::find(desired, server.address, &engine::MemberInfo::address)->row;
    // The row of a peer that is being replaced at its address belongs to its successor.
    candidates.push_back({server.id, row, row.peer == server.id ? fitness_of(server) : Fitness::unfit});
  }
  const auto change =
      plan_voters(candidates, catalog_.view.catalog().shards->options.replicas, context_.self);
  if (!change) return nullptr;
  if (change->voter == PeerId()) {
    auto request =
        make_command(engine::ChangeMembers{.verb = engine::MemberVerb::promote, .peer = change->learner});
    request->on_outcome = log_if_applied(
        fmt::format("promoting peer {}, because the cluster needs another voter", change->learner.value));
    return request;
  }
  auto request =
      make_command(engine::ChangeMembers{.verb = engine::MemberVerb::pass_vote,
                                         .peer = change->voter,
                                         .address = find_server(servers, change->learner)->address});
  const char* const reason =
      members_.is_heard(change->voter) ? "to spread the voters over the zones" : "which is unreachable";
  request->on_outcome = log_if_applied(fmt::format("peer {} becomes a voter in place of peer {}, {}",
                                                   change->learner.value, change->voter.value, reason));
  return request;
}

UniqueFunction<void(const CommandRequest&)> VoterPlanner::log_if_applied(std::string line) const {
  return [observer = context_.observer, line = std::move(line)](const CommandRequest& ended) {
    if (ended.error == errc::ok) observer->log(LogLevel::info, line);
  };
}

Fitness VoterPlanner::fitness_of(const port::Server& server) const {
  if (!members_.is_heard(server.id)) {
    const SteadyTime since = std::max(leads_since_, members_.heard_at(server.id).value_or(leads_since_));
    return context_.now - since >= voter_gone_after ? Fitness::gone : Fitness::unfit;
  }
  const PeerReport* const report = members_.recent_report(catalog_shard, server.id);
  const bool is_healthy = server.id == context_.self || (report != nullptr && report->status.may_lead &&
                                                         report->status.problem == port::PeerProblem::none);
  const bool is_fit =
      is_healthy && members_.stage_of(server) == port::PeerStage::member && !members_.is_drained(server.id);
  return is_fit ? Fitness::fit : Fitness::unfit;
}

}  // namespace peerq::node
