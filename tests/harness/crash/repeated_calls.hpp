#pragma once
// A peer repeats a call whose answer it did not get, and its caller sees only the second result. A repeated
// delete, for example, reports `already_gone` (S34). An answer is lost only in an *interruption*: the leader
// changes, or a connection between peers is replaced. The latter needs no failover, because a peer that was
// held up for an election timeout reconnects even to the same leader.

#include <cstdint>
#include <span>
#include <string>

#include "harness/history/history.hpp"
#include "peerq/node.hpp"

namespace peerq::crash {

/// Makes a peer append the time of each interruption to the file, one a line, on the clock of histories.
/// Sets the observer and the transports in `options`.
void note_interruptions(NodeOptions& options, const std::string& file);

/// Adds a first attempt of unknown outcome for each call that was in flight during an interruption, if that
/// attempt could explain its result.
void add_first_attempts(history::History& history, std::span<const std::uint64_t> interruptions_us);

}  // namespace peerq::crash
