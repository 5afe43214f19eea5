#pragma once
// Runs *scans*: tasks that read a whole table, such as all queues after an election. A scan is divided into
// slices that run in separate steps of the shard, so that heartbeats and calls continue meanwhile (S118).

#include <cstddef>
#include <cstdint>
#include <map>

#include "node/scheduler/context.hpp"
#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::node {

/// The number of queues, schedules, users or sessions that one slice reads.
inline constexpr std::size_t scan_slice = 128;

/// A shard has at most one scan of each kind.
enum class Scan : std::uint8_t {
  /// Loads the queues into the shard's status. In the catalog, this scan also loads the users.
  queues,
  sessions,
  configurations,
  deleted_queues,
  reply_queues,
  windows,
  schedules,
  session_copies
};

enum class ScanProgress : std::uint8_t { unfinished, finished };

/// Returns the progress of a scan whose slice asked for `scan_slice` items and got `items`.
inline ScanProgress progress_after(std::size_t items) noexcept {
  return items < scan_slice ? ScanProgress::finished : ScanProgress::unfinished;
}

/// **Thread** the shard's strand.
class Scans {
 public:
  /// A function that runs the next slice of a scan. It must remember its position as a key, because the table
  /// changes between slices. It must not start or cancel a scan.
  using Slice = UniqueFunction<ScanProgress()>;

  explicit Scans(const Context& context) noexcept : context_(context) {}

  /// Starts a scan, which replaces any running scan of the same kind. Runs the first slice at once, so the
  /// scan of a small table is finished on return.
  void start(Scan kind, Slice slice);
  /// Runs the scan's next slice now, if the scan is running.
  void advance(Scan kind);
  /// Runs all remaining slices of the scan. Call it only while the node is still opening.
  void finish(Scan kind);
  void cancel(Scan kind);
  void cancel_all();
  bool is_running(Scan kind) const { return slices_.contains(kind); }

  /// Defers the scans that read every queue: until `at`, they run only their first slice.
  void defer_until(SteadyTime at);
  /// Lets the deferred scans continue now. Call it when a request waits for them.
  void end_deferral();

  /// Runs one slice of each scan that is not deferred. Call it when `next_deadline` has come.
  void run();
  SteadyTime next_deadline() const noexcept { return next_at_; }

 private:
  bool is_deferred(Scan kind) const noexcept;
  void schedule();

  const Context& context_;
  std::map<Scan, Slice> slices_;
  SteadyTime deferred_until_;
  /// The time at which the next slice is due. It is `never` if and only if no scan is running.
  SteadyTime next_at_ = SteadyTime::never();
};

}  // namespace peerq::node
