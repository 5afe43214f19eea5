// Raft in a build with PEERQ_WITH_CLUSTER=OFF: every use is refused with the name of the option.

#include "adapters/replication/raft_factory.hpp"

namespace peerq::replication {

Result<void> check_raft() {
  return Error(errc::not_supported,
               "this build of peerq has no clusters; build it with -DPEERQ_WITH_CLUSTER=ON");
}

OpenedRaft open_raft(port::Log&, const RaftOptions&, SteadyTime, port::ReplicatorUpdate&) {
  return {nullptr, check_raft().error()};
}

}  // namespace peerq::replication
