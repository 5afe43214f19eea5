#pragma once
// The components that the shards of one store share. Each component is thread-safe, knows no shard's state,
// and refers only to the components that are declared above it.

#include <utility>

#include "call/snapshot_limits.hpp"
#include "node/cluster/peer_contacts.hpp"
#include "node/scheduler/scheduler.hpp"
#include "node/shard/shard_status.hpp"

namespace peerq::node {

struct SharedParts {
  SharedParts(Scheduler& scheduler, NodeResources node_resources, std::size_t shards)
      : resources(std::move(node_resources)),
        writer(resources, life, resources.store->log(), shards),
        tables(life, shards),
        storage(resources, life, writer, tables),
        board(shards),
        strands(scheduler, resources, life, writer, storage, forwards) {}

  NodeResources resources;
  Lifecycle life;
  LogWriter writer;
  TableLock tables;
  StorageMonitor storage;
  StatusBoard board;
  PeerContacts contacts;
  SnapshotLimits snapshot_limits;
  ForwardQueue forwards;
  StrandGroup strands;
};

}  // namespace peerq::node
