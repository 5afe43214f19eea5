#pragma once
// The dependencies of a node. The test kit supplies simulated ones.

#include <memory>
#include <string_view>

#include "peerq/base/bytes.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/node.hpp"
#include "peerq/port/calendar.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/store.hpp"

namespace peerq::node {
class LocalNode;
class Service;
}  // namespace peerq::node

namespace peerq::detail {

struct NodeDependencies {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<Observer> observer;
  std::shared_ptr<port::Entropy> entropy;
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

  // Only for a member of a cluster.

  /// Null for a standalone node.
  std::shared_ptr<port::PeerNetwork> network = nullptr;
  Milliseconds election_timeout{300};
  /// Bytes of each shard's log that are cached in memory for followers that are slightly behind.
  std::size_t log_cache_bytes = std::size_t{16} * 1024 * 1024;
  /// Lets tests simulate peers of other versions.
  engine::EntryVersions entry_versions = {};
  /// Called with the node, which receives the peer messages, before any is sent. Returns the service that
  /// this process submits requests to: the node itself, or a router in front of it.
  UniqueFunction<std::shared_ptr<node::Service>(const std::shared_ptr<node::LocalNode>&)> make_service = {};
};

/// Recovers the store and starts the node. **Errors** as `Node::open`.
Result<Node> assemble(NodeDependencies parts);

/// The placeholder address in the configuration of a standalone node.
inline constexpr std::string_view standalone_address = "local";

/// The placeholder address of a joining peer that has not yet received the cluster's log.
inline constexpr std::string_view joining_address = "joining";

/// The body of the configuration entry that a standalone node's log starts with.
SharedBytes initial_configuration();

}  // namespace peerq::detail
