#pragma once
// Estimates how much disk space a data directory could return, and returns it file by file.
// **Source** docs/contributing/storage.md, shrinking.
//
// A shrink has four steps:
// 1. The state is compacted if that is worthwhile, and then truncated.
// 2. The journal's records move to the LMDB log, a bypass empties it, and it is truncated to one block. Only
//    this last part holds up commits.
// 3. The LMDB log is compacted and truncated like the state.
// 4. After a large surplus, the page buffers that LMDB keeps from its largest transaction are freed. With
//    `trim_heap`, `malloc_trim` then returns the heap's free pages.

#include <atomic>
#include <cstdint>
#include <optional>

#include "adapters/storage/disk/disk_space.hpp"
#include "adapters/storage/journal/journal_log.hpp"
#include "adapters/storage/shrink/compaction.hpp"
#include "adapters/storage/shrink/shrink_options.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

/// Returns the unused space of one LMDB file: compacts it if that is worthwhile, and then truncates it to its
/// pages and its reserve.
/// The environment and `space` must outlive it.
/// **Thread** one at a time, while nothing else commits to the environment.
class FileShrinker {
 public:
  FileShrinker(LmdbEnvironment& environment, DiskSpace& space, DataFile file, bool may_compact) noexcept
      : environment_(&environment), space_(&space), file_(file), may_compact_(may_compact) {}

  /// See port::Store::shrink.
  Result<port::ShrinkProgress> step();

 private:
  Result<port::ShrinkProgress> compact();
  Result<port::ShrinkProgress> truncate();
  /// Reports the pages of the last commit to `space_`, and returns them.
  Result<LmdbPages> measure();

  LmdbEnvironment* environment_;
  DiskSpace* space_;
  DataFile file_;
  bool may_compact_;
  bool has_begun_ = false;
  /// Set until the compaction is done.
  std::optional<Compaction> compaction_;
};

/// The dependencies must outlive it. **Thread** see port::Store.
class StoreShrinker {
 public:
  struct Dependencies {
    LmdbEnvironment* state = nullptr;
    LmdbEnvironment* log = nullptr;
    JournalLog* journal = nullptr;
    DiskSpace* space = nullptr;
    const DeltaBudget* budget = nullptr;
    /// A smaller surplus is reported as 0.
    std::uint64_t surplus_min = 0;
    ShrinkOptions options = {};
  };

  explicit StoreShrinker(const Dependencies& dependencies) noexcept : dependencies_(dependencies) {}

  // These implement `surplus`, `begin_shrink` and `shrink` of port::Store.
  port::StoreSurplus surplus() const;
  void begin();
  Result<port::ShrinkProgress> step();

 private:
  /// The state goes first, so that the trims after the caller's checkpoints have time to reach the journal.
  enum class Phase : std::uint8_t { state, journal, log, done };

  Result<port::ShrinkProgress> step_in_phase();
  void release_memory() const;

  Dependencies dependencies_;
  Phase phase_ = Phase::done;
  /// The shrink is a large one, so the heap is likely to have many free pages too.
  bool follows_backlog_ = false;
  /// For the file of the current phase.
  std::optional<FileShrinker> file_;
  /// The journal's `end_sequence` at the start of its phase.
  std::uint64_t journal_end_ = 0;
  /// The journal's `logged_bytes` at the last `begin`. What the log has kept of them was not trimmable.
  std::atomic<std::uint64_t> logged_at_begin_{0};
};

}  // namespace peerq::storage
