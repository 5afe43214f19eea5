#pragma once
// A *confirmed read* returns a queue's counters, and reflects every change that was acknowledged before the
// read began (S113). An ordinary read cannot promise that, because a leader that is cut off from the majority
// goes on answering until it notices the network partition. Such a leader cannot commit, so a confirmed read
// waits until a new log entry is committed.

#include "peerq/port/protocol.hpp"

namespace peerq::node {

inline port::Ask confirmed_read() {
  port::Ask ask{.question = port::Question::facts};
  ask.set_confirmed_read();
  return ask;
}

}  // namespace peerq::node
