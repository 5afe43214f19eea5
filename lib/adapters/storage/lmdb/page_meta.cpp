#include "adapters/storage/lmdb/page_meta.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "adapters/storage/lmdb/page_view.hpp"

namespace peerq::storage {

namespace {

constexpr std::uint32_t meta_magic = 0xBEEFC0DE;
constexpr std::uint32_t meta_version = 1;
constexpr std::size_t transaction_at = page_header_size + 128;
constexpr std::size_t meta_size = page_header_size + 136;
constexpr std::uint64_t no_page = ~std::uint64_t{0};
constexpr std::uint16_t free_tree_flags = 8;  // keys are numbers
constexpr std::uint16_t depth_max = 32;

std::optional<PageTree> read_tree(const std::byte* at, std::uint16_t flags) noexcept {
  PageTree tree;
  tree.depth = page_number_at<std::uint16_t>(at + 6);
  tree.branch_pages = page_number_at<std::uint64_t>(at + 8);
  tree.leaf_pages = page_number_at<std::uint64_t>(at + 16);
  tree.overflow_pages = page_number_at<std::uint64_t>(at + 24);
  tree.rows = page_number_at<std::uint64_t>(at + 32);
  tree.root = page_number_at<std::uint64_t>(at + 40);
  const bool empty = tree.root == no_page;
  if (page_number_at<std::uint16_t>(at + 4) != flags || tree.depth > depth_max) return std::nullopt;
  if (empty != (tree.depth == 0) || empty != (tree.rows == 0) || empty != (tree.leaf_pages == 0))
    return std::nullopt;
  return tree;
}

Result<PageMeta> read_meta(const std::string& path, Bytes start, std::uint64_t number,
                           std::uint64_t page_size) {
  if ((number + 1) * page_size > start.size()) return damaged_page(path, number, "the file is too short");
  const std::byte* page = start.data() + number * page_size;
  const std::byte* meta = page + page_header_size;
  const PageView view(page, page_size);
  const bool ours = view.number() == number && view.flags() == page_is_meta &&
                    page_number_at<std::uint32_t>(meta) == meta_magic;
  if (!ours) return damaged_page(path, number, "not an LMDB meta page");
  if (page_number_at<std::uint32_t>(meta + 4) != meta_version) {
    return Error(errc::version_mismatch, fmt::format("{}: written in an unsupported LMDB file format", path));
  }
  const auto free = read_tree(meta + 24, free_tree_flags);
  const auto main = read_tree(meta + 72, 0);
  if (!free || !main || page_number_at<std::uint32_t>(meta + 24) != page_size) {
    return damaged_page(path, number, "the meta page is damaged");
  }
  return PageMeta{.page_size = page_size,
                  .free = *free,
                  .main = *main,
                  .last_page = page_number_at<std::uint64_t>(meta + 120),
                  .transaction = page_number_at<std::uint64_t>(meta + 128)};
}

}  // namespace

Error damaged_page(const std::string& path, std::uint64_t number, const char* what) {
  return {errc::corrupt, fmt::format("{}: page {}: {}", path, number, what)};
}

std::optional<PageTree> read_page_tree(const std::byte* at) noexcept { return read_tree(at, 0); }

void write_page_tree(std::byte* at, const PageTree& tree) noexcept {
  set_page_number_at(at + 6, tree.depth);
  set_page_number_at(at + 8, tree.branch_pages);
  set_page_number_at(at + 16, tree.leaf_pages);
  set_page_number_at(at + 24, tree.overflow_pages);
  set_page_number_at(at + 32, tree.rows);
  set_page_number_at(at + 40, tree.root);
}

std::string write_meta_header(const PageMeta& meta, Bytes page) {
  std::string out(as_text(page.first(meta_size)));
  auto* const start = reinterpret_cast<std::byte*>(out.data());
  set_page_number_at(start, meta.transaction % 2);
  write_page_tree(start + page_header_size + 24, meta.free);
  write_page_tree(start + page_header_size + 72, meta.main);
  set_page_number_at(start + page_header_size + 120, meta.last_page);
  set_page_number_at(start + transaction_at, meta.transaction);
  return out;
}

std::size_t size_of_meta_pages(Bytes start) noexcept {
  if (start.size() < meta_size) return meta_size;
  const std::size_t page_size = page_number_at<std::uint32_t>(start.data() + page_header_size + 24);
  return std::clamp(2 * page_size, meta_size, meta_pages_size);
}

/// Each commit writes the meta page that matches the parity of its id, so the two always hold consecutive
/// ids.
Result<PageMeta> read_newest_meta(const std::string& path, Bytes start) {
  if (start.size() < meta_size) return damaged_page(path, 0, "the file is too short");
  const std::uint64_t page_size = page_number_at<std::uint32_t>(start.data() + page_header_size + 24);
  const bool possible = page_size >= 512 && page_size <= 65536 && (page_size & (page_size - 1)) == 0;
  if (!possible) return damaged_page(path, 0, "the page size is damaged");
  auto even = read_meta(path, start, 0, page_size);
  if (!even) return even;
  auto odd = read_meta(path, start, 1, page_size);
  if (!odd) return odd;
  const std::uint64_t low = std::min(even->transaction, odd->transaction);
  const std::uint64_t high = std::max(even->transaction, odd->transaction);
  const bool fresh = high == 0;
  if (!fresh && (high != low + 1 || even->transaction % 2 != 0))
    return damaged_page(path, 0, "the meta pages do not agree");
  return even->transaction > odd->transaction ? even : odd;
}

std::optional<PageMeta> read_surviving_meta(Bytes start) {
  std::optional<PageMeta> newest;
  for (std::uint64_t page_size = 512; page_size <= meta_pages_size / 2; page_size *= 2) {
    for (const std::uint64_t number : {0U, 1U}) {
      const auto meta = read_meta({}, start, number, page_size);
      if (meta && (!newest || meta->transaction > newest->transaction)) newest = *meta;
    }
  }
  return newest;
}

std::string write_meta_pages(const PageMeta& meta, Bytes page) {
  std::string out;
  for (std::uint64_t number = 0; number < 2; ++number) {
    std::string one(as_text(page));
    const std::uint64_t transaction = meta.transaction - (meta.transaction % 2 == number ? 0 : 1);
    std::memcpy(one.data(), &number, sizeof(number));
    std::memcpy(one.data() + transaction_at, &transaction, sizeof(transaction));
    out += one;
  }
  return out;
}

}  // namespace peerq::storage
