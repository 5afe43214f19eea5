#pragma once
// Bounds on rates and failed calls, which are checked on a trial's history.

#include <cstdint>
#include <set>
#include <vector>

#include "harness/history/history.hpp"
#include "trial_result.hpp"
#include "workload.hpp"

namespace peerq::partition {

/// The share of its undisturbed rate that work which does not depend on the fault must keep.
inline constexpr double rate_ratio_min = 0.7;

/// In the time of the histories' clock.
struct Window {
  std::int64_t from_us = 0;
  std::int64_t until_us = 0;
};

/// Each stream's messages must be acknowledged, and delivered, at `rate_ratio_min` of their undisturbed rate.
/// Notes the lowest ratios of each queue.
void check_rates(const history::History& history, const std::vector<Stream>& streams, Window undisturbed,
                 Window disturbed, TrialResult& result);

/// No call may end with an error after `from_us`, except the sends of the `excused` producers.
void check_no_failure(const history::History& history, std::int64_t from_us,
                      const std::set<std::uint32_t>& excused, TrialResult& result);

/// The number of the producer's sends that were made and acknowledged within the window.
std::uint64_t count_acknowledged(const history::History& history, std::uint32_t producer, Window window);

}  // namespace peerq::partition
