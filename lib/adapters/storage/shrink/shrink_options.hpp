#pragma once
// What a store may do when it returns unused space. See `NodeOptions`.

namespace peerq::storage {

struct ShrinkOptions {
  /// Returns the free pages of the whole process's heap after a backlog.
  bool trim_heap = false;
  /// Moves LMDB's pages, so that the files can be truncated further.
  bool compact_files = true;
};

}  // namespace peerq::storage
