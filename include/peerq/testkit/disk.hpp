#pragma once
// The data directory of a simulated process: an in-memory log and tables under the production state machines.
// It outlives the process. Unsynced writes may be lost or torn when the power is cut.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>

#include "peerq/port/entropy.hpp"
#include "peerq/port/store.hpp"
#include "peerq/testkit/scheduler.hpp"

namespace peerq::testkit {

struct SimDiskOptions {
  /// Virtual duration of one log sync and of one checkpoint. Other executor queues run meanwhile.
  Duration log_sync{Microseconds(100), Microseconds(1'000)};
  Duration checkpoint{Microseconds(2'000), Microseconds(30'000)};
  /// A deliberate fault: syncs return without syncing, as on some real disks. Acknowledged data can then be
  /// lost.
  bool lie_about_sync = false;
};

/// Statistics of a simulated disk.
struct SimDiskStats {
  std::uint64_t commits = 0;
  std::uint64_t checkpoints = 0;
  std::uint64_t power_cuts = 0;
  /// The fate of commits that were in progress or falsely synced at a power cut: lost, intact by chance, or
  /// torn and therefore lost.
  std::uint64_t commits_lost = 0;
  std::uint64_t commits_kept = 0;
  std::uint64_t commits_torn = 0;
};

/// The rows that a process's shards have read from the tables of their last checkpoints. A search for the
/// next key counts as a read too.
struct SimRowReads {
  std::uint64_t total = 0;
  /// The most at one instant. Virtual time stands still during a step, so no step has read more.
  std::uint64_t peak = 0;
};

/// One simulated data directory. After a power cut, stores opened earlier are disconnected from it: their
/// operations fail with `node_failed` and change nothing.
///
/// **Thread** the simulation's thread only.
class SimDisk {
 public:
  explicit SimDisk(SimScheduler& scheduler, const SimDiskOptions& options = {});
  ~SimDisk();
  SimDisk(const SimDisk&) = delete;
  SimDisk& operator=(const SimDisk&) = delete;

  /// Opens the directory, creating it the first time. The directory and limit in `options` are ignored. The
  /// store must not outlive the disk or the scheduler. **Errors** data_dir_locked, corrupt.
  Result<std::unique_ptr<port::Store>> open(const port::StoreOptions& options, port::Entropy& entropy);

  /// Changes the identity of a directory that exists and is not open.
  void set_identity(const port::Identity& identity);

  /// Cuts the power. Any subset of the unsynced 512-byte sectors may survive.
  void cut_power();
  /// Kills only the process. The complete commits that it has written survive, in order; the rest is lost.
  void kill();

  /// Sets the duration of later log syncs.
  void set_log_sync(Duration time) noexcept;
  /// While `full` is true, commits and checkpoints get `storage_full`, and sends are refused.
  void set_full(bool full) noexcept;
  /// Makes the disk nearly full: sends that need more than `bytes` are refused. Writes do not use the room
  /// up. An empty value removes the limit.
  void set_room(std::optional<std::uint64_t> bytes) noexcept;
  /// Makes the next log sync fail. The store is unusable afterwards.
  void fail_next_sync() noexcept;
  /// Makes the next checkpoint fail at its sync, leaving the tables unchanged. `errc::corrupt` simulates a
  /// corrupt page.
  void fail_next_checkpoint(errc why = errc::node_failed) noexcept;
  /// Makes the record read as corrupt from now on. **Errors** invalid_argument: there is no such record.
  Result<void> damage_record(ShardId shard, LogIndex index);
  /// Makes the next process find the shard's tables corrupt. **Errors** invalid_argument: they are empty.
  Result<void> damage_tables(ShardId shard);

  /// Returns the stored log. While no process has it open, a test may write to it to simulate an earlier run
  /// or another peer.
  port::Log& log();
  /// Returns the last durable entry of the shard's log, or 0 if there is none.
  LogIndex synced(ShardId shard) const;
  /// Returns the term of a durable entry, or nothing if the entry is not durable or was trimmed.
  std::optional<Term> synced_term(ShardId shard, LogIndex index) const;
  /// Returns the durable term and vote.
  port::HardState synced_hard_state(ShardId shard) const;
  const SimDiskStats& facts() const noexcept;
  /// Returns the reads since the last call. Rows that have changed since the last checkpoint are in memory
  /// and do not count, so close and reopen a node before measuring it.
  SimRowReads take_row_reads() noexcept;

  struct State;

 private:
  std::shared_ptr<State> state_;
};

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
