#pragma once
// Compacts an LMDB file in place, in a series of short commits between those of LMDB.
// **Source** docs/internals/storage.md, shrinking.
//
// Each commit drops the reusable pages at the end of the file. A freed page becomes reusable two commits
// later, so there are three phases: one commit makes all free pages reusable, one pass over the tables moves
// their pages to the start, and a few more commits drop what the pass has freed.
//
// A commit checks some pages near the end of the file and copies them, with their parents, to the lowest
// reusable pages. It writes the main table and new free lists, checks that used and free pages add up, and
// commits as page_transaction.hpp describes. Until the meta page is durable, only pages that nothing refers
// to have changed.

#include <cstdint>

#include "peerq/port/store.hpp"
#include "storage/shrink/page_mover.hpp"

namespace peerq::storage {

/// The environment must outlive it. **Thread** one at a time, without a write transaction.
class Compaction {
 public:
  /// A commit moves about `step_pages` pages, or more if the free lists are larger than that.
  Compaction(LmdbEnvironment& environment, std::uint64_t step_pages) noexcept
      : environment_(&environment), step_pages_(step_pages) {}

  /// Makes the next commit. It is blocked while a reader uses an older commit than the last. Truncating the
  /// file is left to the caller.
  /// **Durable** on return. **Errors** those of PageTransaction. The step can then be repeated.
  Result<port::ShrinkProgress> step();

  /// Whether the next step moves pages.
  bool is_moving() const noexcept { return phase_ == Phase::moving; }

 private:
  enum class Phase : std::uint8_t { releasing, moving, dropping };

  Result<port::ShrinkProgress> commit(PageTransaction& transaction, PageTrees& tables);

  LmdbEnvironment* environment_;
  std::uint64_t step_pages_;
  Phase phase_ = Phase::releasing;
  MovePosition position_;
  /// The commits made in the last phase.
  int drops_ = 0;
};

}  // namespace peerq::storage
