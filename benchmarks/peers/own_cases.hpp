#pragma once
// The cases of the peers suite that compare an embedded node with itself or with a fixed limit.

#include "benchmarks/support/session.hpp"

namespace peerq::bench::peers {

/// The 99.9th percentile of single sends, across checkpoints.
void run_tail_latency(Session& session);

/// The rates with deduplication and FIFO groups, and the bytes written per message.
void run_small_messages(Session& session);

}  // namespace peerq::bench::peers
