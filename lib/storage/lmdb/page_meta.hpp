#pragma once
// The first two pages of LMDB's file: which commit was the last, and where its tables begin.
// **Source** page_guard.hpp, the layouts.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

/// Where a table's pages begin.
struct PageTree {
  std::uint64_t root = ~std::uint64_t{0};
  std::uint16_t depth = 0;
  std::uint64_t branch_pages = 0;
  std::uint64_t leaf_pages = 0;
  std::uint64_t overflow_pages = 0;
  std::uint64_t rows = 0;

  std::uint64_t pages() const noexcept { return branch_pages + leaf_pages + overflow_pages; }
};

/// The tables of one moment, by name.
using PageTrees = std::map<std::string, PageTree, std::less<>>;

/// What a commit left.
struct PageMeta {
  std::uint64_t page_size = 4096;
  /// Lists of free pages by the commit that freed them, whose number is the key.
  PageTree free;
  /// The tables by name.
  PageTree main;
  std::uint64_t last_page = 0;
  std::uint64_t transaction = 0;

  std::uint64_t bytes() const noexcept { return (last_page + 1) * page_size; }
};

/// Enough of the file's beginning for both meta pages, whatever the page size.
inline constexpr std::size_t meta_pages_size = std::size_t{2} * 65536;

/// A table's 48 bytes; none when they cannot be right.
std::optional<PageTree> read_page_tree(const std::byte* at) noexcept;

/// The newest of the two meta pages. `start` is the beginning of the file, up to `meta_pages_size`.
/// **Errors** corrupt, version_mismatch.
Result<PageMeta> read_newest_meta(const std::string& path, Bytes start);

/// Both meta pages of a copy that is to be what the commit of `meta` left: `page` is that commit's own. The
/// other one, which LMDB looks at when this one is damaged, says the same under the number before.
std::string write_meta_pages(const PageMeta& meta, Bytes page);

/// `path: page 7: is damaged`.
Error damaged_page(const std::string& path, std::uint64_t number, const char* what);

}  // namespace peerq::storage
