#pragma once
// The components that only the catalog's strand has. Each refers only to those above it.

#include "catalog/access_barrier.hpp"
#include "catalog/catalog_host.hpp"
#include "catalog/catalog_publisher.hpp"
#include "catalog/queue_configurator.hpp"
#include "cluster/cluster_manager.hpp"
#include "node/disk/table_collector.hpp"

namespace peerq::node {

struct CatalogServices {
  CatalogServices(ShardRunner& catalog, ChangeGuard& change_guard, const PeerContacts& contacts)
      : guard(change_guard),
        publisher(catalog.services.context, catalog.view),
        configurator(catalog),
        host(catalog, configurator),
        barrier(catalog, contacts),
        cluster(catalog, contacts),
        collector(catalog.services) {}

  ChangeGuard& guard;
  CatalogPublisher publisher;
  QueueConfigurator configurator;
  CatalogHost host;
  AccessBarrier barrier;
  ClusterManager cluster;
  TableCollector collector;
};

}  // namespace peerq::node
