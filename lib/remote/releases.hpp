#pragma once
// Releases messages that were leased for a receive but never reached the consumer, so that they become
// available again. Both clients and servers use this code.

#include <memory>
#include <span>
#include <vector>

#include "call/request.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::remote {

/// Builds the requests that release the leases in `grants` without counting a delivery (S23), one request for
/// each queue. `proofs[i]` must hold the epoch and the MAC of the receipt for `grants[i]`.
std::vector<std::shared_ptr<node::SettleRequest>> releases_of(std::span<const engine::Grant> grants,
                                                              std::span<const port::LeaseProof> proofs,
                                                              ShardId shard, SteadyTime now);

}  // namespace peerq::remote
