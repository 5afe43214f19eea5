#pragma once
// The dashboard with 200,000 dead letters: how soon it has results, and how much it delays another queue.

#include "benchmarks/support/session.hpp"

namespace peerq::bench {

void run_dead_letter_cases(Session& session);

}  // namespace peerq::bench
