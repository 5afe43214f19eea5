#include "adapters/storage/lmdb/page_view.hpp"

namespace peerq::storage {

bool PageView::is_valid_node(std::size_t at, std::uint64_t last_page, std::size_t& size) const noexcept {
  const std::size_t start = pointer(at);
  if (start < upper() || start % 2 != 0 || start + node_header_size > size_) return false;
  size = node_header_size + key_size(at);
  if (!leaf()) {
    if (child(at) < 2 || child(at) > last_page) return false;
  } else if (node_flags(at) == node_is_large) {
    size += sizeof(std::uint64_t);
    if (start + size > size_) return false;
    if (large_page(at) < 2 || large_page(at) > last_page) return false;
    if (large_count(at) > last_page - large_page(at) + 1) return false;
  } else {
    if (node_flags(at) != 0 && node_flags(at) != node_is_table) return false;
    if (data_size(at) > size_) return false;
    size += data_size(at);
  }
  return start + size <= size_;
}

bool PageView::is_valid(std::uint64_t last_page, bool numbers) const noexcept {
  if (lower() < page_header_size || lower() % 2 != 0 || lower() > upper() || upper() > size_) return false;
  if (count() < (leaf() ? 1U : 2U)) return false;
  std::size_t taken = 0;
  for (std::size_t at = 0; at < count(); ++at) {
    std::size_t size = 0;
    if (!is_valid_node(at, last_page, size)) return false;
    taken += (size + 1) & ~std::size_t{1};
    const bool compared = leaf() ? at > 0 : at > 1;  // a branch's first key is unused
    if (compared && key_order(key(at - 1), key(at), numbers) >= 0) return false;
  }
  return taken == size_ - upper();  // nodes are contiguous
}

const char* PageView::fault(std::uint64_t expected, bool is_leaf, std::uint64_t last_page,
                            const std::optional<Bytes>& low, const std::optional<Bytes>& high,
                            bool numbers) const noexcept {
  if (number() != expected) return "has the header of a different page";
  if (flags() != (is_leaf ? page_is_leaf : page_is_branch)) return "has the wrong page type";
  if (!is_valid(last_page, numbers)) return "its contents are damaged";
  const bool fits = (!low || key_order(*low, key(is_leaf ? 0 : 1), numbers) <= 0) &&
                    (!high || key_order(key(count() - 1), *high, numbers) < 0);
  return fits ? nullptr : "holds keys that are out of order";
}

}  // namespace peerq::storage
