#pragma once
// A read of a queue's counters that reflects everything acknowledged before it began (S113). A leader that is
// cut off answers ordinary reads until it notices that, but it cannot commit the entry that this one waits
// for.

#include "peerq/port/protocol.hpp"

namespace peerq::node {

/// The mark is in `max`, which this question does not use otherwise. Versions before 0.4 forward it, and
/// treat the read as an ordinary one.
inline port::Ask confirmed_read() { return {.question = port::Question::facts, .max = 1}; }

inline bool is_confirmed_read(const port::Ask& ask) noexcept {
  return ask.question == port::Question::facts && ask.max == confirmed_read().max;
}

}  // namespace peerq::node
