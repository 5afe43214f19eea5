#include "api/monitoring/monitor.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <string>

#include "api/admin/pending_declarations.hpp"
#include "api/deadline.hpp"
#include "api/monitoring/missing_voters.hpp"
#include "api/node_state.hpp"
#include "call/meters.hpp"
#include "call/tasks.hpp"
#include "node/cluster/takeover.hpp"
#include "node/shard/shard_runner.hpp"
#include "os/cancellation.hpp"
#include "peerq/node_access.hpp"

namespace peerq {
namespace detail {
namespace {

static_assert(LatencyHistogram::bounds_us == node::LatencyMeter::bounds_us);

LatencyHistogram histogram_of(const node::LatencyMeter& meter) {
  LatencyHistogram out;
  for (std::size_t i = 0; i < out.buckets.size(); ++i) {
    out.buckets[i] = meter.buckets[i].load(std::memory_order_relaxed);
    out.count += out.buckets[i];
  }
  out.sum = Microseconds(static_cast<std::int64_t>(meter.sum_us.load(std::memory_order_relaxed)));
  return out;
}

void add_user_metrics(const node::Meters& meters, const port::Permissions& permissions, PrincipalId viewer,
                      std::size_t max_users, Metrics& out) {
  const bool sees_all = permissions.administrator(viewer);
  for (const auto& [principal, meter] : meters.users()) {
    if (!sees_all && principal != viewer) continue;
    const UsageMetrics usage{meter->requests.load(), meter->bytes_in.load(), meter->bytes_out.load()};
    out.usage.requests += usage.requests;
    out.usage.bytes_in += usage.bytes_in;
    out.usage.bytes_out += usage.bytes_out;
    const auto user = permissions.find(principal);
    if (usage.requests == 0 || (user == nullptr && principal != PrincipalId())) continue;
    out.users.push_back({principal.value, user != nullptr ? user->name() : std::string(), usage});
  }
  if (out.users.size() > max_users) {
    std::ranges::sort(out.users, [](const UserMetrics& a, const UserMetrics& b) {
      return std::pair(b.usage.requests, a.id) < std::pair(a.usage.requests, b.id);
    });
    out.users_omitted = out.users.size() - max_users;
    out.users.resize(max_users);
  }
  std::ranges::sort(out.users, {}, &UserMetrics::name);
}

Result<void> add_shard_metrics(const ShardProbe& probe, Metrics& out) {
  auto reading = probe.read_shard();
  if (!reading) return std::move(reading).error();
  out.shards.push_back(std::move(reading->shard));
  const port::StoreUsage& usage = reading->usage;
  out.disk.used_bytes += usage.log_bytes + usage.state_bytes;
  out.disk.send_room_bytes = std::min(out.disk.send_room_bytes, usage.send_room);
  out.disk.is_slow = reading->disk.is_slow;
  out.disk.is_low = reading->disk.is_low;
  out.disk.refusals = reading->disk.refusals;
  out.links.insert(out.links.end(), reading->links.begin(), reading->links.end());
  return {};
}

/// Adds the figures that the status of a bridge depends on.
void add_bridge_source_part(QueueStatistics& sum, const QueueStatistics& part) {
  sum.ready += part.ready;
  sum.in_flight += part.in_flight;
  sum.parked_groups += part.parked_groups;
  sum.paused_groups += part.paused_groups;
  if (part.ready + part.in_flight > 0) sum.oldest_age = std::max(sum.oldest_age, part.oldest_age);
  sum.paused = sum.paused || part.paused;
  sum.window_closed = sum.window_closed || part.window_closed;
  sum.at_rate_limit = sum.at_rate_limit || part.at_rate_limit;
}

Result<Metrics> metrics_of_node(NodeState& state, const MetricsOptions& options, PrincipalId viewer = {}) {
  const os::CancellationDisabled no_cancellation;
  if (state.is_stranded()) return errc::forked;
  if (state.ended()) return errc::closed;
  auto metrics = state.monitor()->collect(
      options, viewer, deadline_after(state.core().clock().steady(), state.call_timeout()));
  return state.has_failed() ? state.failure() : std::move(metrics);
}

}  // namespace

Readiness readiness_of_node(const NodeState& state) {
  const os::CancellationDisabled no_cancellation;
  using node::Health;
  if (state.is_stranded()) return {.reason = "the node belongs to the parent of this process"};
  if (state.has_failed() && !state.ended()) return {.reason = "the node has stopped after an exception"};
  if (!state.ended() && state.monitor()->fail_if_directory_replaced())
    return {.reason = "the node has stopped because its data directory was replaced"};
  const auto not_ready = [](const char* reason) { return Readiness{.alive = true, .reason = reason}; };
  constexpr const char* no_quorum = "no quorum: this peer is not in contact with a leader";
  const auto lacks_quorum = [&](std::string reason) {
    return Readiness{.alive = true,
                     .reason = std::move(reason),
                     .without_quorum = node::leaderless_for(state.monitor()->local_node())};
  };
  // A problem of this peer must not hide the loss of the quorum, for which the SQS API refuses calls.
  const auto impaired = [&](const char* reason) {
    return state.core().reaches_leader() ? not_ready(reason)
                                         : lacks_quorum(std::string(reason) + "; " + no_quorum);
  };
  const Health health = state.ended() ? Health::closed : state.monitor()->health();
  switch (health) {
    case Health::closed: return {.reason = "the node is closed"};
    case Health::failed: return {.reason = "the node has stopped because a write to the disk failed"};
    case Health::shard_stopped: return impaired("a shard has stopped; the log says why");
    case Health::disk_full: return impaired("no disk space: the disk or `max_disk_bytes` is full");
    case Health::disk_stalled: return impaired("a write to the disk has taken more than 10 s");
    case Health::no_quorum:
    case Health::catching_up:
    case Health::good: break;
  }
  if (state.core().has_rival()) {
    return impaired(
        "members of another cluster have or had a peer at the address of one of this cluster's founders, so "
        "the cluster was formed twice; the log says what to do");
  }
  if (const char* const removal = state.core().removal_notice()) return not_ready(removal);
  if (state.core().is_outsider()) return not_ready("this peer is not a member of the cluster");
  if (health == Health::no_quorum || !state.core().reaches_leader()) return lacks_quorum(no_quorum);
  if (health == Health::catching_up)
    return not_ready("catching up: this peer is behind the leader of a shard");
  if (const char* const obstacle = state.monitor()->obstacle_to_start()) return not_ready(obstacle);
  if (!state.pending_declarations().empty())
    return not_ready("this peer is repeating the declarations that it accepted without a quorum");
  state.monitor()->peer_record().mark_ready();
  return {.alive = true, .ready = true};
}

void watch_first_readiness(NodeState& state) {
  constexpr auto interval = std::chrono::milliseconds(250);
  state.call_at(state.core().clock().steady() + interval, node::while_alive(state, [](NodeState& alive) {
                  if (readiness_of_node(alive).alive && alive.monitor()->peer_record().is_new())
                    watch_first_readiness(alive);
                }));
}

bool is_starting_peer(const NodeState& state) {
  if (state.monitor() == nullptr || state.is_stranded() || state.ended()) return false;
  const node::LocalNode& peer = state.monitor()->local_node();
  return peer.is_clustered() && !peer.root()->board()->get(catalog_shard)->caught_up_at;
}

Result<Metrics> NodeMonitor::collect(const MetricsOptions& options, PrincipalId viewer, SteadyTime deadline) {
  const auto& root = parts_.node->root();
  Metrics out;
  out.disk.send_room_bytes = port::StoreUsage().send_room;
  for (const ShardId shard : {catalog_shard, data_shard}) {
    if (auto added = add_shard_metrics({root, shard, deadline}, out); !added) return added.error();
  }
  for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
    if (auto loaded = ShardProbe{root, shard, deadline}.load_queues(); !loaded) return loaded.error();
  }
  if (!parts_.node->is_clustered()) {  // a peer does not defer this
    const auto restored = ShardProbe{root, catalog_shard, deadline}.restore_queues();
    if (!restored) return restored.error();
  }
  std::vector<ShardId> queue_shards{data_shard, interval_shard, memory_shard};
  for (const node::RunningReplica& replica : parts_.node->replicas()) {
    const ShardProbe probe{replica.runner, data_shard, deadline};
    auto added = probe.load_queues();
    if (added) added = add_shard_metrics(probe, out);
    if (added.error() == errc::closed) continue;  // it has moved to another peer
    if (!added) return added.error();
    queue_shards.push_back(replica.name.shard);
  }
  const auto catalog = parts_.node->catalog();
  {
    const std::lock_guard lock(mutex_);
    QueueReader reader(*parts_.node, [deadline] { return deadline; });
    const auto surveyed = survey_.run(reader, queue_shards, *catalog, root->environment().clock->steady(),
                                      viewer, options.max_queues, out);
    if (!surveyed) return surveyed.error();
  }
  read_bridge_sources(deadline);
  if (root->is_closing()) return errc::closed;  // the survey has left out the shards that had closed
  out.spread_shards = catalog->shards->shards.size();
  if (parts_.node->is_clustered())
    out.tolerated_failures = root->board()->get(data_shard)->tolerated_failures;
  const node::Meters& meters = *root->environment().meters;
  add_user_metrics(meters, *catalog->permissions, viewer, options.max_users, out);
  out.send_latency = histogram_of(meters.send_latency);
  out.failed_sends = meters.failed_sends.load();
  out.commit_latency = histogram_of(meters.commit_latency);
  out.checkpoint_latency = histogram_of(meters.checkpoint_latency);
  out.memory.waiting_bytes = parts_.waiting_bytes->load();
  if (parts_.measure_host) parts_.measure_host(out);
  return out;
}

void NodeMonitor::read_bridge_sources(SteadyTime deadline) {
  QueueReader reader(*parts_.node, [deadline] { return deadline; });
  const auto sources = reader.probe_of(catalog_shard).find_queues(bridges_.unwatched_sources());
  if (!sources) return;
  std::map<std::string, QueueStatistics> sums;
  for (const engine::QueueConfig& queue : *sources) {
    const auto add = [&sum = sums[queue.name]](const std::optional<QueueReading>& reading) {
      if (reading) add_bridge_source_part(sum, reading->metrics.statistics);
    };
    if (queue.shards.empty()) reader.add(engine::shard_of(queue.options.durability), queue.id, add);
    for (std::size_t part = 0; part < queue.shards.size(); ++part)
      reader.add(queue.shards[part], engine::part_id(queue, part), add);
  }
  if (!reader.read()) return;
  for (const auto& [name, sum] : sums) bridges_.note_statistics(name, sum);
}

bool NodeMonitor::fail_if_directory_replaced() const {
  if (!parts_.check_directory) return false;
  const Error error = parts_.check_directory().error();
  if (error == errc::ok) return false;
  // A visit from this thread could run a step here, and with it the application's completion handlers.
  parts_.node->environment().executor->post(port::Lane::core, [weak = std::weak_ptr(parts_.node->root()),
                                                               error] {
    const auto root = weak.lock();
    if (root == nullptr) return;
    root->visit(data_shard, [error](node::ShardRunner& shard) { shard.services.context.fail_node(error); });
  });
  return true;
}

node::Health NodeMonitor::health() {
  node::Health gravest = parts_.node->root()->check_health();
  for (const node::RunningReplica& replica : parts_.node->replicas())
    gravest = std::max(gravest, replica.runner->check_health());
  if (gravest != node::Health::good || has_caught_up_.load()) return gravest;
  if (!node::has_caught_up(*parts_.node)) return node::Health::catching_up;
  has_caught_up_.store(true);
  return gravest;
}

const char* NodeMonitor::obstacle_to_start() {
  PEERQ_ASSERT(has_caught_up_.load());
  const node::LocalNode& peer = *parts_.node;
  if (has_started_.load() || !peer.is_clustered()) return nullptr;
  // The leader's report comes first: the catalog that is read afterwards has the changes that led to it.
  const bool awaits_takeover = node::awaits_takeover(*peer.root()->board()->get(catalog_shard), peer.self());
  if (awaits_missing_voters(peer, parts_.started_without_log))
    return "a shard lacks a voter until its replica is replaced; see peerq cluster status";
  if (awaits_takeover)
    return "this peer may have to take over a vote or replicas from another; see peerq cluster status";
  has_started_.store(true);
  return nullptr;
}

}  // namespace detail

Result<Metrics> Node::metrics(const MetricsOptions& options) const {
  return detail::metrics_of_node(*state_, options);
}

Readiness Node::readiness() const { return detail::readiness_of_node(*state_); }

Result<Metrics> NodeAccess::metrics(const MetricsOptions& options) const {
  return detail::metrics_of_node(*state_, options);
}

Result<Metrics> NodeAccess::metrics_for(const UserIdentity& user, const MetricsOptions& options) const {
  return detail::metrics_of_node(*state_, options, PrincipalId(user.id));
}

Readiness NodeAccess::readiness() const { return detail::readiness_of_node(*state_); }

WallTime NodeAccess::certificate_expiry() const {
  if (state_->is_stranded() || state_->ended()) return WallTime::never();
  return state_->core().environment().meters->certificate_expiry();
}

std::uint64_t NodeAccess::refused_connections() const {
  if (state_->is_stranded() || state_->ended()) return 0;
  return state_->core().environment().meters->refused_connections.load();
}

}  // namespace peerq
