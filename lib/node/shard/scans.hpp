#pragma once
// Work that reads a whole table, such as all queues after an election. It is done in slices, one in each of
// many steps, so that heartbeats and calls go on meanwhile (S118).

#include <cstddef>
#include <cstdint>
#include <map>

#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"
#include "scheduler/context.hpp"

namespace peerq::node {

/// The queues, schedules, users or sessions of one slice.
inline constexpr std::size_t scan_slice = 128;

/// A shard has at most one scan of each kind.
enum class Scan : std::uint8_t {
  /// The queues of the shard's status, and for the catalog also its users.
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

/// For a scan that has asked for `scan_slice` items.
inline ScanProgress progress_after(std::size_t items) noexcept {
  return items < scan_slice ? ScanProgress::finished : ScanProgress::unfinished;
}

/// **Thread** the shard's strand.
class Scans {
 public:
  /// Does the next slice. It remembers its position as a key, because the table changes between slices. It
  /// must not start or cancel a scan.
  using Slice = UniqueFunction<ScanProgress()>;

  explicit Scans(const Context& context) noexcept : context_(context) {}

  /// Replaces the scan of this kind, and does the first slice, so a small table is done on return.
  void start(Scan kind, Slice slice);
  /// Does the next slice now, if there is one.
  void advance(Scan kind);
  /// Does all remaining slices. Only for a node that is still opening.
  void finish(Scan kind);
  void cancel(Scan kind);
  void cancel_all();
  bool is_running(Scan kind) const { return slices_.contains(kind); }

  /// Until then, the scans that read every queue do not get beyond their first slice.
  void defer_until(SteadyTime at);
  /// A call waits for the deferred scans.
  void end_deferral();

  /// Does one slice of each scan that is not deferred. Call it when `next_deadline` has come.
  void run();
  SteadyTime next_deadline() const noexcept { return next_at_; }

 private:
  bool is_deferred(Scan kind) const noexcept;
  void schedule();

  const Context& context_;
  std::map<Scan, Slice> slices_;
  SteadyTime deferred_until_;
  /// `never` exactly if there is no scan.
  SteadyTime next_at_ = SteadyTime::never();
};

}  // namespace peerq::node
