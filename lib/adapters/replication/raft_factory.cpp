#include "adapters/replication/raft_factory.hpp"

#include <utility>

#include "adapters/replication/raft_replicator.hpp"

namespace peerq::replication {

Result<void> check_raft() {
  if (raft_engine_is_supported()) return {};
  return Error(errc::version_mismatch,
               "the loaded libraft manages memory differently from release 0.22.1, the only one that peerq "
               "supports; install that release (the development branch also calls itself 0.22.1), or "
               "build peerq with -DPEERQ_BUNDLE_RAFT=ON");
}

OpenedRaft open_raft(port::Log& log, const RaftOptions& options, SteadyTime now,
                     port::ReplicatorUpdate& update) {
  auto opened = RaftReplicator::open(log, options, now, update);
  if (opened) return {std::move(*opened), {}};
  update = {};
  return {RaftReplicator::open_damaged(log, options, now), std::move(opened).error()};
}

}  // namespace peerq::replication
