#pragma once
// Reads a data file of which any page may be corrupt or unreadable.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "adapters/storage/inspect/table_reader.hpp"

namespace peerq::storage {

/// A valid leaf page to which no index page leads. Only the checksums of its rows tell its table.
struct DetachedLeaf {
  std::uint64_t page = 0;
  std::string first_key;
  std::string last_key;
};

/// A data file as of its newest readable commit. It has no tables if it is missing or has no such commit.
struct DamagedFile {
  /// **Errors** data_dir_unsupported, limit_exceeded: the file exists, but cannot be opened.
  static Result<DamagedFile> open(const std::string& path);

  /// Reads the whole file to find the `detached` leaves. `lacks_last_commit` says that `meta` describes an
  /// earlier commit, so that the free pages must be searched too.
  void scan(bool lacks_last_commit);

  /// Skips corrupt pages. A missing table has no rows. Both need `file`.
  TableReader read(std::string_view table) const;
  TableReader read(const DetachedLeaf& leaf) const;
  std::uint64_t rows(std::string_view table) const;

  std::optional<PageFile> file = {};
  /// If neither meta page is intact, `last_page` is 0, and `scan` finds the page size.
  PageMeta meta = {};
  PageTrees trees = {};

  // The results of `scan`.
  std::vector<DetachedLeaf> detached = {};
  /// The tables whose rows can all be reached, so that no detached leaf is theirs.
  std::set<std::string> complete_tables = {};
  /// It is unknown which pages are free, so detached leaves may hold rows that were deleted or replaced.
  bool may_be_stale = false;
};

}  // namespace peerq::storage
