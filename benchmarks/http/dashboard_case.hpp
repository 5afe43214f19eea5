#pragma once
// How fast the dashboard's first page answers with very many queues.

#include "benchmarks/support/session.hpp"

namespace peerq::bench {

void run_dashboard_case(Session& session);

}  // namespace peerq::bench
