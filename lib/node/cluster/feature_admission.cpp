#include "node/cluster/feature_admission.hpp"

#include <algorithm>
#include <chrono>
#include <span>
#include <utility>
#include <vector>

#include "call/reply_queues.hpp"
#include "node/cluster/voter_planner.hpp"
#include "node/shard/peer_versions.hpp"
#include "peerq/engine/catalog/members.hpp"

namespace peerq::node {
namespace {

/// A held command is refused shortly before its deadline, so that a remote caller learns the reason instead
/// of timing out.
constexpr Milliseconds answer_margin_max{500};

/// Whether the new queue should be spread. A reply queue never is: it lives no longer than its session, and
/// stays with that session in the main store.
bool wants_own_shards(const engine::CreateQueue& create, const ShardOptions& shards) {
  const QueueOptions& options = create.options;
  if (options.durability != Durability::sync || !options.beside.empty() || is_reply_queue(create.name))
    return false;
  return options.placement == QueuePlacement::unset ? shards.spread_by_default
                                                    : options.placement == QueuePlacement::spread;
}

/// Whether new replicas may be placed on the peer. In a cluster with zones, a new peer gets no replicas until
/// it has reported whether it has a zone (R40).
bool may_get_replicas(const ShardRunner& catalog, const ClusterMembers& members, PeerId peer) {
  if (!members.is_heard(peer) || members.is_drained(peer)) return false;
  const auto has_zone = [](const engine::MemberInfo& member) { return !member.row.zone.empty(); };
  const bool is_new =
      engine::zone_of(members.desired(), peer).empty() && !catalog.view.catalog().shards->names(peer);
  return !is_new || reported_zone(catalog, peer) != nullptr ||
         std::ranges::none_of(members.desired(), has_zone);
}

/// Returns the peers among which the command places replicas.
std::span<const engine::ShardHolder> holders_in(const Request& request) {
  if (const auto* create = command_if<engine::CreateQueue>(request)) return create->holders;
  if (const auto* spread = command_if<engine::SpreadQueue>(request)) return spread->holders;
  return {};
}

/// Returns the peers that can store replicas. If a peer should get no new replicas, the list marks it as
/// unreachable, so that it is chosen only if there are too few other peers.
std::vector<engine::ShardHolder> holders_of(ShardRunner& catalog, const ClusterMembers& members) {
  const PeerId self = catalog.services.context.self;
  std::vector<engine::ShardHolder> holders;
  if (catalog.replica.group != nullptr) {
    for (const port::Server& server : catalog.replica.group->members()) {
      if (holds_shards(members.desired(), server.id))
        holders.push_back({server.id, may_get_replicas(catalog, members, server.id)});
    }
  }
  if (holders.empty()) holders.push_back({self, true});
  // A peer that was removed or replaced may still have replicas in the shard map. If such a peer is silent,
  // list it as unreachable. If it were left out, its replicas would not count as down, so a shard without a
  // majority could look healthy and be given new queues.
  for (const engine::ShardPlace& shard : catalog.view.catalog().shards->shards) {
    for (const engine::ReplicaPlace& replica : shard.replicas) {
      if (holders.size() < limits::peers_max && !holds_shards(members.desired(), replica.peer) &&
          !members.is_heard(replica.peer) &&
          !std::ranges::contains(holders, replica.peer, &engine::ShardHolder::peer))
        holders.push_back({replica.peer, false});
    }
  }
  return holders;
}

}  // namespace

bool FeatureAdmission::admit(const std::shared_ptr<CommandRequest>& request) {
  if (auto* create = std::get_if<engine::CreateQueue>(&request->body)) {
    create->holders = {};
    if (wants_own_shards(*create, catalog_.view.catalog().shards->options))
      create->holders = request->keep(holders_of(catalog_, members_));
  }
  if (auto* spread = std::get_if<engine::SpreadQueue>(&request->body))
    spread->holders = request->keep(holders_of(catalog_, members_));
  if (engine::concerns_shards(request->body) && !context_.has_replica_stores) {
    context_.results.finish(request,
                            Error(errc::not_supported, "this node's storage does not support spread queues"));
    return false;
  }
  const Error unreadable = check_peers_read(catalog_, *request);
  if (unreadable == errc::ok && !awaited_peer(*request)) return true;
  if (request->scope == Scope::users &&
      context_.results.refuse(request, catalog_.access.check_administrator(*request, "list or change users")))
    return false;
  if (request->scope == Scope::catalog &&
      context_.results.refuse(request, catalog_.access.check_catalog(context_.catalog(), *request)))
    return false;
  if (context_.results.refuse(request, unreadable)) return false;
  const auto left = std::chrono::duration_cast<Milliseconds>(request->deadline - context_.now);
  held_.push_back({request, context_.now + (left - std::min(left / 4, answer_margin_max))});
  context_.note_deadline(held_.back().refuse_at);
  return false;
}

std::optional<PeerId> FeatureAdmission::awaited_peer(const Request& request) const {
  const auto holders = holders_in(request);
  // If there are no more peers than replicas, each peer gets a replica, so the zones do not matter.
  if (holders.size() <= catalog_.view.catalog().shards->options.replicas) return std::nullopt;
  for (const engine::ShardHolder& holder : holders) {
    if (has_unrecorded_zone(catalog_, members_, holder.peer)) return holder.peer;
  }
  return std::nullopt;
}

void FeatureAdmission::poll() {
  if (held_.empty()) return;
  const bool can_wait = catalog_.replica.serves && context_.life.is_running();
  std::erase_if(held_, [&](const Held& held) {
    const auto peer = can_wait ? awaited_peer(*held.request) : std::nullopt;
    if (!peer || held.request->cancelled) {
      context_.results.hand_back(Results::Next::route, held.request);
    } else if (context_.now >= held.refuse_at) {
      context_.results.finish(held.request,
                              Error(errc::timeout, "the zone of " + context_.name_of_member(*peer) +
                                                       " is not recorded yet; try again"));
    } else {
      context_.note_deadline(held.refuse_at);
      return false;
    }
    return true;
  });
}

void FeatureAdmission::end_all() {
  for (const Held& held : std::exchange(held_, {})) context_.results.finish(held.request, errc::closed);
}

}  // namespace peerq::node
