#pragma once
// Counts a server's refusals and decides which get a log line, so that no client can flood the log.

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace peerq::os {

/// For each code, at most `lines_max` lines are written in an interval, which starts with its first line.
struct RefusalLimit {
  std::uint32_t lines_max = 1;
  std::chrono::seconds interval{1};
  /// Whether an interval that is over is ended by `poll`. Otherwise the next refusal with its code ends it.
  bool is_polled = false;
};

/// Times are measured from the epoch of any steady clock. **Thread** any.
class RefusalLog {
 public:
  /// By code. A code that has not occurred is absent.
  using Counts = std::map<std::string, std::uint64_t>;

  explicit RefusalLog(RefusalLimit limit = {}) noexcept : limit_(limit) {}

  /// Counts a refusal; `code` is one of a fixed set of words. Returns nothing if its line is suppressed, and
  /// otherwise the number of suppressed lines that its line should report.
  std::optional<std::uint64_t> record(std::string_view code, std::chrono::nanoseconds now) {
    const std::lock_guard lock(mutex_);
    Tally& tally = tallies_[std::string(code)];
    ++tally.total;
    std::uint64_t suppressed = 0;
    if (!limit_.is_polled) suppressed = tally.end_interval_if_due(now);
    if (tally.written == limit_.lines_max) {
      ++tally.suppressed;
      return std::nullopt;
    }
    if (tally.written == 0) tally.interval_end = now + limit_.interval;
    ++tally.written;
    return suppressed;
  }

  /// Ends the intervals that are over, and returns how many lines they suppressed.
  std::uint64_t poll(std::chrono::nanoseconds now) {
    std::uint64_t suppressed = 0;
    const std::lock_guard lock(mutex_);
    for (auto& [code, tally] : tallies_) suppressed += tally.end_interval_if_due(now);
    return suppressed;
  }

  Counts counts() const {
    Counts totals;
    const std::lock_guard lock(mutex_);
    for (const auto& [code, tally] : tallies_) totals.emplace(code, tally.total);
    return totals;
  }

 private:
  struct Tally {
    std::uint64_t end_interval_if_due(std::chrono::nanoseconds now) noexcept {
      if (now < interval_end) return 0;
      written = 0;
      return std::exchange(suppressed, 0);
    }

    std::uint64_t total = 0;
    std::chrono::nanoseconds interval_end{0};
    std::uint32_t written = 0;
    std::uint64_t suppressed = 0;
  };

  const RefusalLimit limit_;
  mutable std::mutex mutex_;
  std::map<std::string, Tally> tallies_;
};

}  // namespace peerq::os
