#include "adapters/storage/shrink/compaction.hpp"

#include <algorithm>

#include "adapters/storage/integrity/commit_record.hpp"
#include "adapters/storage/log/little_endian.hpp"

namespace peerq::storage {

namespace {

/// Two commits drop the pages that were moved, two the long free lists that named them, and two the lists
/// that named those.
constexpr int drops_max = 6;
/// Space below the boundary for the main table and the free lists of three commits.
constexpr std::uint64_t bookkeeping_pages = 24;

/// The pages in use, except those of the free lists.
std::uint64_t table_pages(const PageMeta& meta, const PageTrees& tables) noexcept {
  std::uint64_t pages = 2 + meta.main.pages();
  for (const auto& [name, tree] : tables) pages += tree.pages();
  return pages;
}

}  // namespace

Result<bool> PageMover::move_tables(PageTrees& tables, MovePosition& position) {
  for (auto at = tables.lower_bound(position.table); at != tables.end(); ++at) {
    auto& [name, tree] = *at;
    if (tree.depth == 0) continue;
    start_key_ = name == position.table ? position.key : std::string();
    const auto root = move_tree({tree.root, tree.depth}, tree.overflow_pages != 0);
    if (!root) return root.error();
    tree.root = *root;
    if (!stop_key_) continue;
    position = {name, *stop_key_};
    return false;
  }
  return true;
}

bool PageMover::stops_at(Bytes key) {
  // Only a key after the start counts, so that every transaction makes progress.
  if (!stop_key_ && pages_read_ >= pages_max_ && key_order(key, as_bytes(start_key_)) > 0)
    stop_key_ = std::string(as_text(key));
  return stop_key_.has_value();
}

Result<std::uint64_t> PageMover::move_tree(const PageLink& link, bool has_large_rows) {
  if (link.height == 1 && !has_large_rows && link.number < boundary_) return link.number;
  auto bytes = transaction_->read_page(link);
  if (!bytes) return std::move(bytes).error();
  ++pages_read_;
  const PageView page(bytes->data(), page_size_);
  bool has_changed = false;
  for (std::size_t at = 0; !page.leaf() && at < page.count(); ++at) {
    const PageLink child = link.child(page, at);
    if (child.high && key_order(*child.high, as_bytes(start_key_)) <= 0) continue;
    if (stops_at(child.low.value_or(Bytes()))) break;
    const auto number = move_tree(child, has_large_rows);
    if (!number) return number.error();
    has_changed = has_changed || *number != child.number;
    set_child_in_node(bytes->data() + page.node_offset(at), *number);
  }
  for (std::size_t at = 0; page.leaf() && at < page.count(); ++at) {
    if (page.node_flags(at) != node_is_large || key_order(page.key(at), as_bytes(start_key_)) < 0) continue;
    if (stops_at(page.key(at))) break;
    const auto number = move_large_row(page, at);
    if (!number) return number.error();
    has_changed = has_changed || *number != page.large_page(at);
    set_page_number_at(bytes->data() + page.data_offset(at), *number);
  }
  return store(link.number, *bytes, has_changed);
}

Result<std::uint64_t> PageMover::move_large_row(const PageView& leaf, std::size_t at) {
  const std::uint64_t first = leaf.large_page(at);
  const std::uint64_t count = leaf.large_count(at);
  if (first + count <= boundary_) return first;
  auto pages = transaction_->read_overflow(leaf, at);
  if (!pages) return std::move(pages).error();
  pages_read_ += count;
  // A longer run may be valid (see `starts_overflow`), or its header is corrupt and the rest is in use.
  if (pages->size() != count * page_size_) return first;
  return store(first, *pages, false);
}

Result<std::uint64_t> PageMover::store(std::uint64_t number, PageBytes& pages, bool has_changed) {
  const std::uint64_t count = pages.size() / page_size_;
  if (!has_changed && number + count <= boundary_) return number;
  const auto target = has_changed ? std::optional(free_->take(count)) : free_->take_below(count, number);
  if (!target) return number;
  if (auto released = free_->release(number, count); !released) return std::move(released).error();
  if (auto written = transaction_->write(*target, pages); !written) return std::move(written).error();
  return *target;
}

Result<std::uint64_t> PageMover::rewrite_main(const PageTrees& tables) {
  const PageTree& main = transaction_->base().main;
  return rewrite_main({main.root, main.depth}, tables);
}

Result<std::uint64_t> PageMover::rewrite_main(const PageLink& link, const PageTrees& tables) {
  auto bytes = transaction_->read_page(link);
  if (!bytes) return std::move(bytes).error();
  const PageView page(bytes->data(), page_size_);
  for (std::size_t at = 0; !page.leaf() && at < page.count(); ++at) {
    const auto number = rewrite_main(link.child(page, at), tables);
    if (!number) return number.error();
    set_child_in_node(bytes->data() + page.node_offset(at), *number);
  }
  const std::uint64_t last_commit = transaction_->base().transaction;
  for (std::size_t at = 0; page.leaf() && at < page.count(); ++at) {
    std::byte* const value = bytes->data() + page.data_offset(at);
    const std::string_view name = as_text(page.key(at));
    if (const auto table = tables.find(name); table != tables.end()) {
      write_page_tree(value, table->second);
    } else if (name == commit_key && page.data_size(at) >= sizeof(last_commit) &&
               get_little_endian<std::uint64_t>(value) == last_commit) {
      put_little_endian(value, last_commit + 1);
    } else {
      return transaction_->damaged(link.number, "the list of tables or the commit record is damaged");
    }
  }
  return store(link.number, *bytes, true);
}

Result<port::ShrinkProgress> Compaction::step() {
  auto transaction = PageTransaction::begin(*environment_);
  if (!transaction) return std::move(transaction).error();
  if (transaction->has_older_reader()) return port::ShrinkProgress::blocked;
  auto tables = transaction->read_tables();
  if (!tables) return std::move(tables).error();
  return commit(*transaction, *tables);
}

Result<port::ShrinkProgress> Compaction::commit(PageTransaction& transaction, PageTrees& tables) {
  PageMeta meta = transaction.base();
  const std::uint64_t used = table_pages(meta, tables);
  // Moving a page also copies the pages above it, and their old places are not reusable at once.
  const std::uint64_t boundary = used + used / 16 + bookkeeping_pages;
  auto free = FreeLists::read(transaction);
  if (!free) return std::move(free).error();
  PageMover mover(transaction, *free, boundary, std::max(step_pages_, meta.free.pages()));
  MovePosition position = position_;
  const Result<bool> has_moved_all = is_moving() ? mover.move_tables(tables, position) : Result<bool>(false);
  if (!has_moved_all) return has_moved_all.error();
  const auto root = mover.rewrite_main(tables);
  if (!root) return root.error();
  const auto lists = free->write();
  if (!lists) return lists.error();
  if (used + lists->pages() + free->count() != free->end())
    return transaction.damaged(meta.free.root, "pages are neither in use nor free, or both");
  meta.main.root = *root;
  meta.free = *lists;
  meta.last_page = free->end() - 1;
  ++meta.transaction;
  if (auto committed = transaction.commit(meta); !committed) return std::move(committed).error();

  position_ = std::move(position);
  if (phase_ == Phase::dropping) ++drops_;
  if (phase_ == Phase::releasing) phase_ = Phase::moving;
  if (*has_moved_all) phase_ = Phase::dropping;
  const bool is_done = free->end() <= boundary || drops_ >= drops_max;
  return is_done ? port::ShrinkProgress::done : port::ShrinkProgress::advanced;
}

}  // namespace peerq::storage
