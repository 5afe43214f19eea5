#include "adapters/storage/runs/run_cursor.hpp"

#include <utility>

namespace peerq::storage {

void RunCursor::seek(const StoredRuns& stored, std::uint64_t run, std::uint32_t segment,
                     const SortKey& from) {
  stored_ = stored;
  run_ = run;
  load_block({RunPart::block, stored_.table, run_, segment, from.bytes}, false);
  while (has_entry_ && key_ < from) advance();
}

void RunCursor::advance() {
  if (!remaining_.empty()) return take_entry();
  load_block({RunPart::block, stored_.table, run_, segment_, last_}, true);
}

void RunCursor::load_block(const RunPartKey& from, bool after) {
  has_entry_ = false;
  const auto found = stored_.next(from, after);
  if (!found) return;
  segment_ = found->segment;
  last_ = found->last;
  const std::string_view entries = as_text(stored_.read(*found));
  block_.assign(entries.begin(), entries.end());
  remaining_ = {block_.data(), block_.size()};
  take_entry();
  has_entry_ = true;
}

void RunCursor::take_entry() {
  const auto entry = RunEntry::take(remaining_);
  if (!entry || (remaining_.empty() && entry->key != last_)) stored_.malformed();
  entry_ = *entry;
  key_ = SortKey::of(entry_.key);
}

MergingCursor::MergingCursor(std::vector<RunCursor> cursors) : cursors_(std::move(cursors)) { find_lowest(); }

std::size_t MergingCursor::advance() {
  std::size_t passed = lowest_->entry().size();
  for (RunCursor* older = cursors_.data(); older != lowest_; ++older) {
    if (!older->has_entry() || !(older->key() == lowest_->key())) continue;
    passed += older->entry().size();
    older->advance();
  }
  lowest_->advance();
  find_lowest();
  return passed;
}

void MergingCursor::find_lowest() noexcept {
  lowest_ = nullptr;
  for (RunCursor& cursor : cursors_) {
    if (cursor.has_entry() && (lowest_ == nullptr || !(lowest_->key() < cursor.key()))) lowest_ = &cursor;
  }
}

}  // namespace peerq::storage
