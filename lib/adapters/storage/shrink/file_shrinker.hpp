#pragma once
// Returns the unused space of one LMDB file: compacts it if that is worthwhile, and then truncates it to its
// pages and its reserve.

#include <optional>

#include "storage/disk/disk_space.hpp"
#include "storage/shrink/compaction.hpp"

namespace peerq::storage {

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

}  // namespace peerq::storage
