#pragma once
// Holds the next entry back for the callers that the last one has answered.
//
// Callers that wait for each answer would otherwise form two groups that take turns, each of which waits for
// the other's commit. So a shard waits until as many requests have arrived as it has answered, for as long as
// they follow each other faster than commits could. The wait has failed if too many stay away, or if sends
// keep arriving during the commit, which shows that they do not wait for answers. The shard then does not
// wait before the next entries, whose number doubles with each failure.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>

#include "peerq/base/time.hpp"

namespace peerq::node {

/// **Thread** the strand.
class CommitDelay {
 public:
  /// The wait also ends after three commit times.
  static constexpr std::chrono::nanoseconds delay_max = std::chrono::milliseconds(1);
  static constexpr std::size_t pause_max = 255;

  /// An entry was applied `latency` after it was built. Under load, a long one says nothing about the disk.
  void note_latency(std::chrono::nanoseconds latency, bool is_loaded) noexcept;
  void note_answered(std::size_t requests) noexcept { answered_ += requests; }
  void note_arrival(SteadyTime now, bool is_send = false) noexcept;
  /// Whether an entry that could be built now should wait.
  bool holds(SteadyTime now) noexcept;
  /// An entry was built, even if `holds` was not asked.
  void note_proposed() noexcept;
  /// The callers that were answered in this step can come back from now on.
  void end_step(SteadyTime now) noexcept;

  SteadyTime next_deadline(SteadyTime now) const noexcept {
    return is_holding_ && until() > now ? until() : SteadyTime::never();
  }
  /// Close to the shortest latency of the recent entries.
  std::chrono::nanoseconds commit_time() const noexcept { return commit_time_; }

 private:
  void judge(bool was_worth_it) noexcept;
  SteadyTime until() const noexcept { return std::min(next_by_, all_by_); }

  std::chrono::nanoseconds commit_time_{0};
  /// In this step.
  std::size_t answered_ = 0;
  /// How many requests it waits for, of how many at first.
  std::size_t expected_ = 0;
  std::size_t awaited_ = 0;
  /// When the next of them must have arrived, and when the last.
  SteadyTime next_by_;
  SteadyTime all_by_;
  bool is_holding_ = false;
  /// After a wait for which enough callers came: how many sends have arrived since.
  std::optional<std::size_t> latecomers_;
  /// For how many entries it did not wait after the last failure, and does not wait now.
  std::size_t pause_ = 0;
  std::size_t pause_left_ = 0;
};

}  // namespace peerq::node
