#pragma once
// The context that the components of one shard share: the ports, the time of the current step, and the output
// of that step (finished requests, peer messages and requests to forward).

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "node/scheduler/forward_queue.hpp"
#include "node/scheduler/lifecycle.hpp"
#include "node/scheduler/node_parts.hpp"
#include "node/scheduler/results.hpp"

namespace peerq::node {

using PeerMessages = std::map<PeerId, std::vector<port::PeerEnvelope>>;

/// The context refers to no component, so every component can use it without a cyclic dependency. **Thread**
/// the shard's strand.
struct Context : NodeResources {
  Context(NodeResources resources, Lifecycle& lifecycle)
      : NodeResources(std::move(resources)), life(lifecycle), self(store->identity().peer) {}

  bool is_clustered() const noexcept { return network != nullptr; }
  bool is_spread() const noexcept { return spread != nullptr; }
  /// Returns a member's name for log messages: "peer 7", or "replica 7" in a spread shard.
  std::string name_of_member(PeerId id) const {
    return (is_spread() ? "replica " : "peer ") + std::to_string(id.value);
  }
  /// Returns the catalog's state machine, which only the catalog's strand may use. Other shards read the
  /// `CatalogView`.
  port::CatalogMachine& catalog() const noexcept { return store->catalog(); }
  /// Whether `at` is less than three election timeouts ago. A peer that has been silent for longer is treated
  /// as absent.
  bool is_recent(SteadyTime at) const noexcept { return now - at < 3 * election_timeout; }

  /// Makes the shard check for expired requests no later than `deadline`.
  void note_deadline(SteadyTime deadline) noexcept { next_deadline = std::min(next_deadline, deadline); }
  /// Queues a message for a peer. It is sent after the step.
  void send(PeerId peer, port::PeerEnvelope message) { outgoing[peer].push_back(std::move(message)); }
  /// Stops the node because a write to the tables has failed.
  void fail_node(const Error& error) const { life.fail(*observer, "state", error); }

  Lifecycle& life;
  const PeerId self;
  /// The time at which the current step began.
  SteadyTime now;
  SteadyTime next_deadline = SteadyTime::never();
  /// True if the wall clock has jumped ahead and nobody has confirmed the new time (S64).
  bool clock_suspect = false;
  Results results;
  PeerMessages outgoing;
  Forwards forwards;
};

}  // namespace peerq::node
