#pragma once
// Decides where each request goes: to a component of this peer, to the leader or to the queue's home.

#include "catalog/catalog_host.hpp"
#include "catalog/queue_configurator.hpp"
#include "cluster/cluster_manager.hpp"
#include "node/routing/admission.hpp"

namespace peerq::node {

/// The components that a router passes requests to.
struct Routes {
  SendSequencer& sequencer;
  SessionKeeper& sessions;
  Admission& admission;
  CatalogHost& catalog;
  QueueConfigurator& configurator;
  ClusterManager& cluster;
  const AccessControl& access;
  const ChangeGuard& guard;
  const Placement& placement;
};

/// **Thread** the strand.
class Router {
 public:
  Router(const ShardServices& services, ShardSet& shards, const Routes& routes) noexcept
      : context_(services.context),
        forward_queue_(services.strand.forward_queue()),
        shards_(shards),
        to_(routes) {}

  void route(const RequestPointer& request);
  void cancel(Cancellation cancellation);
  /// Continues the requests that shards have handed back. It must be called before the next request is
  /// routed, or that one could overtake them. Returns whether there were any.
  bool drain();

 private:
  bool route_to_home(const RequestPointer& request);
  void forward_to_home(const RequestPointer& request, PeerId home);
  bool is_served_here(const Request& request) const;
  void forward_to_leader(const RequestPointer& request);
  Error check_caught_up(const Request& request) const;
  void answer_about_node(const RequestPointer& request);
  void applied(const RequestPointer& request);

  Context& context_;
  ForwardQueue& forward_queue_;
  ShardSet& shards_;
  Routes to_;
};

}  // namespace peerq::node
