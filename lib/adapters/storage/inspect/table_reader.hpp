#pragma once
// Reads the rows of one table from a data file in key order, tolerating corruption: a corrupt page is
// reported and skipped, and reading continues after it. This is for inspection; a node reads through LMDB and
// stops at the first corruption (page_guard.hpp).

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "adapters/storage/lmdb/page_file.hpp"
#include "adapters/storage/lmdb/page_meta.hpp"
#include "adapters/storage/lmdb/page_view.hpp"
#include "peerq/base/bytes.hpp"

namespace peerq::storage {

/// A row as stored on its page. The views are valid until the reader moves.
struct PageRow {
  Bytes key;
  Bytes value;
  /// The number of the leaf page that holds the row.
  std::uint64_t page = 0;
  /// Whether the key is a table name and the value that table's descriptor.
  bool is_table = false;
};

struct PageFault {
  std::string_view what;
  /// Whether the disk failed to return the page, whose content may be intact.
  bool is_io_fault = false;
};

/// Called with the number of a corrupt or unreadable page.
using DamagedPage = std::function<void(std::uint64_t page, PageFault fault)>;

/// The file must outlive it. **Thread** one at a time.
class TableReader {
 public:
  TableReader(const PageFile& file, const PageMeta& meta, const PageTree& tree, DamagedPage damaged);

  /// The next row; none at the end.
  std::optional<PageRow> next();
  /// Positions the reader so that `next` returns the first row whose key is at least `from`.
  void seek(Bytes from);
  /// Returns the last row and leaves the reader at the end.
  std::optional<PageRow> last();

  /// Compares keys as native integers, which the free lists require.
  void keys_are_numbers() noexcept { numbers_ = true; }

  std::uint64_t bytes_read() const noexcept { return bytes_read_; }

 private:
  /// A page on the path from the root, the index of its next row or child, and its key range.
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
  /// One for each level of the tree, so that page buffers are reused.
  std::vector<Level> levels_;
  /// How many levels are in use; 0 at the end.
  std::size_t depth_ = 0;
  bool started_ = false;
  /// The current row's value if it is on overflow pages, preceded by the page header.
  std::vector<std::byte> large_;
  std::uint64_t bytes_read_ = 0;
  /// The rows read since the start; none after a seek or a corrupt page, when the total cannot be checked.
  std::optional<std::uint64_t> rows_ = 0;
};

/// The tables and the commit record of one commit.
struct NamedTables {
  PageTrees trees;
  std::string commit_record;
};
/// Reads LMDB's main table. Corruption is reported and skipped.
NamedTables read_tables(const PageFile& file, const PageMeta& meta, const DamagedPage& damaged);

}  // namespace peerq::storage
