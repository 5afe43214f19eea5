#include "adapters/storage/shrink/free_lists.hpp"

#include <algorithm>
#include <functional>
#include <span>

#include "peerq/base/assert.hpp"

namespace peerq::storage {

namespace {

constexpr std::size_t number_size = sizeof(std::uint64_t);
/// A leaf's node with its key, its page number and its pointer. That of a branch is smaller.
constexpr std::size_t list_node_size = node_header_size + 2 * number_size + 2;

constexpr std::uint64_t divide_up(std::uint64_t amount, std::uint64_t unit) noexcept {
  return (amount + unit - 1) / unit;
}

}  // namespace

FreeLists::FreeLists(PageTransaction& transaction)
    : transaction_(&transaction),
      page_size_(transaction.base().page_size),
      base_(transaction.base().transaction),
      end_(transaction.base().last_page + 1),
      is_unused_(end_, false),
      is_reusable_(end_, false) {}

Result<FreeLists> FreeLists::read(PageTransaction& transaction) {
  FreeLists lists(transaction);
  if (const PageTree& tree = transaction.base().free; tree.depth != 0) {
    if (auto done = lists.read_tree({tree.root, tree.depth}); !done) return std::move(done).error();
  }
  for (; lists.is_reusable_.back(); lists.is_reusable_.pop_back()) --lists.reusable_count_;
  lists.end_ = lists.is_reusable_.size();
  return lists;
}

/// The old tree is replaced as a whole, so its pages are released.
Result<void> FreeLists::read_tree(const PageLink& link) {
  const auto bytes = transaction_->read_page(link, true);
  if (!bytes) return bytes.error();
  const PageView page(bytes->data(), page_size_);
  Result<void> done = release(link.number, 1);
  for (std::size_t at = 0; done && at < page.count(); ++at)
    done = page.leaf() ? read_list(page, at) : read_tree(link.child(page, at));
  return done;
}

Result<void> FreeLists::read_list(const PageView& leaf, std::size_t at) {
  const auto damaged = [&] { return transaction_->damaged(leaf.number(), "a free list is damaged"); };
  const std::byte* list = leaf.data(at);
  PageBytes large;
  if (leaf.node_flags(at) == node_is_large) {
    auto pages = transaction_->read_overflow(leaf, at);
    if (!pages) return std::move(pages).error();
    large = std::move(*pages);
    if (auto released = release(leaf.large_page(at), large.size() / page_size_); !released) return released;
    list = large.data() + page_header_size;
  }
  const std::uint64_t slots = leaf.data_size(at) / number_size;
  if (leaf.key(at).size() != number_size || slots == 0) return damaged();
  const auto key = page_number_at<std::uint64_t>(leaf.key(at).data());
  const auto length = page_number_at<std::uint64_t>(list);
  if (key == 0 || key > base_ || length >= slots) return damaged();
  for (std::uint64_t slot = 1; slot <= length; ++slot) {
    const auto number = page_number_at<std::uint64_t>(list + slot * number_size);
    if (number < 2 || number >= end_ || is_unused_[number]) return damaged();
    is_unused_[number] = true;
    if (key == base_) {
      pending_[key].push_back(number);
    } else {
      is_reusable_[number] = true;
      ++reusable_count_;
    }
  }
  return {};
}

std::optional<std::uint64_t> FreeLists::take_below(std::uint64_t count, std::uint64_t limit) {
  std::uint64_t& first = search_starts_[count];
  for (std::uint64_t page = first; page < is_reusable_.size() && first < limit; ++page) {
    if (!is_reusable_[page]) first = page + 1;
    if (page + 1 - first < count) continue;
    for (std::uint64_t taken = first; taken <= page; ++taken) is_reusable_[taken] = false;
    reusable_count_ -= count;
    return first;
  }
  return std::nullopt;
}

std::uint64_t FreeLists::take(std::uint64_t count) {
  if (const auto first = take_below(count, end_)) return *first;
  end_ += count;
  return end_ - count;
}

Result<void> FreeLists::release(std::uint64_t first, std::uint64_t count) {
  std::vector<std::uint64_t>& list = pending_[base_ + 1];
  for (std::uint64_t number = first; number < first + count; ++number) {
    if (is_unused_[number]) return transaction_->damaged(number, "is used twice, or is in use and free");
    is_unused_[number] = true;
    list.push_back(number);
  }
  return {};
}

std::uint64_t FreeLists::count() const noexcept {
  std::uint64_t sum = reusable_count_;
  for (const auto& [key, list] : pending_) sum += list.size();
  return sum;
}

std::uint64_t FreeLists::capacity(std::uint64_t pages) const noexcept {
  return (pages * page_size_ - page_header_size) / number_size - 1;
}

std::uint64_t FreeLists::pages_for(std::uint64_t numbers) const noexcept {
  return divide_up(page_header_size + (numbers + 1) * number_size, page_size_);
}

/// The reusable pages go into lists that are as short as the number of keys allows, because LMDB rewrites a
/// whole list to take a page from it. The runs are taken from these pages, so the last lists may stay empty.
std::vector<FreeLists::Row> FreeLists::place_lists() {
  std::vector<Row> rows;
  if (reusable_count_ != 0) {
    const std::uint64_t pages = pages_for(divide_up(reusable_count_, base_ - 1));
    for (std::uint64_t key = base_ - divide_up(reusable_count_, capacity(pages)); key < base_; ++key)
      rows.push_back({.key = key, .pages = pages});
  }
  for (const auto& [key, list] : pending_) rows.push_back({.key = key, .pages = pages_for(list.size())});
  for (Row& row : rows) row.page = take(row.pages);
  return rows;
}

/// Returns the rows of the level above. The pages are filled evenly, so that no branch has only one child.
Result<std::vector<FreeLists::Row>> FreeLists::write_level(const std::vector<Row>& rows, bool is_leaf) {
  const std::uint64_t page_count = divide_up(rows.size(), (page_size_ - page_header_size) / list_node_size);
  std::vector<Row> parents;
  for (std::uint64_t index = 0; index < page_count; ++index) {
    const std::size_t begin = rows.size() * index / page_count;
    const std::size_t size = rows.size() * (index + 1) / page_count - begin;
    PageBytes page(page_size_);
    std::size_t lower = page_header_size;
    std::size_t upper = page_size_;
    for (const Row& row : std::span(rows).subspan(begin, size)) {
      const bool has_key = is_leaf || lower != page_header_size;
      const std::size_t key_size = has_key ? number_size : 0;
      upper -= node_header_size + key_size + (is_leaf ? number_size : 0);
      std::byte* const node = page.data() + upper;
      set_page_number_at(node + 6, static_cast<std::uint16_t>(key_size));
      if (has_key) set_page_number_at(node + node_header_size, row.key);
      if (is_leaf) {
        set_page_number_at(node, static_cast<std::uint32_t>((capacity(row.pages) + 1) * number_size));
        set_page_number_at(node + 4, node_is_large);
        set_page_number_at(node + node_header_size + key_size, row.page);
      } else {
        set_child_in_node(node, row.page);
      }
      set_page_number_at(page.data() + lower, static_cast<std::uint16_t>(upper));
      lower += 2;
    }
    set_page_number_at(page.data() + 10, is_leaf ? page_is_leaf : page_is_branch);
    set_page_number_at(page.data() + 12, static_cast<std::uint16_t>(lower));
    set_page_number_at(page.data() + 14, static_cast<std::uint16_t>(upper));
    parents.push_back({.key = rows[begin].key, .page = take(1)});
    if (auto written = transaction_->write(parents.back().page, page); !written)
      return std::move(written).error();
  }
  return parents;
}

Result<void> FreeLists::write_list(const Row& row, std::vector<std::uint64_t>& numbers) {
  std::ranges::sort(numbers, std::greater());
  PageBytes pages(row.pages * page_size_);
  set_page_number_at(pages.data() + 10, page_is_overflow);
  set_page_number_at(pages.data() + 12, static_cast<std::uint32_t>(row.pages));
  std::byte* slot = pages.data() + page_header_size;
  set_page_number_at(slot, std::uint64_t{numbers.size()});
  for (const std::uint64_t number : numbers) set_page_number_at(slot += number_size, number);
  return transaction_->write(row.page, pages);
}

Result<PageTree> FreeLists::write() {
  const std::vector<Row> lists = place_lists();
  PEERQ_ASSERT(!lists.empty());  // every commit replaces the main table's root
  PageTree tree{.rows = lists.size()};
  for (std::vector<Row> level = lists; tree.depth == 0 || level.size() > 1; ++tree.depth) {
    auto parents = write_level(level, tree.depth == 0);
    if (!parents) return std::move(parents).error();
    level = std::move(*parents);
    (tree.depth == 0 ? tree.leaf_pages : tree.branch_pages) += level.size();
    tree.root = level.front().page;
  }
  // LMDB uses the lists in the order of their keys, so it too takes the lowest pages first.
  std::uint64_t page = 0;
  for (const Row& row : lists) {
    std::vector<std::uint64_t> reusable;
    for (; row.key < base_ && page < is_reusable_.size() && reusable.size() < capacity(row.pages); ++page) {
      if (is_reusable_[page]) reusable.push_back(page);
    }
    if (auto written = write_list(row, row.key < base_ ? reusable : pending_[row.key]); !written)
      return std::move(written).error();
    tree.overflow_pages += row.pages;
  }
  return tree;
}

}  // namespace peerq::storage
