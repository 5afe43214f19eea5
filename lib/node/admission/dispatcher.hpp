#pragma once
// Decides where each request of a shard goes: to one of its components, to the leader or to the queue's home.
// Of other shards it knows only their statuses, and of queues only the `CatalogView`.

#include "cluster/raft_host.hpp"
#include "node/admission/admission.hpp"
#include "node/catalog_services.hpp"
#include "node/spread_services.hpp"

namespace peerq::node {

class BackupSource;

/// The shard on whose strand the request stays until it ends or is forwarded.
inline ShardId strand_of(const Request& request) noexcept {
  if (request.scope == Scope::queue) return request.shard;
  return request.scope == Scope::node ? data_shard : catalog_shard;
}

/// The components that a router passes requests to.
struct Routes {
  SendSequencer& sequencer;
  SessionKeeper& sessions;
  Admission& admission;
  const ForwardQueue& forwards;
  /// Null for a shard of queues.
  CatalogServices* catalog;
  /// Null if no other peer has the shard.
  RaftHost* raft;
  /// Null in a root.
  SpreadServices* spread = nullptr;
  /// Null except for the data shard.
  BackupSource* backups = nullptr;
};

/// **Thread** the shard's strand.
class Router {
 public:
  Router(ShardRunner& shard, const Routes& routes) noexcept
      : context_(shard.services.context), shard_(shard), view_(shard.view), to_(routes) {}

  void route(const RequestPointer& request);
  void cancel(Cancellation cancellation);
  /// Continues the requests that the runner has handed back. It must be called before the next request is
  /// routed, or that one could overtake them. Returns whether there were any.
  bool drain();

 private:
  void admit_to_queues(const RequestPointer& request);
  bool awaits_configuration(QueueId queue) const;
  void admit_to_catalog(const RequestPointer& request);
  bool route_to_home(const RequestPointer& request);
  void forward_to_home(const RequestPointer& request, PeerId home);
  bool is_served_here(const Request& request) const;
  void forward_to_leader(const RequestPointer& request);
  void forward(const RequestPointer& request);
  Error check_caught_up(const Request& request) const;
  void answer_about_node(const RequestPointer& request);
  void applied(const RequestPointer& request);

  Context& context_;
  ShardRunner& shard_;
  const NodeView& view_;
  Routes to_;
};

}  // namespace peerq::node
