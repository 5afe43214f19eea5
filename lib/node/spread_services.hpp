#pragma once
// The components that only a spread shard has.

#include <memory>

#include "cluster/replica_manager.hpp"
#include "cluster/shard_reporter.hpp"
#include "node/admission/session_mirror.hpp"
#include "node/disk/table_collector.hpp"

namespace peerq::node {

struct SpreadServices {
  /// `raft` is null on a single node, and then so is `manager`.
  SpreadServices(ShardRunner& shard, RaftHost* raft)
      : sessions(shard),
        manager(raft != nullptr ? std::make_unique<ReplicaManager>(shard, *raft) : nullptr),
        reporter(shard, raft),
        collector(shard.services, shard.replica.id) {}

  SessionMirror sessions;
  const std::unique_ptr<ReplicaManager> manager;
  ShardReporter reporter;
  TableCollector collector;
};

}  // namespace peerq::node
