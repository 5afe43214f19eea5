#pragma once
// I10 by search: can a message's operations be ordered, each between its start and end, so that a simple
// model gives every observed answer? A standard queue guarantees nothing across messages, so the search is
// per message. It does not rely on log indices; if all are known, it also checks that their order is valid.

#include "harness/history/checkers.hpp"

namespace peerq::history {

/// Longest list of one message's operations that is searched; longer ones count as undecided.
inline constexpr std::size_t search_operations_max = 60;

/// I10.
Findings check_linearizable(const History& history, const Rules& rules);
/// I10 for a cluster's history, which has too many unanswered receives to try each on each message. Instead,
/// an unobserved attempt may have been delivered and released at any time; I9 checks that a receive accounts
/// for it.
Findings check_linearizable_across_leaders(const History& history, const Rules& rules);

}  // namespace peerq::history
