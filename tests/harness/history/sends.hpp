#pragma once
// What became of sends: of those under a deduplication id (I7), and of those that failed (I15).

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "harness/history/checkers.hpp"

namespace peerq::history {

/// A send under a deduplication id, all its tries together, as its caller saw it.
struct KeyedSend {
  std::string id;
  std::int64_t start_us = 0;
  /// None: nobody knows what became of it.
  std::optional<std::int64_t> end_us = {};
  /// Whose id the caller was told; empty: none.
  std::string message = {};
};

/// For how long a queue remembers deduplication ids.
struct DeduplicationWindow {
  std::int64_t length_us = 0;
  /// By how much the time that the queue counts may differ from the true one between any two moments.
  std::int64_t error_us = 0;
};

/// I7: one message for each id and window. `made`: every message that ever came of these sends, with the
/// place of the send whose body it has.
Findings check_deduplication(const std::vector<KeyedSend>& sends,
                             const std::map<std::string, std::size_t>& made,
                             const DeduplicationWindow& window);

/// I15: of a send that failed nobody gets a message, and its body is not among those that were `logged`.
Findings check_failed_sends(const History& history, const std::set<BodyTag>& logged);

}  // namespace peerq::history
