#include "storage/shrink/compaction.hpp"

#include <algorithm>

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
