#include "bounds.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <map>
#include <string>

namespace peerq::partition {

namespace {

std::uint64_t count_successes(const history::History& history, history::Kind kind, std::uint32_t producer,
                              Window window) {
  return static_cast<std::uint64_t>(std::ranges::count_if(history.operations, [&](const auto& call) {
    return call.kind == kind && call.outcome == history::Outcome::ok && call.body &&
           call.body->producer == producer && call.start_us >= window.from_us &&
           call.end_us <= window.until_us;
  }));
}

double per_second(std::uint64_t count, Window window) {
  return static_cast<double>(count) * 1e6 / static_cast<double>(window.until_us - window.from_us);
}

struct LowestRatios {
  double sends = std::numeric_limits<double>::max();
  double deliveries = std::numeric_limits<double>::max();
};

}  // namespace

void check_rates(const history::History& history, const std::vector<Stream>& streams, Window undisturbed,
                 Window disturbed, TrialResult& result) {
  const auto rate_of = [&](history::Kind kind, const Stream& stream, Window window) {
    return per_second(count_successes(history, kind, stream.producer, window), window);
  };
  const auto check_ratio = [&](history::Kind kind, const Stream& stream) {
    const double before = rate_of(kind, stream, undisturbed);
    const double during = rate_of(kind, stream, disturbed);
    const double ratio = before > 0 ? during / before : 0;
    if (ratio < rate_ratio_min) {
      result.violations.push_back(
          fmt::format("slowed: the {} rate of producer {} in {} fell from {:.1f} to {:.1f} a second",
                      name_of(kind), stream.producer, stream.queue->name, before, during));
    }
    return ratio;
  };
  std::map<std::string, LowestRatios> by_queue;
  double sends_before = 0;
  double sends_during = 0;
  for (const Stream& stream : streams) {
    LowestRatios& lowest = by_queue[stream.queue->name];
    lowest.sends = std::min(lowest.sends, check_ratio(history::Kind::send, stream));
    lowest.deliveries = std::min(lowest.deliveries, check_ratio(history::Kind::receive, stream));
    sends_before += rate_of(history::Kind::send, stream, undisturbed);
    sends_during += rate_of(history::Kind::send, stream, disturbed);
  }
  result.add_note(fmt::format("sends_per_s {:.0f}>{:.0f}", sends_before, sends_during));
  for (const auto& [queue, lowest] : by_queue)
    result.add_note(fmt::format("{} {:.2f}/{:.2f}", queue, lowest.sends, lowest.deliveries));
}

void check_no_failure(const history::History& history, std::int64_t from_us,
                      const std::set<std::uint32_t>& excused, TrialResult& result) {
  std::uint64_t failures = 0;
  for (const history::Operation& call : history.operations) {
    if (call.outcome == history::Outcome::ok || !call.end_us || *call.end_us < from_us) continue;
    if (call.kind == history::Kind::send && call.body && excused.contains(call.body->producer)) continue;
    ++failures;
    result.violations.push_back("failed call: " + to_text(call));
  }
  result.add_note(fmt::format("failed_calls {}", failures));
}

std::uint64_t count_acknowledged(const history::History& history, std::uint32_t producer, Window window) {
  return count_successes(history, history::Kind::send, producer, window);
}

}  // namespace peerq::partition
