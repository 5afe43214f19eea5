#pragma once
// I10 in the small: is there an order of a message's operations, each between its start and its end, in which
// a naive message gives every answer that was given? A standard queue promises nothing across messages but
// what each of them promises, so the search is done per message. It does not trust log indices; where all of
// them are known, it also checks that their order is such an order.

#include "harness/history/checkers.hpp"

namespace peerq::history {

/// Longest list of one message's operations that is searched; longer ones count as undecided.
inline constexpr std::size_t search_operations_max = 60;

/// I10.
Findings check_linearizable(const History& history, const Rules& rules);
/// I10 of a cluster's history, which has too many receives without an answer to try each on each message.
/// Instead an attempt that nobody saw may have been given out, and released, at any time; whether there was a
/// receive for it is I9's question.
Findings check_linearizable_across_leaders(const History& history, const Rules& rules);

}  // namespace peerq::history
