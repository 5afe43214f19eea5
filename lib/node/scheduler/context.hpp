#pragma once
// What the components of one shard share: the ports, the time of the current step, and what the step yields.

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "scheduler/forward_queue.hpp"
#include "scheduler/lifecycle.hpp"
#include "scheduler/node_parts.hpp"
#include "scheduler/results.hpp"

namespace peerq::node {

using PeerMessages = std::map<PeerId, std::vector<port::PeerEnvelope>>;

/// It refers to no component. **Thread** the shard's strand.
struct Context : NodeResources {
  Context(NodeResources resources, Lifecycle& lifecycle)
      : NodeResources(std::move(resources)), life(lifecycle), self(store->identity().peer) {}

  bool is_clustered() const noexcept { return network != nullptr; }
  bool is_spread() const noexcept { return spread != nullptr; }
  /// For the log: "peer 7", or "replica 7" in a spread shard.
  std::string name_of_member(PeerId id) const {
    return (is_spread() ? "replica " : "peer ") + std::to_string(id.value);
  }
  /// Only for the catalog's strand. Other shards read the `CatalogView`.
  port::CatalogMachine& catalog() const noexcept { return store->catalog(); }
  /// A peer that has been silent for three election timeouts is not counted on.
  bool is_recent(SteadyTime at) const noexcept { return now - at < 3 * election_timeout; }

  /// Schedules the search for late requests no later than `deadline`.
  void note_deadline(SteadyTime deadline) noexcept { next_deadline = std::min(next_deadline, deadline); }
  /// Queues a message for a peer. It is sent after the step.
  void send(PeerId peer, port::PeerEnvelope message) { outgoing[peer].push_back(std::move(message)); }
  /// A write to the tables failed, which stops the node.
  void fail_node(const Error& error) const { life.fail(*observer, "state", error); }

  Lifecycle& life;
  const PeerId self;
  /// When the current step began.
  SteadyTime now;
  SteadyTime next_deadline = SteadyTime::never();
  /// The wall clock has jumped ahead and nobody has confirmed it (S64).
  bool clock_suspect = false;
  Results results;
  PeerMessages outgoing;
  Forwards forwards;
};

}  // namespace peerq::node
