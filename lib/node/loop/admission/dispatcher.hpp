#pragma once
// This folder handles a request from its arrival at a shard until it is queued for the log, answered or
// forwarded. It checks the request, keeps sends in order, and maintains the shard's sessions. `ShardLoop`
// passes each request to `Dispatcher`, which calls the other components. All of them run on the shard's
// strand.
//
// `Dispatcher` decides where each request goes: to one of the shard's components, to the leader, or to the
// queue's *home*, the only peer that stores an `interval` or `memory` queue. The dispatcher knows other
// shards only by their published statuses. It looks up their queues in the `CatalogView`.

#include <memory>
#include <set>

#include "call/inline.hpp"
#include "node/catalog/access_barrier.hpp"
#include "node/catalog/catalog_publisher.hpp"
#include "node/catalog/catalog_requests.hpp"
#include "node/catalog/queue_configurator.hpp"
#include "node/catalog/spread_driver.hpp"
#include "node/cluster/cluster_manager.hpp"
#include "node/cluster/raft_driver.hpp"
#include "node/cluster/replica_manager.hpp"
#include "node/cluster/shard_reporter.hpp"
#include "node/loop/admission/admission.hpp"
#include "node/loop/admission/session_copier.hpp"
#include "node/loop/disk/table_collector.hpp"

namespace peerq::node {

/// The components that only a spread shard has.
struct SpreadServices {
  /// On a single node, `raft` and `manager` are null.
  SpreadServices(ShardRunner& shard, RaftDriver* raft)
      : manager(raft != nullptr ? std::make_unique<ReplicaManager>(shard, *raft) : nullptr),
        reporter(shard, raft),
        collector(shard.services, shard.replica.id) {}

  const std::unique_ptr<ReplicaManager> manager;
  ShardReporter reporter;
  TableCollector collector;
};

/// The components that only the catalog shard has. Each refers only to the components declared above it.
struct CatalogServices {
  CatalogServices(ShardRunner& catalog, ChangeGuard& change_guard, PeerContacts& contacts)
      : guard(change_guard),
        publisher(catalog.services.context, catalog.view),
        configurator(catalog),
        spreader(catalog, configurator),
        requests(catalog, configurator),
        barrier(catalog, contacts),
        cluster(catalog, contacts),
        collector(catalog.services) {}

  ChangeGuard& guard;
  CatalogPublisher publisher;
  QueueConfigurator configurator;
  SpreadDriver spreader;
  CatalogRequests requests;
  AccessBarrier barrier;
  ClusterManager cluster;
  TableCollector collector;
};

class BackupSource;

/// The components that a dispatcher passes requests to.
struct Destinations {
  SendSequencer& sequencer;
  SessionKeeper& sessions;
  Handover& handover;
  Admission& admission;
  const ForwardQueue& forwards;
  /// Null except for the catalog shard.
  CatalogServices* catalog;
  /// Null if the shard is not replicated.
  RaftDriver* raft;
  /// Null except for a spread shard.
  SpreadServices* spread = nullptr;
  /// Null except for the data shard.
  BackupSource* backups = nullptr;
  /// Null unless the shard has copies of sessions.
  SessionCopier* copier = nullptr;
};

/// **Thread** the shard's strand.
class Dispatcher {
 public:
  Dispatcher(ShardRunner& shard, const Destinations& destinations) noexcept
      : context_(shard.services.context), shard_(shard), view_(shard.view), to_(destinations) {}

  void dispatch(const RequestPointer& request);
  void cancel(Cancellation cancellation);
  /// Continues the requests that the `ShardRunner` has handed back, and returns whether there were any. Call
  /// it before dispatching a new request, which could otherwise overtake them.
  PEERQ_INLINE bool drain() {
    if (!context_.results.has_handed_back()) return false;
    continue_handed_back();
    return true;
  }

 private:
  void continue_handed_back();
  void admit_to_queues(const RequestPointer& request);
  void await_creation(const RequestPointer& request, const QueuePlace& queue);
  bool awaits_configuration(QueueId queue) const;
  bool awaits_configuration(const Request& request) const;
  void note_removal(const Request& request);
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
  Destinations to_;
  /// The parts of queues that this spread shard was told to delete, and that this peer's catalog may still
  /// list. In other shards the set is empty.
  std::set<QueueId> removed_parts_;
};

}  // namespace peerq::node
