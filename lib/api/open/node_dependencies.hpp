#pragma once
// The dependencies of a node. The test kit supplies simulated ones.

#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "node/call/node_budgets.hpp"
#include "node/call/peer_record.hpp"
#include "node/routing/shard_route.hpp"
#include "os/testkit_api.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/node.hpp"
#include "peerq/port/calendar.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/clock_records.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::detail {

class PeerConnections;

/// What a node needs to store spread queues.
struct SpreadDependencies {
  std::shared_ptr<port::ReplicaStores> stores;
  /// The limits of the whole node.
  port::StoreOptions store_options;
  /// Returns an executor with lanes of its own.
  std::function<std::shared_ptr<port::Executor>()> make_executor;
  /// See `ShardManagement`.
  std::function<void()> stop_threads = nullptr;
  std::function<bool()> ensure_thread = nullptr;
};

struct NodeDependencies {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<Observer> observer;
  std::shared_ptr<port::Entropy> entropy;
  /// The guard of `executor`; null in a simulation.
  std::shared_ptr<node::ExceptionGuard> guard = nullptr;
  std::unique_ptr<port::Store> store;
  /// Objects that must live as long as the node, such as the host's executor and the file system.
  std::shared_ptr<void> keep_alive;
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  /// True if the clock advances by itself and the executor has threads; false in a simulation.
  bool real_time = false;
  /// See NodeOptions.
  Milliseconds call_timeout = limits::timeout_default;
  /// Time zone data; null selects the system's.
  std::shared_ptr<const port::Calendar> calendar = nullptr;
  /// Without it, spread queues are not supported.
  std::optional<SpreadDependencies> spread = {};
  node::NodeBudgets budgets = {};
  /// Adds the figures of the file system and the process, and the limits on them. Null in a simulation.
  std::function<void(Metrics&)> measure_host = nullptr;
  /// See `node::NodeResources`.
  std::shared_ptr<port::ClockRecords> clock_records = nullptr;
  std::function<std::uint64_t(std::uint64_t)> floor_of_copy = nullptr;
  std::function<std::optional<port::DiskUsage>()> measure_disk = nullptr;
  std::function<void()> trim_heap = nullptr;
  WallTime upgrade_time = {};
  /// Fails if another directory has taken the place of the data directory. Null in a simulation.
  std::function<Result<void>()> check_directory = nullptr;

  // Only for a member of a cluster.

  /// Null for a standalone node.
  std::shared_ptr<port::PeerNetwork> network = nullptr;
  Milliseconds election_timeout{300};
  /// See `ClusterOptions::zone`.
  std::string zone = {};
  /// See `node::NodeResources`.
  std::vector<std::string> listed_peers = {};
  bool lists_itself = false;
  /// It is never null.
  std::shared_ptr<node::PeerRecord> peer_record = std::make_shared<node::PeerRecord>();
  /// Bytes of each shard's log that are cached in memory for followers that are slightly behind.
  std::size_t log_cache_bytes = std::size_t{16} * 1024 * 1024;
  /// Lets tests simulate peers of other versions.
  engine::EntryVersions entry_versions = {};
  /// Without these two, a request that this peer cannot serve ends with no_quorum.
  routing::Forwarding forwarding = {};
  std::shared_ptr<PeerConnections> connections = nullptr;

  /// See `NodeOptions::stop`. The node does not keep it.
  std::stop_token stop = {};
};

/// The dependencies that every node of a real process has. The store and the executor are still missing.
NodeDependencies system_dependencies(const NodeOptions& options);

/// The time of the last readable entry of the catalog, applied or not; 0 in a new store. No user is newer.
PEERQ_TESTKIT_API WallTime last_catalog_time(port::Store& store);

/// Recovers the store and starts the node. **Errors** as `Node::open`.
PEERQ_TESTKIT_API Result<Node> assemble(NodeDependencies parts);

/// The placeholder address in the configuration of a standalone node.
inline constexpr std::string_view standalone_address = "local";

/// The placeholder address of a joining peer that has not yet received the cluster's log.
inline constexpr std::string_view joining_address = "joining";

/// The body of the configuration entry that a standalone node's log starts with.
PEERQ_TESTKIT_API SharedBytes initial_configuration();

}  // namespace peerq::detail
