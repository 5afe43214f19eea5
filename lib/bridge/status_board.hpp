#pragma once
// Derives a bridge's status from what its pump has done and from the statistics of its source (S106). A
// second thread, the watcher, publishes the status, so that a pump that hangs is still reported.

#include <cstdint>
#include <mutex>
#include <optional>

#include "peerq/bridge_status.hpp"
#include "peerq/queue.hpp"

namespace peerq::detail::bridging {

/// Returns `offline`, `blocked` or `refused`.
BridgeState state_after(const Error& failure) noexcept;

/// What shows that a failure is over.
enum class Cure : std::uint8_t {
  preparation,  ///< Both ends can be opened again.
  progress,     ///< A whole batch gets through, or no message is left.
};

/// **Thread** any.
class StatusBoard {
 public:
  /// `names` has the name, the source and the target.
  StatusBoard(BridgeStatus names, Queue source, Milliseconds timeout);

  /// Reads the source's statistics, which blocks, and returns the status.
  BridgeStatus read();
  /// Returns the status with the statistics that were read last.
  BridgeStatus current();
  /// The round trip to a remote source.
  Milliseconds round_trip();
  /// The longest wait for the source's statistics, or for its node to take a report.
  Milliseconds source_patience() { return std::chrono::seconds(2) + 2 * round_trip(); }

  /// The two times are zero unless the source is remote.
  void set_source(Queue source, Milliseconds round_trip, Milliseconds longest_download);
  /// The batches that are now in flight may take this long to reach the target.
  void note_upload(Milliseconds longest);
  /// Both ends are open.
  void note_ready();
  void note_failure(const Error& error, Cure cure);
  /// Whether the pump has messages that are not settled yet.
  void note_holding(bool is_holding);
  /// `is_cured` says that nothing has failed since `note_ready`.
  void note_forwarded(std::uint64_t count, bool is_cured);
  void note_rejected(const Error& reason);
  void note_possible_repeats(std::uint64_t count);
  /// The bridge has stopped, or has failed with `error`. Only the first call counts.
  void note_end(const Error& error);

 private:
  struct Problem {
    Error error;
    Cure cure = Cure::progress;
  };

  // These require the lock.
  bool has_ended() const noexcept;
  void record_error(const Error& error);
  bool is_downloading() const;
  BridgeStatus evaluate();
  void track_waiting(SteadyTime now);
  BridgeState judge(const Result<QueueStatistics>& statistics, SteadyTime now);

  const Milliseconds stall_time_;

  /// Guards the fields below.
  std::mutex mutex_;
  Queue source_;
  Milliseconds round_trip_{0};
  Milliseconds longest_download_{0};
  /// The last answer of the source; empty if it has not been asked since it was first opened.
  std::optional<Result<QueueStatistics>> statistics_;
  /// The bridge is not stalled before this time, because a slow link may still be carrying a batch.
  SteadyTime link_busy_until_;
  BridgeStatus status_;
  std::optional<Problem> problem_;
  /// Never from a failure until the next `note_ready`.
  SteadyTime ready_since_ = SteadyTime::never();
  /// Since when messages have waited without one leaving; never if none waits.
  SteadyTime waiting_since_ = SteadyTime::never();
  /// The rejections since a message was last forwarded, and the reason for the last of them.
  std::uint64_t rejected_in_a_row_ = 0;
  Error last_rejection_;
  bool is_holding_ = false;
  /// Since it connected, the bridge has forwarded a message or found none.
  bool is_proven_ = false;
};

}  // namespace peerq::detail::bridging
