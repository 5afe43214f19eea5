#include "api/open/shards.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

#include "adapters/replication/configuration.hpp"
#include "adapters/replication/raft_factory.hpp"
#include "adapters/replication/single_replicator.hpp"
#include "api/monitoring/audit_log.hpp"
#include "api/open/bootstrap.hpp"
#include "call/guard/exception_guard.hpp"
#include "node/cluster/replica_manager.hpp"
#include "peerq/port/replica_stores.hpp"
#include "repair/new_epoch.hpp"

namespace peerq::detail {

namespace {

using node::Persistence;

/// One replica uses at most the memory budget divided by this. Its disk reserves are scaled likewise.
constexpr std::size_t replica_shares = limits::replicas_per_peer_default;

/// `RaftOptions::cache_bytes_max` and `RaftOptions::cache_share`.
struct LogCache {
  std::size_t bytes = 0;
  std::function<std::size_t()> share = nullptr;
};

/// Counts a replica among those that divide a cache, for as long as it exists. **Thread** any.
class CacheShare {
 public:
  using Count = std::shared_ptr<std::atomic<std::size_t>>;

  CacheShare(std::size_t total_bytes, Count replicas) noexcept
      : total_bytes_(total_bytes), replicas_(std::move(replicas)) {
    ++*replicas_;
  }
  CacheShare(const CacheShare&) = delete;
  CacheShare& operator=(const CacheShare&) = delete;
  ~CacheShare() { --*replicas_; }

  std::size_t bytes() const noexcept { return total_bytes_ / replicas_->load(std::memory_order_relaxed); }

 private:
  const std::size_t total_bytes_;
  const Count replicas_;
};

/// Opens the replica of a replicated shard. A replica with a corrupt log is kept, so that it can be rebuilt.
Result<void> open_raft_group(const node::NodeResources& resources, ShardId id, port::Entropy& entropy,
                             const LogCache& cache, node::ShardParts& shard) {
  port::Store& store = *resources.store;
  const port::StateMachine& machine =
      id == catalog_shard ? static_cast<port::StateMachine&>(store.catalog()) : store.queues(id);
  const replication::RaftOptions options{.shard = id,
                                         .self = store.identity().peer,
                                         .seed = static_cast<std::uint32_t>(entropy.number()),
                                         .election_timeout = resources.election_timeout,
                                         .cache_bytes_max = cache.bytes,
                                         // Each peer checks logins and rights in its own copy.
                                         .announces_commits = id == catalog_shard,
                                         .applied = machine.applied(),
                                         .cache_share = cache.share};
  auto opened = replication::open_raft(store.log(), options, resources.clock->steady(), shard.first_update);
  shard.damage = std::move(opened.error);
  if (opened.replica == nullptr) return shard.damage;
  shard.group = opened.replica.get();
  shard.replicator = std::move(opened.replica);
  return {};
}

/// In a cluster, the durable shards are replicated.
Result<void> open_replicator(const node::NodeResources& resources, ShardId id,
                             const node::ReopenShard& open_replicated, node::ShardParts& shard) {
  const bool is_durable = shard.persistence == Persistence::durable;
  const bool is_memory = shard.persistence == Persistence::memory;
  if (resources.network != nullptr && is_durable) return open_replicated(resources, id, shard);
  auto found = is_memory ? port::ShardLogState() : resources.store->log().state(id);
  if (!found) return std::move(found).error();
  shard.replicator = replication::make_single_replicator(
      *found,
      {.shard = id, .acknowledge_before_durable = !is_durable && !is_memory, .volatile_log = is_memory});
  return {};
}

/// A store is created with a first entry, but a replica that joins must start with an empty log.
Result<void> clear_placeholder(port::Log& log, const SharedBytes& placeholder) {
  const auto state = log.state(data_shard);
  if (!state) return state.error();
  if (state->first != LogIndex(1) || state->last != LogIndex(1)) return {};
  bool is_placeholder = false;
  auto read = log.read(data_shard, state->first, state->last, [&](const port::LogRecord& record) {
    is_placeholder = std::ranges::equal(record.body.bytes(), placeholder.bytes());
    return Result<void>();
  });
  if (!read || !is_placeholder) return read;
  return clear_initial_log(log, {data_shard});
}

/// `options` has the root's identity.
Result<std::shared_ptr<port::Store>> open_replica_store(port::ReplicaStores& stores,
                                                        port::StoreOptions options,
                                                        const engine::ShardPlace& place, ReplicaId replica,
                                                        WallTime now) {
  const PeerId self = port::member_id(replica);
  const bool is_founder = std::ranges::contains(place.founders, replica, &engine::ReplicaPlace::id);
  options.identity->peer = self;
  const port::Server joining{self, std::string(joining_address), port::ServerRole::standby};
  const auto servers = is_founder ? node::servers_of(place.founders) : std::vector<port::Server>(1, joining);
  options.initial_configuration = replication::encode_configuration(servers);
  if (const engine::ReplicaPlace* const origin = place.origin(); is_founder && origin != nullptr) {
    const port::EpochWrites begin = replica_epoch(node::servers_of(place.founders).front(), now);
    Error error = stores.inherit({place.id, replica}, origin->id, options, begin).error();
    if (error == errc::corrupt && origin->id != ReplicaId()) {
      error.detail = fmt::format(
          "the recovery cannot continue from replica {}: {}; stop this peer and run peerq salvage on its "
          "data directory before recover-shard --give-up, which deletes that replica",
          origin->id.value, error.detail);
    }
    if (error != errc::ok) return error;
  }
  auto store = stores.open({place.id, replica}, options);
  if (!store) return std::move(store).error();
  const port::Identity& found = (*store)->identity();
  if (found.peer != self || found.cluster != options.identity->cluster)
    return Error(errc::corrupt, "its directory belongs to another replica or another cluster");
  if (auto cleared =
          is_founder ? Result<void>() : clear_placeholder((*store)->log(), options.initial_configuration);
      !cleared)
    return std::move(cleared).error();
  return std::shared_ptr<port::Store>(std::move(*store));
}

/// The result is the root, or a replica if `resources.spread` is set.
Result<std::shared_ptr<node::StoreRunner>> make_store_runner(std::shared_ptr<node::Scheduler> scheduler,
                                                             node::NodeResources resources,
                                                             std::shared_ptr<port::Entropy> entropy,
                                                             LogCache cache) {
  const node::ReopenShard reopen = [entropy = std::move(entropy), cache = std::move(cache)](
                                       const node::NodeResources& own, ShardId id, node::ShardParts& shard) {
    return open_raft_group(own, id, *entropy, cache, shard);
  };
  std::vector<node::ShardParts> shards;
  if (resources.spread != nullptr) {
    shards.push_back({.name = fmt::format("data-{}", resources.spread->shard.value)});
  } else {
    shards.push_back({.name = "catalog"});
    shards.push_back({.name = "data"});
    shards.push_back({.name = "interval", .persistence = Persistence::interval});
    shards.push_back({.name = "memory", .persistence = Persistence::memory});
  }
  ShardId id = resources.spread != nullptr ? data_shard : catalog_shard;
  for (node::ShardParts& shard : shards) {
    if (auto opened = open_replicator(resources, ShardId(id.value++), reopen, shard); !opened)
      return std::move(opened).error();
  }
  auto made = std::make_shared<node::StoreRunner>(std::move(scheduler), std::move(resources),
                                                  std::move(shards), reopen);
  // Before anything else owns the runner, and may keep its store open after an exception.
  if (const auto& guard = made->environment().guard)
    guard->on_discard(made, [](node::StoreRunner& failed) { failed.discard(); });
  return made;
}

/// `resources` are those of the root, without its store.
placement::ReplicaFactory replica_factory(const NodeDependencies& parts, node::NodeResources resources,
                                          const std::shared_ptr<node::Scheduler>& scheduler,
                                          node::StoreRunner& root) {
  const SpreadDependencies& spread = *parts.replicas;
  port::StoreOptions options = spread.store_options;
  options.memory_budget =
      std::max<std::size_t>(options.memory_budget / replica_shares, limits::memory_budget_min);
  options.opens_damaged = resources.network != nullptr;
  options.identity = root.store().identity();
  options.has_only_data = true;
  auto open_store = [stores = spread.stores, options, clock = resources.clock](
                        const engine::ShardPlace& place, ReplicaId replica) {
    return open_replica_store(*stores, options, place, replica, clock->wall());
  };

  resources.has_replica_stores = false;
  auto make_replica =
      [resources = std::move(resources), scheduler, self = options.identity->peer, board = root.board(),
       make_lanes = spread.make_executor, entropy = parts.entropy, cache_bytes = parts.log_cache_bytes,
       replicas = std::make_shared<std::atomic<std::size_t>>(0)](
          port::ReplicaName name, std::shared_ptr<port::Store> store) -> Result<node::RunningReplica> {
    node::RunningReplica replica{.name = name, .runner = nullptr, .lanes = make_lanes(), .network = nullptr};
    if (resources.network != nullptr)
      replica.network = std::make_shared<node::ReplicaNetwork>(resources.network, name);
    node::NodeResources own = resources;
    own.own_lanes = replica.lanes;
    own.store = std::move(store);
    own.network = replica.network;
    own.spread = std::make_shared<node::SpreadReplica>(node::SpreadReplica{name.shard, self, board});
    const auto share = std::make_shared<CacheShare>(cache_bytes, replicas);
    auto runner = make_store_runner(scheduler, std::move(own), entropy,
                                    {cache_bytes / 2, [share] { return share->bytes(); }});
    if (!runner) return std::move(runner).error();
    replica.runner = std::move(*runner);
    return replica;
  };
  return {spread.stores, std::move(open_store), std::move(make_replica)};
}

}  // namespace

Result<std::shared_ptr<NodeService>> make_node_service(node::NodeResources resources,
                                                       NodeDependencies& parts) {
  const auto scheduler = std::make_shared<node::Scheduler>(resources);
  const auto root = make_store_runner(scheduler, resources, parts.entropy, {parts.log_cache_bytes});
  if (!root) return root.error();
  resources.store = nullptr;
  const auto local = std::make_shared<node::LocalNode>(scheduler, *root, resources.network != nullptr);
  enable_audit_log(local);
  const auto router = std::make_shared<routing::Router>(local, std::exchange(parts.forwarding, {}));
  std::optional<ShardManagement> shards;
  if (parts.replicas) {
    const auto executor = parts.replicas->make_executor();
    shards = {executor,
              std::make_shared<placement::ReplicaKeeper>(
                  router, executor, replica_factory(parts, std::move(resources), scheduler, **root)),
              std::make_shared<placement::Balancer>(router, executor), parts.replicas->stop_threads,
              parts.replicas->ensure_thread};
  }
  return NodeService::make(router, std::move(parts.connections), std::move(shards));
}

}  // namespace peerq::detail
