#pragma once
// The dependencies of a node. The test kit supplies simulated ones.

#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string_view>

#include "node/routing/shard_route.hpp"
#include "node/scheduler/node_parts.hpp"
#include "os/testkit_api.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/node.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/executor.hpp"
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

/// The resources of the main store, and what the rest of the node needs. `assemble` adds the codec, the
/// digest and the meters, and the system's calendar if there is none.
struct NodeDependencies : node::NodeResources {
  std::shared_ptr<port::Entropy> entropy;
  /// Objects that must live as long as the node, such as the host's executor and the file system.
  std::shared_ptr<void> keep_alive;
  /// True if the clock advances by itself and the executor has threads; false in a simulation.
  bool real_time = false;
  /// See NodeOptions.
  Milliseconds call_timeout = limits::timeout_default;
  /// Without it, spread queues are not supported.
  std::optional<SpreadDependencies> replicas;
  /// Adds the figures of the file system and the process, and the limits on them. Null in a simulation.
  std::function<void(Metrics&)> measure_host;
  /// Fails if another directory has taken the place of the data directory. Null in a simulation.
  std::function<Result<void>()> check_directory;

  // Only for a member of a cluster.

  /// Bytes of each shard's log that are cached in memory for followers that are slightly behind.
  std::size_t log_cache_bytes = std::size_t{16} * 1024 * 1024;
  /// Without these two, a request that this peer cannot serve ends with no_quorum.
  routing::Forwarding forwarding = {};
  std::shared_ptr<PeerConnections> connections;
  /// See `NodeOptions::stop`. The node does not keep it.
  std::stop_token stop;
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
