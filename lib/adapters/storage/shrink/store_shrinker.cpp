#include "adapters/storage/shrink/store_shrinker.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <limits>

#include "adapters/storage/disk/truncation_lock.hpp"
#include "adapters/storage/lmdb/page_buffers.hpp"
#include "os/memory.hpp"

namespace peerq::storage {
namespace {

/// More than the regular shrinks under a light load return.
constexpr std::uint64_t backlog_surplus_min = 16 * 1024 * 1024;
/// More than a move from the journal uses.
constexpr std::size_t log_page_buffers_max = 1024;

/// What one commit moves, and what one call truncates. They bound how long checkpoints wait, and how long the
/// syncs of the journal compete for the disk.
constexpr std::uint64_t compaction_step_bytes = std::uint64_t{4} << 20;
constexpr std::uint64_t truncation_step_bytes = std::uint64_t{64} << 20;
/// Fewer free pages are not worth the commits of a compaction.
constexpr std::uint64_t compacted_pages_min = 64;

}  // namespace

Result<LmdbPages> FileShrinker::measure() {
  const auto reader = environment_->begin_read();
  if (!reader) return reader.error();
  auto pages = environment_->pages(*reader);
  if (pages) space_->committed(file_, pages->end_bytes, pages->live_bytes);
  return pages;
}

Result<port::ShrinkProgress> FileShrinker::step() {
  if (!has_begun_) {
    const auto pages = measure();
    if (!pages) return pages.error();
    if (may_compact_ && is_worth_compacting(pages->end_bytes, pages->live_bytes) &&
        pages->end_bytes - pages->live_bytes >= compacted_pages_min * pages->size) {
      compaction_.emplace(*environment_, compaction_step_bytes / pages->size);
    }
    has_begun_ = true;
  }
  return compaction_ ? compact() : truncate();
}

Result<port::ShrinkProgress> FileShrinker::compact() {
  // Where reusing a page takes a new block, moving pages needs disk space.
  if (compaction_->is_moving() && !space_->is_in_place(file_) &&
      !space_->prepare(file_, std::min(compaction_step_bytes, space_->live_bytes(file_)))) {
    return no_space_error(environment_->folder());
  }
  auto progress = compaction_->step();
  if (!progress || *progress == port::ShrinkProgress::blocked) return progress;
  if (*progress == port::ShrinkProgress::done) compaction_.reset();
  if (const auto pages = measure(); !pages) return pages.error();
  return port::ShrinkProgress::advanced;
}

/// It needs no sync: no commit refers to what lies beyond the last page.
Result<port::ShrinkProgress> FileShrinker::truncate() {
  const auto writer = environment_->begin_write();
  if (!writer) return writer.error();
  const auto pages = measure();
  if (!pages) return pages.error();
  const int descriptor = environment_->descriptor();
  const std::uint64_t kept = std::max(space_->kept_bytes(file_), pages->end_bytes);
  const std::uint64_t size = file_size(descriptor);
  if (size <= kept && !space_->has_blocks_beyond(file_, kept)) {
    space_->truncated(file_, kept, true);
    return port::ShrinkProgress::done;
  }
  const TruncationLock lock(descriptor, TruncationLock::Mode::truncate);
  if (!lock.is_held()) return port::ShrinkProgress::blocked;
  const std::uint64_t target = std::max(kept, size - std::min(size, truncation_step_bytes));
  // Extending a file keeps the blocks that are allocated beyond its new end. A second call releases them.
  for (int calls = size < target ? 2 : 1; calls > 0; --calls) {
    if (::ftruncate(descriptor, static_cast<off_t>(target)) != 0)
      return file_error(errno, environment_->folder() + "/data.mdb", "cannot be truncated");
  }
  space_->truncated(file_, target, target == kept);
  return target == kept ? port::ShrinkProgress::done : port::ShrinkProgress::advanced;
}

port::StoreSurplus StoreShrinker::surplus() const {
  const std::uint64_t logged_at_begin = logged_at_begin_.load();
  const JournalLog::Activity journal = dependencies_.journal->activity();
  // What checkpoints and their trims would free at most.
  const std::uint64_t in_log = journal.is_trimming ? std::numeric_limits<std::uint64_t>::max()
                                                   : journal.logged_bytes - logged_at_begin;
  const std::uint64_t in_state = dependencies_.budget->dirty_bytes();
  const std::uint64_t bytes = journal.file_bytes + dependencies_.space->surplus(DataFile::log, in_log) +
                              dependencies_.space->surplus(DataFile::state, in_state);
  return {.bytes = bytes >= dependencies_.surplus_min ? bytes : 0, .logged_bytes = journal.logged_bytes};
}

void StoreShrinker::begin() {
  follows_backlog_ = surplus().bytes >= backlog_surplus_min;
  logged_at_begin_ = dependencies_.journal->activity().logged_bytes;
  phase_ = Phase::state;
  file_.emplace(*dependencies_.state, *dependencies_.space, DataFile::state,
                dependencies_.options.compact_files);
}

Result<port::ShrinkProgress> StoreShrinker::step_in_phase() {
  switch (phase_) {
    case Phase::state: return file_->step();
    case Phase::journal: return dependencies_.journal->shrink(journal_end_);
    case Phase::log: return dependencies_.journal->shrink_lmdb([this] { return file_->step(); });
    case Phase::done: break;
  }
  return port::ShrinkProgress::done;
}

/// A checkpoint's dirty pages are only estimated, and branches and free lists come on top.
void StoreShrinker::release_memory() const {
  if (follows_backlog_) {
    release_page_buffers(*dependencies_.state, 2 * dependencies_.budget->limits().dirty_pages_max);
    release_page_buffers(*dependencies_.log, log_page_buffers_max);
  }
  if (!dependencies_.options.trim_heap) return;
  if (follows_backlog_) {
    os::release_free_memory();
  } else {
    os::release_regrown_memory();
  }
}

Result<port::ShrinkProgress> StoreShrinker::step() {
  auto progress = step_in_phase();
  if (!progress || *progress != port::ShrinkProgress::done) return progress;
  if (phase_ == Phase::state) {
    phase_ = Phase::journal;
    journal_end_ = dependencies_.journal->activity().end_sequence;
  } else if (phase_ == Phase::journal) {
    phase_ = Phase::log;
    file_.emplace(*dependencies_.log, *dependencies_.space, DataFile::log,
                  dependencies_.options.compact_files);
  } else {
    phase_ = Phase::done;
    release_memory();
    return progress;
  }
  return port::ShrinkProgress::advanced;
}

}  // namespace peerq::storage
