#pragma once
// The two meta pages at the start of an LMDB file, which identify the last commit and the roots of its
// tables.
// **Source** the layouts in page_guard.hpp.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"

namespace peerq::storage {

/// The root page and the statistics of a table's B-tree.
struct PageTree {
  std::uint64_t root = ~std::uint64_t{0};
  std::uint16_t depth = 0;
  std::uint64_t branch_pages = 0;
  std::uint64_t leaf_pages = 0;
  std::uint64_t overflow_pages = 0;
  std::uint64_t rows = 0;

  std::uint64_t pages() const noexcept { return branch_pages + leaf_pages + overflow_pages; }
};

/// The trees of all tables as of one commit, by name.
using PageTrees = std::map<std::string, PageTree, std::less<>>;

/// The contents of a meta page, which describes one commit.
struct PageMeta {
  std::uint64_t page_size = 4096;
  /// The free lists, keyed by the id of the commit that freed their pages.
  PageTree free;
  /// LMDB's main table, which maps table names to trees.
  PageTree main;
  std::uint64_t last_page = 0;
  std::uint64_t transaction = 0;

  std::uint64_t bytes() const noexcept { return (last_page + 1) * page_size; }
};

/// How much of the start of the file covers both meta pages at any page size.
inline constexpr std::size_t meta_pages_size = std::size_t{2} * 65536;

/// The size of a table's descriptor.
inline constexpr std::size_t page_tree_size = 48;

/// Decodes a table's descriptor; none if it is inconsistent.
std::optional<PageTree> read_page_tree(const std::byte* at) noexcept;
/// Stores the root and the statistics in a descriptor, whose flags stay.
void write_page_tree(std::byte* at, const PageTree& tree) noexcept;

/// How much of the file `read_newest_meta` needs, by the page size that the `start` of the file states.
std::size_t size_of_meta_pages(Bytes start) noexcept;

/// The newer of the two meta pages. `start` is the start of the file, up to `meta_pages_size` bytes.
/// **Errors** corrupt, version_mismatch.
Result<PageMeta> read_newest_meta(const std::string& path, Bytes start);

/// For a salvage: the newest meta page that is readable, even if the other one is not.
std::optional<PageMeta> read_surviving_meta(Bytes start);

/// Builds both meta pages for a copy of the file as of the commit `meta`, whose own meta page is `page`. The
/// other page, which is LMDB's fallback, gets the same contents under the preceding commit id.
std::string write_meta_pages(const PageMeta& meta, Bytes page);

/// The used start of the meta page for the commit `meta`. `page` is an earlier meta page of the same file.
std::string write_meta_header(const PageMeta& meta, Bytes page);

/// The fault of a page that exists but that the system fails to read.
inline constexpr const char* page_io_fault = "cannot be read because of an I/O error";

/// A corrupt error of the form `path: page 7: what`.
Error damaged_page(const std::string& path, std::uint64_t number, const char* what);

}  // namespace peerq::storage
