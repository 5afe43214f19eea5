#pragma once
// The cases of the peers suite that compare an embedded node with itself or with a fixed limit.

#include "benchmarks/support/session.hpp"
#include "peerq/message.hpp"

namespace peerq::bench::peers {

/// Gives a message a deduplication id of its own, and a random one of 100,000 groups.
void set_random_id_and_group(std::uint64_t number, SendOptions& options);

/// The 99.9th percentile of single sends, across checkpoints.
void run_tail_latency(Session& session);

/// The rates with deduplication and FIFO groups, and the bytes written per message.
void run_small_messages(Session& session);

}  // namespace peerq::bench::peers
