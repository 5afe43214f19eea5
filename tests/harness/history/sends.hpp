#pragma once
// Checks sends with a deduplication id (I7) and failed sends (I15).

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "harness/history/checkers.hpp"

namespace peerq::history {

/// A send with a deduplication id, including its retries, as its caller saw it.
struct KeyedSend {
  std::string id;
  std::int64_t start_us = 0;
  /// None if the outcome is unknown.
  std::optional<std::int64_t> end_us = {};
  /// The message id returned to the caller; empty if none.
  std::string message = {};
};

/// For how long a queue remembers deduplication ids.
struct DeduplicationWindow {
  std::int64_t length_us = 0;
  /// The largest error of the queue's clock over any interval.
  std::int64_t error_us = 0;
};

/// I7: one message per id and window. `made` maps every message that these sends created to the index of the
/// send whose body it has.
Findings check_deduplication(const std::vector<KeyedSend>& sends,
                             const std::map<std::string, std::size_t>& made,
                             const DeduplicationWindow& window);

/// I15: a failed send is never delivered, and its body is not in `logged`.
Findings check_failed_sends(const History& history, const std::set<BodyTag>& logged);

}  // namespace peerq::history
