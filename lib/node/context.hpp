#pragma once
// What all components of a node share: the ports, the time of the current step and the node's life cycle.

#include <algorithm>
#include <atomic>
#include <map>
#include <vector>

#include "node/node_parts.hpp"
#include "node/results.hpp"

namespace peerq::node {

/// It refers to no component. **Thread** the strand, except for the atomic fields.
struct Context : NodeResources {
  explicit Context(NodeResources resources)
      : NodeResources(std::move(resources)), self(store->identity().peer) {}

  bool is_clustered() const noexcept { return network != nullptr; }
  bool is_closing() const noexcept { return closing.load(std::memory_order_relaxed); }
  bool has_failed() const noexcept { return failed.load(std::memory_order_acquire); }
  /// Whether background work may start.
  bool is_running() const noexcept { return !is_closing() && !has_failed(); }
  port::CatalogMachine& catalog() const noexcept { return store->catalog(); }

  /// Schedules the search for late requests no later than `deadline`.
  void note_deadline(SteadyTime deadline) noexcept { next_deadline = std::min(next_deadline, deadline); }
  /// Queues a message for a peer. It is sent at the end of the step.
  void send(PeerId peer, port::PeerWord message) { outgoing[peer].push_back(std::move(message)); }

  const PeerId self;
  /// When the current step began.
  SteadyTime now;
  SteadyTime next_deadline = SteadyTime::never();
  /// The wall clock has jumped ahead and nobody has confirmed it (S64).
  bool clock_suspect = false;
  Results results;
  std::map<PeerId, std::vector<port::PeerWord>> outgoing;

  /// New requests are refused.
  std::atomic<bool> closing{false};
  /// Closing without writing anything more.
  bool abandoned = false;
  /// Closing, and no longer taking part in Raft.
  bool has_left = false;
  /// No task is running or will start. The store may be released at any moment.
  std::atomic<bool> closed{false};
  /// A write failed, and every shard has stopped with `failure`. Any thread may read that once this is set.
  std::atomic<bool> failed{false};
  Error failure;
};

}  // namespace peerq::node
