#pragma once
// Queues that live on one peer of a cluster, their home (S82): those of the durability `interval` and
// `memory`.
//
// The catalog, which every peer has, names the home. That one does what its own copy of the catalog says, in
// shards that are no other peer's; the others pass on to it what they are asked. A peer may be asked before
// it has heard of the queue, or of the session of the request: what it is asked then waits at a gate.
//
// A home knows a session for as long as all peers do, by the data shard. So one that is new to it has made
// nothing there yet, and every request is made once (S18).

#include <memory>

#include "node/core.hpp"

namespace peerq::node {

/// Of a peer; a node that is alone has none. **Thread** the core.
class Core::Homes {
 public:
  explicit Homes(Core& core) noexcept : core_(core) {}

  /// False: the request is for this peer's own shards, or for those that all peers have. Else it was seen to.
  bool sees_to(const std::shared_ptr<Request>& request);

  /// Whether the catalog takes it. **Errors** invalid_argument, not_supported.
  Error check(const CatalogRequest& request) const;
  bool is_elsewhere(const engine::QueueConfig& queue) const;
  /// False: the queue may be in the catalog of others, which is ahead.
  bool has_heard_of(QueueId queue) const { return queue < catalog().next_queue(); }
  /// Whether messages of this shard can go there: nothing leaves a home, and nothing comes to it.
  bool reaches(const Shard& from, const engine::QueueConfig& target) const;

  /// An entry was applied: of the catalog it may concern queues that live here, of the data it may end
  /// sessions.
  void applied(const Shard& shard);
  /// After an open, or when another peer's catalog took the place of this one's.
  void resume();

 private:
  PeerId self() const { return core_.parts_.store->identity().peer; }
  port::CatalogMachine& catalog() const { return core_.parts_.store->catalog(); }
  bool is_member(PeerId peer) const;
  void choose(CatalogRequest& request) const;
  bool meets_session(Shard& shard, Request& request);
  void wait(const std::shared_ptr<Request>& request);
  void pass_on(const std::shared_ptr<Request>& request, PeerId home);
  void end_session(SessionId session);
  void drop_deleted(Shard& shard);

  Core& core_;
};

}  // namespace peerq::node
