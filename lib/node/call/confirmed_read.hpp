#pragma once
// A *confirmed read* returns a queue's counters, and reflects every change that was acknowledged before the
// read began (S113). An ordinary read cannot promise that, because a leader that is cut off from the majority
// goes on answering until it notices the partition. A confirmed read therefore waits until a new log entry is
// committed, which such a leader cannot achieve.

#include "peerq/port/protocol.hpp"

namespace peerq::node {

/// Returns the query for a confirmed read. The query is marked by setting `max`, which `Question::facts` does
/// not otherwise use. Versions before 0.4 forward the mark, but answer the query like an ordinary read.
inline port::Ask confirmed_read() { return {.question = port::Question::facts, .max = 1}; }

inline bool is_confirmed_read(const port::Ask& ask) noexcept {
  return ask.question == port::Question::facts && ask.max == confirmed_read().max;
}

}  // namespace peerq::node
