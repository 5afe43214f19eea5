#include "node/routing/shard_monitor.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/shard_errors.hpp"
#include "call/tasks.hpp"
#include "peerq/engine/catalog/shard_changes.hpp"

namespace peerq::routing {
namespace {

constexpr auto shard_check_interval = std::chrono::milliseconds(200);
/// How long an outage must last before the shard enters each state. The first probe is sent one check after
/// the outage begins, so a prompt answer ends the outage before the shard becomes `suspect`.
constexpr auto suspect_after = 2 * shard_check_interval;
constexpr auto down_after = std::chrono::seconds(1);
constexpr auto unavailable_after = std::chrono::seconds(3);
/// How long an outage must last before it is logged. This is longer than `unavailable_after`, because the
/// shard may only be slow to start. A shard that is `down` is logged at once.
constexpr auto log_unavailable_after = std::chrono::seconds(8);
constexpr auto shard_probe_timeout = std::chrono::seconds(10);

ShardState state_after(std::chrono::nanoseconds age, bool lacks_majority) {
  if (lacks_majority && age >= down_after) return ShardState::down;
  if (age >= unavailable_after) return ShardState::unavailable;
  return age >= suspect_after ? ShardState::suspect : ShardState::available;
}

/// Returns whether the leader answered the probe and reaches a majority of the voters. An answer alone is not
/// enough, because the leader of an idle shard remains leader for some seconds after it has lost its
/// followers.
bool has_working_leader(const node::QueryOf<node::ReadShard>& probe) {
  if (probe.error != errc::ok) return false;
  const auto& replicas = probe.result.replicas;
  const auto answers = [](const port::ReplicaView& replica) {
    return replica.votes && replica.reachability == port::Reachability::reachable;
  };
  return 2 * std::ranges::count_if(replicas, answers) >
         std::ranges::count_if(replicas, &port::ReplicaView::votes);
}

}  // namespace

void ShardMonitor::poll() {
  if (!is_connected_ || is_closed_ || router_.catalog()->shards->shards.empty()) return;
  if (is_scheduled_.exchange(true)) return;
  router_.environment().executor->set_timer(this, router_.now() + shard_check_interval,
                                            node::while_alive(*this, &ShardMonitor::check_all));
}

ShardState ShardMonitor::state_of(ShardId shard) const {
  if (!has_outages_) return ShardState::available;
  const std::lock_guard lock(mutex_);
  const auto found = outages_.find(shard);
  return found != outages_.end() ? found->second.state : ShardState::available;
}

bool ShardMonitor::is_down(ShardId shard) const {
  if (state_of(shard) != ShardState::down) return false;
  const auto map = router_.catalog()->shards;
  const engine::ShardPlace* const place = map->find(shard);
  return place != nullptr && lacks_majority(*place);
}

std::uint64_t ShardMonitor::suspect_parts(const engine::QueueConfig& queue) const {
  static_assert(limits::partitions_max <= 64);
  std::uint64_t parts = 0;
  for (std::size_t part = 0; has_outages_ && part < queue.shards.size(); ++part) {
    if (state_of(queue.shards[part]) != ShardState::available) parts |= std::uint64_t{1} << part;
  }
  return parts;
}

Error ShardMonitor::error_for(ShardId shard) const {
  return state_of(shard) == ShardState::down ? node::shard_down(shard) : node::shard_unavailable(shard);
}

/// Returns whether this peer leads the root, or is connected to the root's leader. If not, this peer is
/// itself cut off, and must not declare any shard `down`. The applications that are connected to it will move
/// to another peer.
bool ShardMonitor::reaches_root() const {
  if (router_.node().root()->serves_queues()) return true;
  const auto leader = router_.root_route().leader();
  return leader && is_connected_(leader->id);
}

bool ShardMonitor::lacks_majority(const engine::ShardPlace& place) const {
  const auto is_up = [this](PeerId peer) { return peer == router_.node().self() || is_connected_(peer); };
  return !engine::count_voters(place, is_up).has_majority();
}

/// Returns the peers that have a replica of the shard but no connection to this peer. If this peer is
/// connected to none of the shard's other replicas, returns an empty list instead, so that the forwarding
/// client still has peers to try.
std::vector<PeerId> ShardMonitor::peers_to_skip(const engine::ShardPlace& place) const {
  std::vector<PeerId> unconnected;
  bool has_choice = false;
  for (const engine::ReplicaPlace& replica : place.replicas) {
    if (replica.peer == router_.node().self()) continue;
    if (is_connected_(replica.peer)) {
      has_choice = true;
    } else {
      unconnected.push_back(replica.peer);
    }
  }
  return has_choice ? unconnected : std::vector<PeerId>();
}

void ShardMonitor::check_all() {
  if (is_closed_) return;
  const auto map = router_.catalog()->shards;
  const bool is_root_reachable = reaches_root();
  for (const engine::ShardPlace& place : map->shards) check(place, is_root_reachable);
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(outages_, [&map](const auto& one) { return map->find(one.first) == nullptr; });
    has_outages_ = !outages_.empty();
  }
  is_scheduled_ = false;
  poll();
}

void ShardMonitor::check(const engine::ShardPlace& place, bool is_root_reachable) {
  const auto route = router_.find_route(place.id);
  const bool is_minority = is_root_reachable && lacks_majority(place);
  const bool has_symptom = is_minority || (route != nullptr && route->finds_no_leader());
  if (route != nullptr) route->skip_peers(has_symptom ? peers_to_skip(place) : std::vector<PeerId>());
  const SteadyTime now = router_.now();

  std::unique_lock lock(mutex_);
  const auto found = outages_.find(place.id);
  if (found == outages_.end()) {
    if (has_symptom) outages_.emplace(place.id, Outage{.since = now});
    return;
  }
  Outage& outage = found->second;
  // If the symptom is gone and no warning was logged, end the outage without waiting for the probe. At a busy
  // leader, the probe may be queued behind many other calls.
  if (!has_symptom && !outage.is_logged) {
    outages_.erase(found);
    return;
  }
  outage.state = state_after(now - outage.since, is_minority);
  const bool gives_up = outage.state == ShardState::down;
  const bool is_worth_logging =
      gives_up || (is_root_reachable && now - outage.since >= log_unavailable_after);
  const bool logs = is_worth_logging && !std::exchange(outage.is_logged, true);
  const bool probes = !std::exchange(outage.is_probing, true);
  lock.unlock();

  if (logs) {
    router_.environment().observer->log(
        LogLevel::warning,
        fmt::format("shard {} is unavailable, with parts of {} {}: {}", place.id.value, place.queues,
                    place.queues == 1 ? "queue" : "queues", error_for(place.id).detail));
  }
  if (gives_up && route != nullptr) route->give_up(node::shard_down(place.id));
  if (probes) probe(place.id);
}

/// Sends two queries to the shard: `CountAvailable` wakes it, and `ReadShard` returns its status.
/// The status query alone would leave an idle shard idle, and an idle shard takes many seconds to replace a
/// lost leader. Ordinary calls would wake the shard too, but they avoid it during an outage.
void ShardMonitor::probe(ShardId shard) {
  const auto make_question = [this, shard](auto asked) {
    auto query = node::make_query(std::move(asked));
    query->shard = shard;
    query->deadline = router_.now() + shard_probe_timeout;
    query->inline_done = query->is_background = true;
    return query;
  };
  router_.send(make_question(node::CountAvailable{}));
  const auto query = make_question(node::ReadShard{});
  query->on_done = [self = shared_from_this(), shard](node::Request& ended) {
    self->probed(shard, has_working_leader(ended.get<node::QueryOf<node::ReadShard>>()));
  };
  router_.send(query);
}

void ShardMonitor::probed(ShardId shard, bool has_leader) {
  std::unique_lock lock(mutex_);
  const auto found = outages_.find(shard);
  if (found == outages_.end()) return;
  found->second.is_probing = false;
  if (!has_leader) return;
  const bool was_logged = found->second.is_logged;
  outages_.erase(found);
  lock.unlock();
  if (was_logged)
    router_.environment().observer->log(LogLevel::info,
                                        fmt::format("shard {} is available again", shard.value));
}

}  // namespace peerq::routing
