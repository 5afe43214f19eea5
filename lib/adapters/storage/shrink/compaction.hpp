#pragma once
// Compacts an LMDB file in place, in a series of short commits between those of LMDB.
// **Source** docs/contributing/storage.md, shrinking.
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
#include <string>

#include "adapters/storage/shrink/free_lists.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

/// Where a pass over all tables continues. Tables are visited in the order of their names.
struct MovePosition {
  std::string table;
  /// Empty at the start of the table.
  std::string key;
};

/// Copies the pages of tables from the end of a file to free pages near its start. A copy differs from its
/// original only in page numbers, so rows, checksums and the statistics of the tables stay as they are.
/// The transaction and the lists must outlive it. **Thread** that of the transaction.
/// **Errors** those of the transaction and the lists, from every method.
class PageMover {
 public:
  /// Pages from number `boundary` on are moved. `move_tables` stops after reading about `pages_max` pages.
  PageMover(PageTransaction& transaction, FreeLists& free, std::uint64_t boundary,
            std::uint64_t pages_max) noexcept
      : transaction_(&transaction),
        free_(&free),
        page_size_(transaction.base().page_size),
        boundary_(boundary),
        pages_max_(pages_max) {}

  /// Moves pages from `position` on, and updates it and the roots in `tables`. Returns whether it has reached
  /// the end of the last table.
  Result<bool> move_tables(PageTrees& tables, MovePosition& position);
  /// Writes LMDB's main table again, with these roots and the commit record of this transaction. Returns its
  /// new root.
  Result<std::uint64_t> rewrite_main(const PageTrees& tables);

 private:
  /// These return the page's number after the move.
  Result<std::uint64_t> move_tree(const PageLink& link, bool has_large_rows);
  Result<std::uint64_t> move_large_row(const PageView& leaf, std::size_t at);
  Result<std::uint64_t> rewrite_main(const PageLink& link, const PageTrees& tables);
  /// A page that has not changed stays where it is unless a lower place is free.
  Result<std::uint64_t> store(std::uint64_t number, PageBytes& pages, bool has_changed);
  /// Whether the work is used up. If so, the next transaction continues at `key`.
  bool stops_at(Bytes key);

  PageTransaction* transaction_;
  FreeLists* free_;
  std::uint64_t page_size_;
  std::uint64_t boundary_;
  std::uint64_t pages_max_;
  std::uint64_t pages_read_ = 0;
  /// The key in the current table at which this transaction began, and the one at which it has stopped.
  std::string start_key_;
  std::optional<std::string> stop_key_;
};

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
