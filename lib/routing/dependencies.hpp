#pragma once
// What the composition root provides for spread queues.

#include <functional>
#include <memory>

#include "node/local_node.hpp"
#include "peerq/port/replica_stores.hpp"
#include "remote/client/client.hpp"
#include "remote/peer/known_peers.hpp"
#include "remote/peer/timer_executor.hpp"

namespace peerq::spread {

/// What differs between the node of one replica and that of another.
struct ReplicaParts {
  std::shared_ptr<const node::SpreadReplica> replica;
  std::shared_ptr<port::Store> store;
  std::shared_ptr<port::Executor> executor;
  /// Null on a single node.
  std::shared_ptr<port::PeerNetwork> network;
};

struct Dependencies {
  /// The peer's root, and the service that takes its requests: the same object, or the one that forwards
  /// them.
  std::shared_ptr<node::LocalNode> core;
  std::shared_ptr<node::Service> root;
  PeerId self;
  std::shared_ptr<port::ReplicaStores> stores;
  /// Returns an executor with lanes and a timer of its own.
  std::function<std::shared_ptr<port::Executor>()> make_executor;
  /// Opens the replica's store, which it first creates if necessary. Blocks on the disk.
  std::function<Result<std::shared_ptr<port::Store>>(const engine::ShardPlace&, ReplicaId)> open_store;
  /// Returns a node that has yet to recover. Blocks on the disk.
  std::function<Result<std::shared_ptr<node::LocalNode>>(ReplicaParts)> make_node;
  /// Called last, when all those executors have stopped.
  std::function<void()> stop_threads;

  // Null on a single node.

  std::shared_ptr<port::PeerNetwork> network = nullptr;
  std::shared_ptr<const remote::KnownPeers> known = nullptr;
  /// Returns a client that forwards calls to the shard, and starts without an address. Its timer uses the
  /// given source, so that the clients of many shards cause no steps of the root.
  std::function<std::shared_ptr<remote::Client>(ShardId, remote::TimerExecutor::Source)> make_client =
      nullptr;
};

}  // namespace peerq::spread
