#pragma once
// Checks a history of producers that pipeline their sends and of consumers that receive in batches.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "harness/history/history.hpp"

namespace peerq::history {

/// A period in which a producer could reach a majority of the servers.
struct ReachablePeriod {
  std::uint32_t producer = 0;
  std::int64_t from_us = 0;
  std::int64_t until_us = 0;
};

/// Expects that each producer numbers its bodies in call order and has its own group in a FIFO queue, that
/// messages leave a queue only by being deleted or dead-lettered, and that every queue was drained at the
/// end.
///
/// A send with an unknown outcome, such as one that timed out, may be missing. If it was stored, it must be
/// in its place in the call order. A send that failed must not be stored.
class PipelineChecker {
 public:
  enum class Problem : std::uint8_t {
    lost,
    duplicated,
    /// A body that was altered or never sent, or whose send failed.
    unexpected,
    delivered_after_delete,
    leased_twice,
    reordered,
    /// A producer went too long without an acknowledged send.
    stalled,
    /// The history cannot be judged: a queue was not drained, a line is unreadable, or no send succeeded.
    incomplete,
  };

  struct Finding {
    Problem problem;
    std::string text;
  };

  PipelineChecker(History history, std::vector<std::string> fifo_queues);

  /// Every problem but `stalled`.
  std::vector<Finding> check_safety() const;
  /// One finding for each period with a gap above the limit.
  std::vector<Finding> check_gaps(const std::vector<ReachablePeriod>& periods, std::int64_t limit_us) const;
  /// The longest part of the period in which none of the producer's sends was acknowledged.
  std::int64_t longest_gap_us(const ReachablePeriod& period) const;
  std::uint64_t count_sends(Outcome outcome) const;

 private:
  void check_completeness(std::vector<Finding>& findings) const;
  void check_origins(std::vector<Finding>& findings) const;
  void check_order(const std::string& queue, std::vector<Finding>& findings) const;

  History history_;
  std::vector<std::string> fifo_queues_;
};

std::string_view name_of(PipelineChecker::Problem problem) noexcept;

}  // namespace peerq::history
