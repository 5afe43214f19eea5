#pragma once
// Checks a complete log against the answers that clients got.

#include <map>

#include "harness/history/history.hpp"
#include "peerq/port/log.hpp"

namespace peerq::history {

struct Findings;

/// I10: replayed through the reference model, the log explains every reply of the history. I15: no body of a
/// send that failed is in it. `log` has every entry of the shard from the first on.
Findings check_log(const History& history, const std::map<LogIndex, port::LogRecord>& log);

}  // namespace peerq::history
