#pragma once
// Copies the pages of tables from the end of a file to free pages near its start. A copy differs from its
// original only in page numbers, so rows, checksums and the statistics of the tables stay as they are.

#include <cstdint>
#include <string>

#include "storage/shrink/free_lists.hpp"

namespace peerq::storage {

/// Where a pass over all tables continues. Tables are visited in the order of their names.
struct MovePosition {
  std::string table;
  /// Empty at the start of the table.
  std::string key;
};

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

}  // namespace peerq::storage
