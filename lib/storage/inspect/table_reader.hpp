#pragma once
// The rows of one table out of a data file, in order, whatever has happened to the file: what is damaged is
// reported and left out, and what is behind it is read all the same. For looking at directories; a node reads
// through LMDB and stops at the first damage (page_guard.hpp).

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "storage/lmdb/page_file.hpp"
#include "storage/lmdb/page_meta.hpp"
#include "storage/lmdb/page_view.hpp"

namespace peerq::storage {

/// A row as it lies on its page. The views live until the reader moves.
struct PageRow {
  Bytes key;
  Bytes value;
  /// Where it was found.
  std::uint64_t page = 0;
  /// It names a table: its value is a tree.
  bool is_table = false;
};

/// Told of a page, and what is wrong with it.
using DamagedPage = std::function<void(std::uint64_t page, std::string_view what)>;

/// **Thread** one at a time. The file outlives it.
class TableReader {
 public:
  TableReader(const PageFile& file, const PageMeta& meta, const PageTree& tree, DamagedPage damaged);

  /// The next row; none at the end.
  std::optional<PageRow> next();
  /// Goes to before the first row whose key is at least `from`.
  void seek(Bytes from);
  /// The last row, and behind it the end.
  std::optional<PageRow> last();

  /// Of a table whose keys are numbers in the machine's order: the free lists.
  void keys_are_numbers() noexcept { numbers_ = true; }

  std::uint64_t bytes_read() const noexcept { return bytes_read_; }

 private:
  /// A page on the way down, and the next of its rows or children.
  struct Level {
    std::vector<std::byte> bytes;
    std::size_t at = 0;
    std::optional<Bytes> low;
    std::optional<Bytes> high;
  };

  PageView view(const Level& level) const noexcept { return {level.bytes.data(), meta_.page_size}; }
  Level& level(std::size_t depth) { return levels_[depth - 1]; }
  void start();
  bool descend(std::uint64_t number, std::optional<Bytes> low, std::optional<Bytes> high);
  bool descend_into_next_child();
  const char* fault_of(const Level& level, std::uint64_t number) const;
  std::optional<PageRow> take_row();
  bool read_large(const PageView& page, std::size_t at);
  void check_end();

  const PageFile* file_;
  PageMeta meta_;
  PageTree tree_;
  DamagedPage damaged_;
  bool numbers_ = false;
  /// One for each level of the tree: pages are read into the same memory again.
  std::vector<Level> levels_;
  /// How many of them are in use; 0 = at the end.
  std::size_t depth_ = 0;
  bool started_ = false;
  std::vector<std::byte> large_;
  std::uint64_t bytes_read_ = 0;
  /// Since the beginning; none after a jump or damage.
  std::optional<std::uint64_t> rows_ = 0;
};

/// The tables of a commit, and the commit record among them. Damage is reported, and what is behind it read.
struct NamedTables {
  PageTrees trees;
  std::string commit_record;
};
NamedTables read_tables(const PageFile& file, const PageMeta& meta, const DamagedPage& damaged);

}  // namespace peerq::storage
