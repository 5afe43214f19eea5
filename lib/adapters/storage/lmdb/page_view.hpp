#pragma once
// Decodes and validates one page of an LMDB file. **Source** the layouts in page_guard.hpp.

#include <cstdint>
#include <cstring>
#include <optional>

#include "peerq/base/bytes.hpp"

namespace peerq::storage {

inline constexpr std::uint16_t page_is_branch = 1;
inline constexpr std::uint16_t page_is_leaf = 2;
inline constexpr std::uint16_t page_is_overflow = 4;
inline constexpr std::uint16_t page_is_meta = 8;
inline constexpr std::size_t page_header_size = 16;
inline constexpr std::size_t node_header_size = 8;
inline constexpr std::uint16_t node_is_large = 1;
inline constexpr std::uint16_t node_is_table = 2;

/// Reads a possibly unaligned number. LMDB files use the machine's byte order.
template <class Number>
Number page_number_at(const std::byte* at) noexcept {
  Number out{};
  std::memcpy(&out, at, sizeof(out));
  return out;
}

template <class Number>
void set_page_number_at(std::byte* at, Number number) noexcept {
  std::memcpy(at, &number, sizeof(number));
}

/// Sets the page number in a node of a branch.
inline void set_child_in_node(std::byte* node, std::uint64_t child) noexcept {
  set_page_number_at(node, static_cast<std::uint32_t>(child));
  set_page_number_at(node + 4, static_cast<std::uint16_t>(child >> 32));
}

/// Compares keys as LMDB does. Pass `numbers` for the free lists, whose keys are integers.
inline int key_order(Bytes a, Bytes b, bool numbers = false) noexcept {
  if (numbers && a.size() == 8 && b.size() == 8) {
    const auto left = page_number_at<std::uint64_t>(a.data());
    const auto right = page_number_at<std::uint64_t>(b.data());
    return left < right ? -1 : left > right ? 1 : 0;
  }
  const std::size_t size = a.size() < b.size() ? a.size() : b.size();
  const int order = size == 0 ? 0 : std::memcmp(a.data(), b.data(), size);
  if (order != 0) return order;
  return a.size() < b.size() ? -1 : a.size() > b.size() ? 1 : 0;
}

/// A view of a page. The nodes of a branch or leaf may be read only after `is_valid` has returned true.
class PageView {
 public:
  PageView(const std::byte* page, std::uint64_t size) noexcept : page_(page), size_(size) {}

  std::uint64_t number() const noexcept { return page_number_at<std::uint64_t>(page_); }
  std::uint16_t flags() const noexcept { return half(10); }
  std::uint32_t overflow_pages() const noexcept { return page_number_at<std::uint32_t>(page_ + 12); }
  bool leaf() const noexcept { return flags() == page_is_leaf; }
  std::size_t count() const noexcept { return (lower() - page_header_size) / 2; }

  Bytes key(std::size_t at) const noexcept { return {node(at) + node_header_size, key_size(at)}; }
  std::uint16_t node_flags(std::size_t at) const noexcept {
    return page_number_at<std::uint16_t>(node(at) + 4);
  }

  /// For a branch: the page number of the child.
  std::uint64_t child(std::size_t at) const noexcept {
    return low_half(at) | (std::uint64_t{node_flags(at)} << 32);
  }
  /// For a leaf: the size of the value, whether it is inline or on overflow pages.
  std::uint64_t data_size(std::size_t at) const noexcept { return low_half(at); }
  const std::byte* data(std::size_t at) const noexcept { return node(at) + node_header_size + key_size(at); }
  /// For a leaf's large node: the first overflow page of its value.
  std::uint64_t large_page(std::size_t at) const noexcept { return page_number_at<std::uint64_t>(data(at)); }
  /// The number of overflow pages that the value needs. It may occupy more: see `starts_overflow`.
  std::uint64_t large_count(std::size_t at) const noexcept {
    return (page_header_size - 1 + data_size(at)) / size_ + 1;
  }

  /// Whether this is page `first`, and starts a run of at least `needed` overflow pages that ends at or
  /// before `last_page`. The run can be longer than its value needs: when a transaction replaces a value that
  /// it wrote itself with a shorter one, LMDB keeps the pages. It does this to its own free lists.
  bool starts_overflow(std::uint64_t first, std::uint64_t needed, std::uint64_t last_page) const noexcept {
    return number() == first && flags() == page_is_overflow && overflow_pages() >= needed &&
           first + overflow_pages() - 1 <= last_page;
  }

  /// Whether the bounds and all nodes lie within the page, the keys ascend, and no page number exceeds
  /// `last_page`. `numbers` is as for `key_order`.
  bool is_valid(std::uint64_t last_page, bool numbers) const noexcept;
  /// What is wrong with this as page `expected` of a tree, with keys in [low, high); null if nothing is.
  const char* fault(std::uint64_t expected, bool is_leaf, std::uint64_t last_page,
                    const std::optional<Bytes>& low, const std::optional<Bytes>& high,
                    bool numbers) const noexcept;

  /// Where a node and its data lie in the page.
  std::size_t node_offset(std::size_t at) const noexcept { return pointer(at); }
  std::size_t data_offset(std::size_t at) const noexcept {
    return static_cast<std::size_t>(data(at) - page_);
  }

 private:
  std::uint16_t half(std::size_t at) const noexcept { return page_number_at<std::uint16_t>(page_ + at); }
  std::size_t lower() const noexcept { return half(12); }
  std::size_t upper() const noexcept { return half(14); }
  std::size_t pointer(std::size_t at) const noexcept { return half(page_header_size + at * 2); }
  const std::byte* node(std::size_t at) const noexcept { return page_ + pointer(at); }
  std::uint16_t key_size(std::size_t at) const noexcept {
    return page_number_at<std::uint16_t>(node(at) + 6);
  }
  std::uint64_t low_half(std::size_t at) const noexcept { return page_number_at<std::uint32_t>(node(at)); }
  bool is_valid_node(std::size_t at, std::uint64_t last_page, std::size_t& size) const noexcept;

  const std::byte* page_;
  std::uint64_t size_;
};

}  // namespace peerq::storage
