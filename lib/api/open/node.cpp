// The composition root of a node: chooses the implementation of each port for a real process.

#include <chrono>
#include <filesystem>
#include <string>
#include <thread>
#include <vector>

#include "api/arguments.hpp"
#include "api/ending_nodes.hpp"
#include "api/node_state.hpp"
#include "api/open/make_executor.hpp"
#include "api/open/node_dependencies.hpp"
#include "api/open/peer.hpp"
#include "calendar/system_calendar.hpp"
#include "node/local_node.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/input.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/node.hpp"
#include "replication/configuration.hpp"
#include "replication/raft_factory.hpp"
#include "replication/single_replicator.hpp"
#include "runtime/system_clock.hpp"
#include "security/body_digest.hpp"
#include "security/receipt_sealer.hpp"
#include "security/system_entropy.hpp"
#include "storage/bootstrap_id.hpp"
#include "storage/disk/system_file_system.hpp"
#include "storage/lmdb/lmdb_version.hpp"
#include "storage/open_store.hpp"
#include "wire/codec.hpp"

namespace peerq {

namespace {

/// Objects that the store and the executor refer to. They must live as long as the node.
struct HostEnvironment {
  storage::SystemFileSystem file_system;
  std::shared_ptr<HostExecutor> host;
};

/// Some files are opened later, when the working directory may have changed.
std::string absolute_path(const std::string& path) {
  std::error_code failed;
  auto absolute = std::filesystem::absolute(path, failed).string();
  return failed ? path : absolute;
}

constexpr std::uint64_t max_disk_bytes_min = 1024 * 1024;

Error check(const NodeOptions& options) {
  if (options.data_dir.empty())
    return {errc::invalid_argument, "data_dir is empty; it must name a directory"};
  if (options.max_disk_bytes != 0 && options.max_disk_bytes < max_disk_bytes_min) {
    return {errc::invalid_argument, "max_disk_bytes is " + engine::size_text(options.max_disk_bytes) +
                                        ", but must be 0 (no limit) or at least " +
                                        engine::size_text(max_disk_bytes_min)};
  }
  if (options.memory_budget < limits::memory_budget_min) {
    return {errc::invalid_argument, "memory_budget is " + engine::size_text(options.memory_budget) +
                                        ", but must be at least " +
                                        engine::size_text(limits::memory_budget_min)};
  }
  if (options.max_waiting_bytes < limits::max_waiting_bytes_min) {
    return {errc::invalid_argument, "max_waiting_bytes is " + engine::size_text(options.max_waiting_bytes) +
                                        ", but must be at least " +
                                        engine::size_text(limits::max_waiting_bytes_min)};
  }
  return detail::check_timeout(options.call_timeout);
}

Result<void> open_directory(const port::StoreOptions& options, detail::NodeDependencies& parts,
                            const std::shared_ptr<HostEnvironment>& environment) {
  auto store = storage::open_store(options, environment->file_system, *parts.entropy, *parts.observer);
  if (!store) return std::move(store).error();
  parts.store = std::move(*store);
  parts.keep_alive = environment;
  return {};
}

ClusterOptions with_standard_addresses(ClusterOptions options) {
  const auto standard = [uses_tls = !options.tls.certificate_file.empty()](const std::string& address) {
    return detail::input::standard_address(address, uses_tls);
  };
  options.address = standard(options.address);
  options.listen = standard(options.listen);
  for (std::string& peer : options.peers) peer = standard(peer);
  for (const auto& [address, local] : std::exchange(options.local_addresses, {}))
    options.local_addresses.emplace(standard(address), standard(local));
  return options;
}

Result<Node> open_peer(const ClusterOptions& options, port::StoreOptions store_options,
                       detail::NodeDependencies& parts, const std::shared_ptr<HostEnvironment>& environment) {
  if (auto supported = replication::check_raft(); !supported) return supported.error();
  if (auto supported = storage::check_lmdb_version(); !supported) return supported.error();
  store_options.opens_damaged = true;
  auto peer = detail::PeerOpening::begin(options);
  if (!peer) return std::move(peer).error();
  if (auto found = peer->bootstrap(parts, store_options); !found) return found.error();
  if (auto opened = open_directory(store_options, parts, environment); !opened) return opened.error();
  storage::remove_bootstrap_id(store_options.directory);
  if (auto prepared = peer->prepare(*parts.store); !prepared) return prepared.error();
  if (auto joined = peer->join(parts); !joined) return joined.error();
  auto node = detail::assemble(std::move(parts));
  if (!node) return node;
  if (auto serving = os::catch_shortage([&] { return peer->serve(); }); !serving) return serving.error();
  return node;
}

Result<void> start_threads(detail::NodeDependencies& parts, const HostEnvironment& environment) {
  auto executor = detail::make_executor(environment.host, parts.observer);
  if (!executor) return std::move(executor).error();
  parts.executor = std::move(*executor);
  return {};
}

/// Starts threads only after the directory is locked: a fork of the process that holds it may be unable to
/// start any.
Result<Node> open_standalone(const port::StoreOptions& options, detail::NodeDependencies parts,
                             const std::shared_ptr<HostEnvironment>& environment) {
  if (auto opened = open_directory(options, parts, environment); !opened) return opened.error();
  const auto members = detail::members_of(parts.store->log());
  if (!members) return members.error();
  if (members->damage.code != errc::ok) return members->damage;
  if (members->is_empty || (!members->peers.empty() && !members->is_standalone())) {
    return Error(errc::invalid_argument,
                 options.directory +
                     " belongs to a peer of a cluster and cannot be opened as a single node; "
                     "connect to the running peer, or open it with NodeOptions::cluster");
  }
  if (auto started = start_threads(parts, *environment); !started) return started.error();
  return detail::assemble(std::move(parts));
}

/// Adds advice to an error about corruption that the peer cannot repair in place.
Error with_recovery_advice(Error error, const std::string& address) {
  if (error.code != errc::corrupt) return error;
  error.detail += "; if the cluster has other peers, run \"peerq cluster replace " + address + " " + address +
                  "\" against one of them, then start this one as a new peer on an empty directory";
  return error;
}

/// Opens the replica of a replicated shard. A replica with a corrupt log is kept, so that it can be rebuilt.
Result<void> open_raft_group(const node::NodeResources& resources, ShardId id, port::Entropy& entropy,
                             std::size_t cache_bytes, node::ShardParts& shard) {
  port::Store& store = *resources.store;
  const port::StateMachine& machine =
      id == catalog_shard ? static_cast<port::StateMachine&>(store.catalog()) : store.queues(id);
  const replication::RaftOptions options{.shard = id,
                                         .self = store.identity().peer,
                                         .seed = static_cast<std::uint32_t>(entropy.number()),
                                         .election_timeout = resources.election_timeout,
                                         .cache_bytes_max = cache_bytes,
                                         // Each peer checks logins and rights in its own copy.
                                         .announces_commits = id == catalog_shard,
                                         .applied = machine.applied()};
  auto opened = replication::open_raft(store.log(), options, resources.clock->steady(), shard.first_update);
  shard.damage = std::move(opened.error);
  if (opened.replica == nullptr) return shard.damage;
  shard.group = opened.replica.get();
  shard.replicator = std::move(opened.replica);
  return {};
}

/// Opens all shards, indexed by shard id. In a cluster, the durable ones are replicated.
Result<std::vector<node::ShardParts>> open_shards(const node::NodeResources& resources,
                                                  const node::ReopenShard& open_replicated) {
  using node::Persistence;
  std::vector<node::ShardParts> shards(shard_count);
  shards[catalog_shard.value] = {.name = "catalog"};
  shards[data_shard.value] = {.name = "data"};
  shards[interval_shard.value] = {.name = "interval", .persistence = Persistence::interval};
  shards[memory_shard.value] = {.name = "memory", .persistence = Persistence::memory};
  for (const ShardId id : {catalog_shard, data_shard, interval_shard}) {
    node::ShardParts& shard = shards[id.value];
    const bool is_durable = shard.persistence == Persistence::durable;
    if (resources.network != nullptr && is_durable) {
      if (auto opened = open_replicated(resources, id, shard); !opened) return std::move(opened).error();
      continue;
    }
    auto found = resources.store->log().state(id);
    if (!found) return std::move(found).error();
    shard.replicator = replication::make_single_replicator(
        *found, {.shard = id, .acknowledge_before_durable = !is_durable, .volatile_log = false});
  }
  shards[memory_shard.value].replicator = replication::make_single_replicator(
      {}, {.shard = memory_shard, .acknowledge_before_durable = false, .volatile_log = true});
  return shards;
}

}  // namespace

namespace detail {

SharedBytes initial_configuration() {
  return replication::encode_configuration({{.id = PeerId(1),
                                             .address = std::string(standalone_address),
                                             .role = replication::ServerRole::voter}});
}

Result<Node> assemble(NodeDependencies parts) {
  const port::Identity identity = parts.store->identity();
  auto sealer = security::make_receipt_sealer(identity.receipt_key);
  node::NodeResources resources;
  resources.clock = std::move(parts.clock);
  resources.executor = parts.executor;
  resources.codec = wire::make_codec();
  resources.digest = security::make_body_digest();
  resources.calendar = parts.calendar ? parts.calendar : calendar::make_calendar();
  resources.observer = std::move(parts.observer);
  resources.store = std::move(parts.store);
  resources.max_waiting_bytes = parts.max_waiting_bytes;
  resources.network = std::move(parts.network);
  resources.election_timeout = parts.election_timeout;
  resources.entry_versions = parts.entry_versions;
  const node::ReopenShard reopen = [entropy = parts.entropy, cache = parts.log_cache_bytes](
                                       const node::NodeResources& own, ShardId id, node::ShardParts& shard) {
    return open_raft_group(own, id, *entropy, cache, shard);
  };
  auto shards = open_shards(resources, reopen);
  if (!shards) return std::move(shards).error();
  auto core = std::make_shared<node::LocalNode>(std::move(resources), std::move(*shards), reopen);
  std::shared_ptr<node::Service> service = core;
  if (parts.make_service) service = parts.make_service(core);
  auto recovered = core->recover();
  auto state = std::make_shared<NodeState>(NodeStateDependencies{.core = std::move(service),
                                                                 .executor = std::move(parts.executor),
                                                                 .sealer = std::move(sealer),
                                                                 .entropy = std::move(parts.entropy),
                                                                 .keep_alive = std::move(parts.keep_alive),
                                                                 .real_time = parts.real_time,
                                                                 .identity = identity,
                                                                 .call_timeout = parts.call_timeout});
  if (!recovered) {
    state->discard();
    return std::move(recovered).error();
  }
  return Access::node(std::move(state));
}

}  // namespace detail

namespace {

Result<Node> open_once(const NodeOptions& options) {
  detail::NodeDependencies parts;
  parts.observer = options.observer != nullptr ? options.observer : std::make_shared<Observer>();
  parts.clock = runtime::make_system_clock();
  parts.entropy = security::make_system_entropy();
  auto environment = std::make_shared<HostEnvironment>();
  environment->host = options.executor;
  port::StoreOptions store_options{.directory = absolute_path(options.data_dir),
                                   .max_disk_bytes = options.max_disk_bytes,
                                   .memory_budget = options.memory_budget,
                                   .initial_configuration = detail::initial_configuration()};
  parts.max_waiting_bytes = options.max_waiting_bytes;
  parts.real_time = true;
  parts.call_timeout = options.call_timeout;
  if (!options.cluster) return open_standalone(store_options, std::move(parts), environment);
  if (auto started = start_threads(parts, *environment); !started) return started.error();
  const ClusterOptions cluster = with_standard_addresses(*options.cluster);
  auto peer = open_peer(cluster, std::move(store_options), parts, environment);
  // No node took ownership of the executor. One of its tasks may hold the last other reference, and a thread
  // cannot join itself.
  if (!peer && parts.executor != nullptr) parts.executor->stop();
  if (!peer) return with_recovery_advice(std::move(peer).error(), cluster.address);
  return peer;
}

}  // namespace

/// The directory may be locked by a node that was just destroyed, which is worth waiting for.
Result<Node> Node::open(const NodeOptions& options) {
  constexpr auto ending_node_wait = std::chrono::seconds(5);
  constexpr auto ending_node_poll = std::chrono::milliseconds(10);
  if (Error error = check(options); error.code != errc::ok) return error;
  const auto deadline = std::chrono::steady_clock::now() + ending_node_wait;
  for (;;) {
    const bool may_wait = detail::EndingNodes::any() && std::chrono::steady_clock::now() < deadline;
    auto node = open_once(options);
    if (node || node.error() != errc::data_dir_locked || !may_wait) return node;
    std::this_thread::sleep_for(ending_node_poll);
  }
}

}  // namespace peerq
