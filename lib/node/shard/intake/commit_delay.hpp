#pragma once
// Delays a shard's next entry, so that the callers whom the previous entry has answered can add their next
// requests to it.
//
// Without the delay, callers that wait for each answer would split into two groups that take turns. Each
// group would have to wait for the other group's commit before its own could start. A shard therefore waits
// until as many requests have arrived as it has just answered. It stops waiting early if no request arrives
// for about the duration of a commit.
//
// A wait has *failed* if too many of the expected requests do not arrive. It has also failed if many sends
// arrive while the delayed entry is being committed, because their callers evidently do not wait for
// answers. After a failure, the shard builds its next entries without waiting. The number of such entries
// doubles with each failure.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>

#include "peerq/base/time.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class CommitDelay {
 public:
  /// The longest wait. A wait also ends after three times `commit_time`, if that is shorter.
  static constexpr std::chrono::nanoseconds delay_max = std::chrono::milliseconds(1);
  /// The maximum number of entries that are built without waiting after a failed wait.
  static constexpr std::size_t pause_max = 255;

  /// Records that an entry was applied `latency` after it was built. `is_loaded` says that the shard is under
  /// heavy load. A long latency is then blamed on the load instead of the disk, and does not raise
  /// `commit_time`.
  void note_latency(std::chrono::nanoseconds latency, bool is_loaded) noexcept;
  void note_answered(std::size_t requests) noexcept { answered_ += requests; }
  void note_arrival(SteadyTime now, bool is_send = false) noexcept;
  /// Returns whether an entry that could be built now should wait for more requests.
  bool holds(SteadyTime now) noexcept;
  /// Records that an entry was built. Call it for every entry, even if `holds` was not called.
  void note_proposed() noexcept;
  /// Starts to expect new requests from the callers that were answered in this step.
  void end_step(SteadyTime now) noexcept;

  SteadyTime next_deadline(SteadyTime now) const noexcept {
    return is_holding_ && until() > now ? until() : SteadyTime::never();
  }
  /// Returns the estimated duration of a commit, which is close to the shortest latency of the recent
  /// entries.
  std::chrono::nanoseconds commit_time() const noexcept { return commit_time_; }

 private:
  void judge(bool was_worth_it) noexcept;
  SteadyTime until() const noexcept { return std::min(next_by_, all_by_); }

  std::chrono::nanoseconds commit_time_{0};
  /// The number of requests that were answered in this step.
  std::size_t answered_ = 0;
  /// `expected_` is the number of requests that have yet to arrive. `awaited_` is its value at the start of
  /// the wait.
  std::size_t expected_ = 0;
  std::size_t awaited_ = 0;
  /// The deadlines for the arrival of the next expected request, and of all expected requests.
  SteadyTime next_by_;
  SteadyTime all_by_;
  bool is_holding_ = false;
  /// The number of sends that have arrived since the last wait ended. If there are too many, that wait has
  /// failed. The field has a value only from the end of a wait until the shard next answers requests.
  std::optional<std::size_t> latecomers_;
  /// `pause_` is the number of entries to build without waiting after a failed wait, and `pause_left_` is how
  /// many of these entries remain. Each successful wait halves `pause_`.
  std::size_t pause_ = 0;
  std::size_t pause_left_ = 0;
};

}  // namespace peerq::node
