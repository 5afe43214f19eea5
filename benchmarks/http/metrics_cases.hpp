#pragma once
// What metrics cost a busy node, and the size of the page with very many queues.

#include "benchmarks/support/session.hpp"

namespace peerq::bench {

void run_metrics_cases(Session& session);

}  // namespace peerq::bench
