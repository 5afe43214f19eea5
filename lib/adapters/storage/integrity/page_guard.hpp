#pragma once
// Validates LMDB's pages before LMDB reads them. LMDB trusts its pages: a corrupt one makes it read or write
// out of bounds, or silently lose rows. So each page on the path to a key, and each of their neighbours, is
// checked once: its number, type, bounds, key order, and the key range that its parent assigns to it. Rows
// have their own checksums. The format is that of LMDB 0.9 (data version 1).
// **Source** docs/contributing/rationale.md, integrity and backups; docs/contributing/storage.md, pages.
//
//   page | number 8 | pad 2 | flags 2 | lower 2 | upper 2 | pointers 2 each ... | free | nodes |
//   node | low 2 | high 2 | flags 2 | key size 2 | key | data |
//        in a branch, low, high and flags together are the number of the child page
//   meta | page header 16 | magic 4 | version 4 | address 8 | map 8 | free tree 48 | main tree 48 |
//        | last page 8 | id 8 |
//
// A value may occupy more overflow pages than it needs, because LMDB keeps them when it shortens a value
// within a transaction, as it does with its free lists. That is accepted if the table's total of overflow
// pages adds up and no page is used twice. The test "random LMDB workloads" runs every check after every
// commit.
//
// A page that the disk cannot deliver would raise SIGBUS, so it is loaded with `is_memory_readable` first and
// counts as corrupt if that fails. The system may evict a page, so this test is repeated if it is more than a
// second old, and a value on overflow pages is tested whenever it is read. The log and LMDB's own bookkeeping
// are tested only at open, and no page is tested again while peerq is working on it. A block that fails just
// then kills the process, and the next start reports the error.
//
// The messages in an unreadable block can still be cancelled or purged, and can expire. The block stays in
// the file, so the shard stops if it has to store a new body next to it.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "adapters/storage/lmdb/page_meta.hpp"
#include "adapters/storage/lmdb/read_result.hpp"
#include "os/descriptor.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

class PageView;

/// The key range [low, high) of the leaf page that was checked last. Keys in it need no further check.
class PageRange {
 public:
  bool holds(Bytes key) const noexcept;
  void set(std::optional<Bytes> low, std::optional<Bytes> high);
  void forget() noexcept { known_ = false; }

 private:
  bool known_ = false;
  bool has_low_ = false;
  bool has_high_ = false;
  std::string low_;
  std::string high_;
};

/// Checks an environment's data file through a memory map of its own.
/// **Thread** any.
/// **Errors** corrupt, node_failed, from every method.
class PageGuard {
 public:
  /// Opens the file; returns null if it is missing or empty. `map_size` reserves address space for the file
  /// to grow into; without it the map grows with the file.
  static Result<std::unique_ptr<PageGuard>> open(const std::string& path, std::size_t map_size = 0);

  PageGuard(const PageGuard&) = delete;
  PageGuard& operator=(const PageGuard&) = delete;
  ~PageGuard();

  /// Call it before LMDB opens the file. Checks the meta pages, the list of tables and the free lists. With
  /// `whole` it also checks every table; otherwise `check_key` does that on demand. The meta pages must have
  /// adjacent transaction ids, the newest free list must be the last commit's, and used and free pages must
  /// add up.
  Result<void> check_start(bool whole);

  /// The trees of all tables. `transaction` must be the id of the last commit.
  Result<PageTrees> trees(std::uint64_t transaction);

  /// Checks the pages that LMDB may touch to find, insert or erase `key`, or to step from it to a neighbour.
  /// Skips the check if `seen` contains the key, and updates `seen` otherwise.
  ReadResult check_key(const PageTree& tree, Bytes key, PageRange& seen);

  /// Checks that a value in LMDB's map can be read. `check_key` leaves that open for values on overflow
  /// pages, so that an unreadable one does not cost the other rows of its leaf.
  ReadResult check_value(Bytes value) const;

  /// Has every page checked again before its next use.
  void forget_checks();

 private:
  /// The result of descending to a leaf.
  struct Descent {
    /// The leaf's key range, [low, high); an absent bound is unlimited.
    std::optional<Bytes> low;
    std::optional<Bytes> high;
    /// Whether the leaf is the first or last child of its parent.
    bool first = false;
    bool last = false;
  };
  /// Whether to descend to the key itself or to the keys just before it.
  enum class Side : std::uint8_t { at, before };
  class Walk;

  PageGuard(std::string path, os::Descriptor file) : path_(std::move(path)), descriptor_(std::move(file)) {}

  Result<void> map_file();
  ReadResult load_pages(std::uint64_t first, std::uint64_t count) const;
  Result<PageMeta> newest_meta();
  Result<PageTrees> read_trees(const PageTree& main);
  Result<void> check_free(const PageMeta& meta, std::vector<bool>& used, std::vector<bool>& pages);
  Result<std::uint64_t> overflow_length(const PageView& leaf, std::size_t at) const;
  ReadResult check_page(const PageTree& tree, std::uint64_t number, bool leaf,
                        const std::optional<Bytes>& low, const std::optional<Bytes>& high);
  ReadResult check_tree(const PageTree& tree);
  ReadResult descend(const PageTree& tree, Bytes key, Side side, bool with_neighbours, Descent& descent);
  Error damaged(std::uint64_t number, const char* what) const;

  std::string path_;
  os::Descriptor descriptor_;
  /// Guards the members below.
  std::mutex mutex_;
  /// The current map and its size.
  const std::byte* base_ = nullptr;
  std::size_t mapped_ = 0;
  /// The `map_size` passed to `open`.
  std::size_t planned_map_ = 0;
  std::uint64_t file_size_ = 0;
  std::uint64_t page_size_ = 4096;
  std::uint64_t last_page_ = 0;
  /// By page number: whether the page has passed its check.
  std::vector<bool> checked_;
  /// By page number: whether the page was loaded since `loaded_since_`.
  std::vector<bool> loaded_;
  std::chrono::steady_clock::time_point loaded_since_;
};

}  // namespace peerq::storage
