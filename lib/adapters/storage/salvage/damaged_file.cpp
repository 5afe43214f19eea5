#include "adapters/storage/salvage/damaged_file.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "adapters/storage/backup/copy_file.hpp"

namespace peerq::storage {

namespace {

constexpr std::size_t smallest_page_size = 512;
/// Larger than any page number, for pages that may be newer than the meta page.
constexpr std::uint64_t unknown_last_page = std::uint64_t{1} << 40;

/// Reads only the places where a meta page can begin. What cannot be read stays zeros.
std::optional<PageMeta> find_surviving_meta(const PageFile& file) {
  std::vector<std::byte> start(std::min<std::uint64_t>(file.size(), meta_pages_size));
  for (std::size_t at = 0; at + smallest_page_size <= start.size(); at = std::max(2 * at, smallest_page_size))
    (void)file.read(at, std::span(start).subspan(at, smallest_page_size));
  return read_surviving_meta(start);
}

/// Each page begins with its own number, so the right size is the one with the most matches.
std::uint64_t guess_page_size(const PageFile& file) {
  constexpr std::uint64_t sampled_pages = 256;
  std::uint64_t best_size = PageMeta().page_size;
  std::uint64_t best_matches = 0;
  for (std::uint64_t size = smallest_page_size; size <= meta_pages_size / 2; size *= 2) {
    std::uint64_t matches = 0;
    std::array<std::byte, page_header_size> header{};
    for (std::uint64_t number = 2; number < std::min(sampled_pages, file.size() / size); ++number) {
      if (file.read(number * size, header) && PageView(header.data(), size).number() == number) ++matches;
    }
    if (matches <= best_matches) continue;
    best_size = size;
    best_matches = matches;
  }
  return best_size;
}

/// By page number, for the `pages` of the file: whether the commit does not use it. None if that is unknown.
std::optional<std::vector<bool>> find_unused_pages(const PageFile& file, PageMeta meta, std::uint64_t pages) {
  if (meta.last_page == 0) return std::nullopt;
  meta.last_page = std::min(meta.last_page, pages);  // no checksum protects it
  auto unused = free_pages(file, meta);
  if (!unused) return std::nullopt;
  unused->resize(pages, true);
  return std::move(*unused);
}

/// Marks the leaves that the tree leads to, and returns whether it has no damage.
bool mark_reachable_leaves(const DamagedFile& file, const PageTree& tree, std::vector<bool>& marks) {
  bool is_complete = true;
  TableReader reader(*file.file, file.meta, tree, [&](auto, auto) { is_complete = false; });
  while (const auto row = reader.next()) {
    if (row->page < marks.size()) marks[row->page] = true;
  }
  return is_complete;
}

}  // namespace

Result<DamagedFile> DamagedFile::open(const std::string& path) {
  auto opened = PageFile::open(path);
  if (opened.error() == errc::corrupt) return DamagedFile();
  if (opened.error() == errc::node_failed) return Error(errc::data_dir_unsupported, opened.error().detail);
  if (!opened) return std::move(opened).error();
  DamagedFile out;
  if (const auto surviving = find_surviving_meta(*opened)) {
    out.meta = *surviving;
    out.trees = read_tables(*opened, *surviving, [](auto, auto) {}).trees;
  }
  out.file.emplace(std::move(*opened));
  return out;
}

void DamagedFile::scan(bool lacks_last_commit) {
  if (!file) return;
  if (meta.last_page == 0) meta.page_size = guess_page_size(*file);
  const std::uint64_t pages = file->size() / meta.page_size;
  const auto unused = lacks_last_commit ? std::nullopt : find_unused_pages(*file, meta, pages);
  may_be_stale = !unused;
  std::vector<bool> skipped = unused.value_or(std::vector<bool>(pages, false));
  for (const auto& [name, tree] : trees) {
    if (mark_reachable_leaves(*this, tree, skipped) && !lacks_last_commit) complete_tables.insert(name);
  }
  std::vector<std::byte> bytes(meta.page_size);
  const PageView page(bytes.data(), meta.page_size);
  for (std::uint64_t number = 2; number < pages; ++number) {
    if (skipped[number] || !file->read(number * meta.page_size, bytes)) continue;
    if (page.fault(number, true, unknown_last_page, {}, {}, false) != nullptr) continue;
    detached.push_back(
        {number, std::string(as_text(page.key(0))), std::string(as_text(page.key(page.count() - 1)))});
  }
}

TableReader DamagedFile::read(std::string_view table) const {
  const auto tree = trees.find(table);
  return {*file, meta, tree != trees.end() ? tree->second : PageTree(), [](auto, auto) {}};
}

TableReader DamagedFile::read(const DetachedLeaf& leaf) const {
  PageMeta unbounded = meta;
  unbounded.last_page = unknown_last_page;
  return {*file, unbounded, {.root = leaf.page, .depth = 1}, [](auto, auto) {}};
}

std::uint64_t DamagedFile::rows(std::string_view table) const {
  const auto tree = trees.find(table);
  return tree != trees.end() ? tree->second.rows : 0;
}

}  // namespace peerq::storage
