#pragma once
// Returns granted messages that never reached a consumer. Clients and servers both do this.

#include <memory>
#include <span>
#include <vector>

#include "call/request.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::remote {

/// Builds one request per queue that releases the leases without counting the delivery (S23). `proofs` has an
/// element for each grant.
std::vector<std::shared_ptr<node::SettleRequest>> releases_of(std::span<const engine::Grant> grants,
                                                              std::span<const port::LeaseProof> proofs,
                                                              ShardId shard, SteadyTime now);

}  // namespace peerq::remote
