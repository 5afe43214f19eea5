#pragma once
// The free pages during a PageTransaction. LMDB keeps them in a tree of lists, keyed by the commit that freed
// them. This class reads that tree, allocates the lowest pages first, and writes a new tree.
//
//   list | count 8 | page numbers 8 each, descending | unused ... |

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "adapters/storage/shrink/page_transaction.hpp"

namespace peerq::storage {

/// The transaction must outlive it and have no older reader. **Thread** that of the transaction.
class FreeLists {
 public:
  /// Reads the lists, and drops the reusable pages at the end of the file. **Errors** corrupt, node_failed.
  static Result<FreeLists> read(PageTransaction& transaction);

  /// Takes the lowest run of `count` reusable pages, if it starts below `limit`.
  std::optional<std::uint64_t> take_below(std::uint64_t count, std::uint64_t limit);
  /// Takes the lowest run, or else extends the file.
  std::uint64_t take(std::uint64_t count);
  /// Frees pages of the last commit. They become reusable two commits later.
  /// **Errors** corrupt: one of them is free already.
  Result<void> release(std::uint64_t first, std::uint64_t count);

  /// Writes the new tree. Call it once, after all other pages were written. **Errors** those of the write.
  Result<PageTree> write();

  /// The number of pages in the file, and how many of them are free.
  std::uint64_t end() const noexcept { return end_; }
  std::uint64_t count() const noexcept;

 private:
  /// A row of the new tree: a list on overflow pages, or in a branch a child and its lowest key.
  struct Row {
    std::uint64_t key = 0;
    std::uint64_t page = 0;
    /// The length of the list's run.
    std::uint64_t pages = 0;
  };

  explicit FreeLists(PageTransaction& transaction);

  Result<void> read_tree(const PageLink& link);
  Result<void> read_list(const PageView& leaf, std::size_t at);
  /// The page numbers that fit into a run of this length, and the length for this many page numbers.
  std::uint64_t capacity(std::uint64_t pages) const noexcept;
  std::uint64_t pages_for(std::uint64_t numbers) const noexcept;
  std::vector<Row> place_lists();
  Result<std::vector<Row>> write_level(const std::vector<Row>& rows, bool is_leaf);
  Result<void> write_list(const Row& row, std::vector<std::uint64_t>& numbers);

  PageTransaction* transaction_;
  std::uint64_t page_size_;
  /// The id of the last commit. The lists with lower keys are reusable.
  std::uint64_t base_;
  std::uint64_t end_;
  /// By page number: whether it is not part of the last commit, or was released; whether it can be taken.
  std::vector<bool> is_unused_;
  std::vector<bool> is_reusable_;
  std::uint64_t reusable_count_ = 0;
  /// The lists that are not reusable yet, by key. The last is that of this commit.
  std::map<std::uint64_t, std::vector<std::uint64_t>> pending_;
  /// By length: no reusable run of it starts below this page.
  std::map<std::uint64_t, std::uint64_t> search_starts_;
};

}  // namespace peerq::storage
