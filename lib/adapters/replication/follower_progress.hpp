#pragma once
// What a leader has sent to one follower, and how much more it may send (docs/internals/replication.md, flow
// control).
//
// No entry is sent again because time has passed: on a slow link the first copy would still be on its way.
// A heartbeat names the last entry that was sent and travels behind it, so the follower rejects the heartbeat
// only if something was lost.
//
// A follower is in one of three states. While it is *replicating*, it gets entries until the window is full.
// After a rejection, the leader *probes* with empty messages for the last matching entry. If that is trimmed,
// the follower gets only heartbeats until it has installed a snapshot.

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "peerq/base/ids.hpp"
#include "peerq/base/plant.hpp"
#include "replication/log_sizes.hpp"

namespace peerq::replication {

class FollowerProgress {
 public:
  static constexpr std::uint64_t entries_in_flight_max = 1024;
  /// So many entries may be in flight whatever their size: one travels while the other is being written.
  static constexpr std::uint64_t entries_in_flight_min = 2;
  static constexpr unsigned paused_heartbeats_max = 10;

  /// Assumes that the follower's log matches up to `index`, until the follower says otherwise.
  explicit FollowerProgress(LogIndex index) noexcept : base_(index), sent_(index) {}

  /// The entry that the next message follows.
  LogIndex sent() const noexcept { return sent_; }

  /// How many entries the next message may carry. 0 while `window_bytes` or more are unacknowledged.
  std::uint64_t capacity(const LogSizes& sizes, std::uint64_t window_bytes) const noexcept {
    if (is_probing_ || paused_heartbeats_ > 0) return 0;
    const std::uint64_t entries = sent_.value - base_.value;
    if (entries > 0 && losses_ > 1) return 0;
    if (sizes.behind(base_) - sizes.behind(sent_) >= window_bytes)
      return entries < entries_in_flight_min ? 1 : 0;
    return entries_in_flight_max - std::min(entries, entries_in_flight_max);
  }

  void on_sent(LogIndex last) noexcept { sent_ = last; }

  void on_heartbeat() noexcept {
    if (paused_heartbeats_ > 0) --paused_heartbeats_;
  }

  /// The follower has stored everything up to `last`.
  void on_acknowledged(LogIndex last) noexcept {
    if (last < match_) return;
    if (last > match_) losses_ = paused_heartbeats_ = 0;
    match_ = last;
    if (last >= sent_) is_probing_ = false;
    base_ = std::max(base_, last);
    sent_ = std::max(sent_, last);
  }

  /// The follower lacks entry `rejected`, and its log may match up to `hint`. Returns whether that is news,
  /// in which case a probe is due. Everything that was in flight behind a lost message is rejected too.
  bool on_rejected(LogIndex rejected, LogIndex hint) noexcept {
    if (is_probing_ ? rejected != sent_ : rejected > sent_) return false;
    // A follower that keeps dropping entries, because its disk is behind, gets fewer of them, and less often.
    if (!is_probing_) paused_heartbeats_ = std::min(losses_++, paused_heartbeats_max);
    is_probing_ = true;
    base_ = sent_ = PEERQ_PLANTED(raft_late_rejection_accepted) ? hint : std::max(hint, match_);
    return true;
  }

 private:
  /// The last entry that the follower has acknowledged.
  LogIndex match_;
  /// The entries in (`base_`, `sent_`] are in flight.
  LogIndex base_;
  LogIndex sent_;
  /// After a rejection, only empty messages are sent until the follower confirms that it has `sent_`.
  bool is_probing_ = false;
  /// How often entries were lost since `match_` last rose.
  unsigned losses_ = 0;
  unsigned paused_heartbeats_ = 0;
};

}  // namespace peerq::replication
