#pragma once
// What a node is assembled from; the test kit assembles one from simulated parts.

#include <memory>
#include <string_view>

#include "peerq/base/bytes.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/engine/command.hpp"
#include "peerq/node.hpp"
#include "peerq/port/calendar.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/store.hpp"

namespace peerq::node {
class Core;
class Service;
}  // namespace peerq::node

namespace peerq::detail {

struct NodeDependencies {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<Observer> observer;
  std::shared_ptr<port::Entropy> entropy;
  std::unique_ptr<port::Store> store;
  /// Whatever must live as long as the node: a host's executor, the file system's seam.
  std::shared_ptr<void> keep_alive;
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  /// Time passes by itself, and lanes run on other threads; not so in a simulation.
  bool real_time = false;
  /// See NodeOptions.
  Milliseconds call_timeout = limits::timeout_default;
  /// Null: the system's.
  std::shared_ptr<const port::Calendar> calendar = nullptr;

  // Of a peer among others.

  /// Null = there are none.
  std::shared_ptr<port::PeerNetwork> network = nullptr;
  Milliseconds election_timeout{300};
  /// Of each shard's log, kept in memory for peers that are a little behind.
  std::size_t log_cache_bytes = std::size_t{16} * 1024 * 1024;
  /// Tests have peers of other versions.
  engine::EntryVersions entry_versions = {};
  /// Is given the core, which hears what other peers say, before anything is said. Returns who is asked by
  /// this process: the core, or who stands before it.
  UniqueFunction<std::shared_ptr<node::Service>(const std::shared_ptr<node::Core>&)> make_service = {};
};

/// Recovers the store and starts the node. **Errors** as `Node::open`.
Result<Node> assemble(NodeDependencies parts);

/// In place of an address, of a peer that is alone.
inline constexpr std::string_view standalone_address = "local";

/// The same, of a new peer of a cluster whose log has yet to begin.
inline constexpr std::string_view joining_address = "joining";

/// Body of the configuration entry of a directory with this one peer.
SharedBytes initial_configuration();

}  // namespace peerq::detail
