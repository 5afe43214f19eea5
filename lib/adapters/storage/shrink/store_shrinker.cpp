#include "storage/shrink/store_shrinker.hpp"

#include <limits>

#include "os/memory.hpp"
#include "storage/lmdb/page_buffers.hpp"

namespace peerq::storage {
namespace {

/// More than the regular shrinks under a light load return.
constexpr std::uint64_t backlog_surplus_min = 16 * 1024 * 1024;
/// More than a move from the journal uses.
constexpr std::size_t log_page_buffers_max = 1024;

}  // namespace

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
