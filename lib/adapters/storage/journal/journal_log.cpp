#include "adapters/storage/journal/journal_log.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>

#include "adapters/storage/journal/end_file.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

namespace {

/// A commit that extends the file also commits file system metadata. A small one therefore appends zeros for
/// the following commits to overwrite: as many as the file has, within these bounds. For a frame of at least
/// `unpadded_frame_min` that would cost more than it saves. More zeros at once would hardly lower the mean
/// latency, and would make these commits the slowest of all.
constexpr std::uint64_t growth_min = std::uint64_t{32} << 10;
constexpr std::uint64_t growth_max = std::uint64_t{64} << 10;
constexpr std::uint64_t unpadded_frame_min = std::uint64_t{32} << 10;
/// The commits of a node's other stores wait behind each write to the disk. If there are any, a large frame
/// and a shrink write this much at a time.
constexpr std::uint64_t shared_write_max = std::uint64_t{128} << 10;
/// The part of the journal that one LMDB transaction takes over. It bounds the memory of a move, and how long
/// its writes compete with commits for the disk.
constexpr std::uint64_t move_bytes_max = std::uint64_t{1} << 20;
/// Less padding and trimmed records than this are no reason for a move.
constexpr std::uint64_t tolerated_waste = std::uint64_t{4} << 20;
/// Under a light load the journal is emptied when its frames take this much. A move writes about ten pages,
/// whereas a journal that keeps growing writes each block twice, first as zeros.
constexpr std::uint64_t early_move_bytes_min = std::uint64_t{256} << 10;
/// In an LMDB log with at most this many pages in use, trimmed records wait for its next commit.
constexpr std::uint64_t tolerated_lmdb_pages = 32;
/// Enough to empty the journal after the last checkpoints of a node. Without those it may take long.
constexpr int closing_moves_max = 4;
/// The places that a read copies from the index at a time.
constexpr std::uint64_t read_places_max = 1024;

Error unreadable_record(ShardId shard, LogIndex index) {
  return {errc::corrupt, fmt::format("log of shard {}: record {} is missing or does not match its checksum",
                                     shard.value, index.value)};
}

Result<StoredStates> stored_states(LmdbLog& lmdb) {
  StoredStates states;
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
    auto state = lmdb.state(ShardId(shard));
    if (!state) return std::move(state).error();
    states[shard] = std::move(*state);
  }
  return states;
}

/// A write that appends the records at `places`.
Result<port::LogWrite> load_records(const JournalFile& file, ShardId shard,
                                    std::span<const RecordPlace> places) {
  port::LogWrite write;
  write.shard = shard;
  while (!places.empty()) {
    auto records = read_journal_records(file, shard, places);
    if (!records) return std::move(records).error();
    if (records->empty()) return unreadable_record(shard, places.front().index);
    places = places.subspan(records->size());
    std::ranges::move(*records, std::back_inserter(write.records));
  }
  return write;
}

}  // namespace

/// Fails the log if an exception leaves its scope, because `journal_` may no longer describe the files.
class JournalLog::ExceptionFence {
 public:
  explicit ExceptionFence(JournalLog& log) noexcept : log_(log) {}
  ~ExceptionFence() {
    // Only allocations throw here. The text is short enough to need none.
    if (std::uncaught_exceptions() > exceptions_) log_.fail(Error(errc::node_failed, "out of memory"));
  }
  ExceptionFence(const ExceptionFence&) = delete;
  ExceptionFence& operator=(const ExceptionFence&) = delete;

 private:
  JournalLog& log_;
  const int exceptions_ = std::uncaught_exceptions();
};

Result<void> JournalLog::create(LmdbLog& lmdb, std::uint64_t journal_id, DirectoryIdentity identity,
                                const std::vector<port::LogWrite>& writes) {
  const std::string& folder = lmdb.environment()->folder();
  const auto file = JournalFile::open(journal_path(folder), JournalFile::Mode::replace);
  if (!file) return file.error();
  BlockBuffer buffer;
  const auto block = buffer.take(journal_block);
  write_first_block(journal_id, block);
  if (auto written = (*file)->write(0, block); !written) return written;
  if (auto synced = (*file)->sync(); !synced) return synced;
  if (auto synced = sync_path(folder); !synced) return synced;
  identity.format = std::max(identity.format, directory_format);
  identity.journal = JournalMark{.id = journal_id,
                                 .sequence = 1,
                                 .offset = journal_frames_begin,
                                 .durable_end = 1,
                                 .file_size = journal_frames_begin};
  return lmdb.commit(writes, identity);
}

Result<std::unique_ptr<JournalLog>> JournalLog::open(LmdbLog& lmdb, DiskSpace& space,
                                                     std::uint64_t size_limit) {
  const LmdbEnvironment& environment = *lmdb.environment();
  const auto identity = lmdb.identity();
  if (!identity) return identity.error();
  if (!*identity || !(*identity)->journal)
    return Error(errc::corrupt, environment.folder() + "/data.mdb: does not refer to a journal");
  const auto stored = stored_states(lmdb);
  if (!stored) return stored.error();
  auto file = JournalFile::open(journal_path(environment.folder()), JournalFile::Mode::write);
  if (!file) return std::move(file).error();
  const auto size = (*file)->size();
  if (!size) return size.error();
  // A killed process may have written its last frame without syncing it. A clean close leaves no frames.
  if (*size > journal_frames_begin) {
    if (auto synced = (*file)->sync(); !synced) return std::move(synced).error();
  }
  auto scan = scan_journal(**file, *(*identity)->journal, JournalIndex(*stored, environment.page_size()));
  if (!scan) return std::move(scan).error();
  return std::unique_ptr<JournalLog>(
      new JournalLog(lmdb, space, std::move(*file), **identity, std::move(*scan), size_limit));
}

JournalLog::JournalLog(LmdbLog& lmdb, DiskSpace& space, std::unique_ptr<JournalFile> file,
                       DirectoryIdentity identity, JournalScan scan, std::uint64_t size_limit)
    : lmdb_(&lmdb),
      space_(&space),
      file_(std::move(file)),
      identity_(identity),
      size_limit_(std::clamp(size_limit / journal_block * journal_block, scan.file_size, journal_size_max)),
      mark_(*identity.journal),
      recorded_end_(mark_.durable_end),
      journal_(std::move(scan)),
      is_torn_(journal_.is_torn),
      mover_([this] { return move_if_due(); }) {
  logged_bytes_ = lmdb.usage().live_bytes + journal_.index.record_bytes();
  report_space();
}

Result<void> JournalLog::start() {
  const std::lock_guard moving(moving_);
  const std::uint64_t opening_frame = journal_.ring.end_sequence();
  auto done = commit_exclusively({});
  // After a bypass the mark is up to date already.
  if (done && !journal_.ring.empty()) done = move_before(std::min(oldest_needed_sequence(), opening_frame));
  if (done) remove_end_file();
  peak_bytes_ = 0;  // obsolete frames of the last run say nothing about this one
  return done.error() == errc::storage_full ? Result<void>() : done;
}

Result<void> JournalLog::close(Closing closing) {
  if (mover_.is_forked()) return errc::forked;
  mover_.stop();
  const std::lock_guard moving(moving_);
  if (failure_.code != errc::ok) return failure_;
  for (int steps = 0; journal_.ring.used_bytes() > move_size(); ++steps) {
    if (closing == Closing::quickly && steps == closing_moves_max) return {};
    if (auto moved = move_oldest(move_bytes_max); !moved) return moved;
  }
  if (auto emptied = move_all(); !emptied) return emptied;
  remove_end_file();
  return file_->resize(journal_frames_begin);  // needs no sync: the mark makes all frames obsolete
}

Result<void> JournalLog::commit(const std::vector<port::LogWrite>& writes) {
  if (format_ != nullptr) {
    if (auto raised = format_->raise_for(writes); !raised) return raised;
  }
  const std::lock_guard committing(committing_);
  // A truncation must not overlap a move, which could copy the truncated records.
  const bool truncates =
      std::ranges::any_of(writes, [](const auto& write) { return write.cut_from.has_value(); });
  const Result<Appended> appended = truncates ? Result<Appended>(Appended::needs_room) : append(writes);
  if (!appended) return appended.error();
  if (*appended != Appended::durable) {
    const std::lock_guard moving(moving_);
    if (auto done = commit_exclusively(writes); !done) return done;
  }
  logged_bytes_.fetch_add(frame_size(writes), std::memory_order_relaxed);
  schedule_moves();
  return {};
}

Result<void> JournalLog::raise_identity_format(std::uint32_t format) {
  if (mover_.is_forked()) return errc::forked;
  const std::lock_guard moving(moving_);
  std::unique_lock lock(mutex_);
  if (failure_.code != errc::ok) return failure_;
  const std::uint64_t first_kept = oldest_needed_sequence();
  lock.unlock();
  identity_.format = std::max(identity_.format, format);
  return move_before(first_kept);
}

/// Every move stores the end in its mark. The end file is cheaper, unless a move has other work to do.
Result<void> JournalLog::record_end() {
  if (mover_.is_forked()) return errc::forked;
  const std::lock_guard moving(moving_);
  std::unique_lock lock(mutex_);
  if (failure_.code != errc::ok) return failure_;
  const JournalEnd end{.durable_end = journal_.ring.end_sequence(), .file_size = journal_.file_size};
  if (end.durable_end == recorded_end_) return {};
  const std::uint64_t first_kept = prefers_early_move() ? end.durable_end : oldest_needed_sequence();
  const bool frees_space = first_kept > mark_.sequence || is_trimming();
  lock.unlock();
  if (frees_space) return move_before(first_kept);

  const auto path = file_->current_path();
  if (!path) return move_before(first_kept);
  const auto is_written = write_end_file(*path, mark_, end);
  if (!is_written) return fail(is_written.error());
  if (!*is_written) return move_before(first_kept);  // it needs neither a descriptor nor new blocks
  recorded_end_ = end.durable_end;
  return {};
}

/// It needs no sync, and a failure does no harm: a newer mark has invalidated the file's records.
void JournalLog::remove_end_file() const {
  PEERQ_ASSERT(recorded_end_ == mark_.durable_end);
  if (const auto path = file_->current_path()) (void)::unlink(end_file_path(*path).c_str());
}

Result<port::ShrinkProgress> JournalLog::shrink(std::uint64_t end_sequence) {
  std::unique_lock moving(moving_);
  std::unique_lock lock(mutex_);
  if (failure_.code != errc::ok) return failure_;
  const std::uint64_t step_bytes = write_size(move_bytes_max);
  const std::uint64_t used = journal_.ring.used_bytes();
  const bool has_old_frames = journal_.ring.sequence_after(0) < end_sequence;
  lock.unlock();
  if (used > move_bytes_max && !has_old_frames) return port::ShrinkProgress::done;
  if (used > step_bytes) {
    if (auto moved = move_oldest(step_bytes); !moved) return std::move(moved).error();
    return port::ShrinkProgress::advanced;
  }
  moving.unlock();
  const std::lock_guard committing(committing_);
  moving.lock();
  lock.lock();
  if (failure_.code != errc::ok) return failure_;
  lock.unlock();
  if (journal_.file_size > journal_frames_begin) {
    if (auto emptied = move_all(); !emptied) return std::move(emptied).error();
    peak_bytes_ = 0;
  }
  buffer_.release();
  // It needs no sync, and a failure does no harm: the mark makes all frames obsolete.
  if (const auto resized = file_->resize(journal_frames_begin); !resized)
    return Error(errc::data_dir_unsupported, resized.error().detail);
  return port::ShrinkProgress::done;
}

Result<port::ShrinkProgress> JournalLog::shrink_lmdb(
    const std::function<Result<port::ShrinkProgress>()>& step) {
  const std::lock_guard moving(moving_);
  std::unique_lock lock(mutex_);
  if (failure_.code != errc::ok) return failure_;
  const bool trims = is_trimming();
  const std::uint64_t needed = oldest_needed_sequence();
  lock.unlock();
  if (trims) {
    if (auto moved = move_before(needed); !moved) return std::move(moved).error();
    return port::ShrinkProgress::advanced;
  }
  auto progress = step();
  secured_bytes_ = 0;  // a truncation releases blocks that were allocated ahead
  if (!progress && progress.error() == errc::node_failed) return fail(progress.error());
  return progress;
}

/// Appends with `moving_` held, making room as needed, or else bypasses the journal.
Result<void> JournalLog::commit_exclusively(const std::vector<port::LogWrite>& writes) {
  for (;;) {
    const auto appended = append(writes);
    if (!appended) return appended.error();
    if (*appended == Appended::durable) return {};
    if (*appended == Appended::needs_bypass || journal_.ring.empty()) return bypass(writes);
    if (auto moved = move_oldest(move_bytes_max); !moved) return moved;
  }
}

Result<JournalLog::Appended> JournalLog::append(const std::vector<port::LogWrite>& writes) {
  const ExceptionFence fence(*this);
  const std::uint64_t size = frame_size(writes);
  std::unique_lock lock(mutex_);
  if (failure_.code != errc::ok) return failure_;
  if (is_torn_ || size > size_limit_ / 2 || !journal_.index.accepts(writes)) return Appended::needs_bypass;
  const std::uint64_t added_bytes = journal_.index.lmdb_bytes(writes);
  const std::uint64_t lmdb_bytes = journal_.index.lmdb_bytes() + added_bytes;
  const std::uint64_t frame_end = journal_.ring.head() + size;
  const bool needs_growth = prefers_growth(size);
  lock.unlock();

  // A trim has no records and is accepted in any case, because it frees space.
  if (added_bytes != 0 && !secure_lmdb_space(lmdb_bytes)) return Appended::needs_bypass;
  const std::uint64_t file_size = needs_growth ? grown_size(frame_end, size) : journal_.file_size;
  lock.lock();
  const auto offset = journal_.ring.place(size, file_size);
  if (!offset) return Appended::needs_room;
  const FrameAddress address{identity_.journal->id, journal_.ring.end_sequence(), *offset};
  lock.unlock();

  if (space_->stores() == 1) buffer_.expect(size);  // a huge page for each replica would be too much memory
  const auto written =
      write_durably(address, file_size > journal_.file_size ? file_size - *offset : size, writes);
  is_torn_ = written.error() == errc::storage_full;
  if (is_torn_) {
    space_->note_refused_write();
    return Appended::needs_bypass;
  }
  if (!written) return fail(written.error());

  lock.lock();
  journal_.file_size = file_size;
  journal_.ring.push(*offset, size);
  peak_bytes_ = std::max(peak_bytes_, journal_.ring.used_bytes());
  const bool continues = journal_.index.apply(contents_);
  PEERQ_ASSERT(continues);
  report_space();
  return Appended::durable;
}

/// Allocates blocks so that the LMDB log can take `bytes` of records, and some more to serve the next
/// commits.
bool JournalLog::secure_lmdb_space(std::uint64_t bytes) {
  if (bytes <= secured_bytes_.load()) return true;
  for (const std::uint64_t wanted : {bytes + std::min(bytes, move_size()), bytes}) {
    if (!lmdb_->prepare(wanted)) continue;
    secured_bytes_ = wanted;
    return true;
  }
  return false;
}

/// The size of the file for a frame of `size` bytes that ends beyond it; the present size if it may not grow.
std::uint64_t JournalLog::grown_size(std::uint64_t frame_end, std::uint64_t size) {
  const std::uint64_t present = journal_.file_size;
  const std::uint64_t padding = size < unpadded_frame_min ? std::clamp(present, growth_min, growth_max) : 0;
  const std::uint64_t wanted = std::min(frame_end + padding, size_limit_);
  return frame_end <= wanted && space_->may_grow_journal(wanted - present) ? wanted : present;
}

std::uint64_t JournalLog::move_size() const noexcept { return std::min(move_bytes_max, size_limit_ / 4); }

std::uint64_t JournalLog::write_size(std::uint64_t wanted) const {
  return space_->stores() > 1 ? std::min(wanted, shared_write_max) : wanted;
}

/// Writes the frame, followed by zeros up to `size` bytes.
Result<void> JournalLog::write_durably(const FrameAddress& address, std::uint64_t size,
                                       const std::vector<port::LogWrite>& writes) {
  const auto blocks = buffer_.take(size);
  write_frame(address, journal_.file_size, writes, blocks, contents_);
  const std::uint64_t piece = write_size(size);
  Result<void> done;
  for (std::uint64_t at = 0; done && at < size; at += piece)
    done = file_->write(address.offset + at, blocks.subspan(at, std::min(piece, size - at)));
  buffer_.trim();
  if (done && !PEERQ_PLANTED(journal_not_synced)) done = file_->sync();  // durable: the commit
  if (!done) return done;
  const auto look_up = [this] {
    const auto present = lmdb_->environment()->check_not_removed();
    return present ? file_->check_not_removed() : present;
  };
  return paths_.check(look_up, std::chrono::steady_clock::now());
}

/// Whether to extend the file for a frame, rather than to start again at its beginning. It cannot grow while
/// it is wrapped, so it must be large enough not to become crowded.
bool JournalLog::prefers_growth(std::uint64_t size) const noexcept {
  const JournalRing& ring = journal_.ring;
  if (ring.is_wrapped() || ring.head() + size <= journal_.file_size) return false;
  return (std::max(peak_bytes_, ring.used_bytes()) + size) / 2 * 3 > journal_.file_size;
}

/// Whether one move can empty the journal, and writes less than further growth would. A heavy load passes
/// this range between two calls of `record_end`, so its records stay until a checkpoint trims them.
bool JournalLog::prefers_early_move() const noexcept {
  const std::uint64_t used = journal_.ring.used_bytes();
  if (used < early_move_bytes_min || used > move_bytes_max) return false;
  return journal_.index.record_bytes() <= std::min(used / 2, move_size());
}

/// Whether the oldest frames should be freed. Those of trimmed records cost little to free. Padding is
/// tolerated for longer, because moving the records that it surrounds delays the commits.
bool JournalLog::is_crowded() const noexcept {
  const std::uint64_t used = journal_.ring.used_bytes();
  const std::uint64_t capacity = journal_.ring.is_wrapped() ? journal_.file_size : size_limit_;
  const std::uint64_t needed = journal_.index.record_bytes();
  const std::uint64_t padded = needed + journal_.index.record_count() * journal_block;
  return used > capacity / 4 * 3 || used > 2 * padded + tolerated_waste ||
         used > needed + std::max(size_limit_ / 3, tolerated_waste);
}

bool JournalLog::is_move_due() const noexcept {
  return failure_.code == errc::ok && (is_crowded() || is_trimming());
}

/// The frames before it hold only obsolete records and metadata.
std::uint64_t JournalLog::oldest_needed_sequence() const noexcept {
  return journal_.index.oldest_sequence().value_or(journal_.ring.end_sequence());
}

void JournalLog::report_space() noexcept {
  space_->set_journal(journal_.file_size, journal_.index.lmdb_bytes());
}

void JournalLog::schedule_moves() {
  std::unique_lock lock(mutex_);
  if (!is_move_due()) return;
  const bool frees_space = journal_.index.has_pending_trim();
  const bool makes_room = is_crowded();
  lock.unlock();
  if (frees_space && space_->is_low()) {
    // The caller measures the free space after this commit, and may refuse sends until the next one.
    move_if_due();
  } else if (frees_space && !makes_room) {
    const std::uint64_t pages = space_->live_bytes(DataFile::log) / lmdb_->environment()->page_size();
    if (pages <= tolerated_lmdb_pages) return;
  }
  mover_.start();
}

/// Returns whether it committed to the LMDB log. An error is reported by a later commit.
bool JournalLog::move_if_due() {
  const std::lock_guard moving(moving_);
  std::unique_lock lock(mutex_);
  if (!is_move_due()) return false;
  const bool makes_room = is_crowded();
  const std::uint64_t needed = oldest_needed_sequence();
  lock.unlock();
  return (makes_room ? move_oldest(move_bytes_max) : move_before(needed)).has_value();
}

/// Frees all obsolete frames at the start of the journal, or else about `bytes` of others.
Result<void> JournalLog::move_oldest(std::uint64_t bytes) {
  std::unique_lock lock(mutex_);
  const std::uint64_t step = journal_.ring.sequence_after(std::min(bytes, move_size()));
  const std::uint64_t sequence = std::max(step, oldest_needed_sequence());
  lock.unlock();
  return move_before(sequence);
}

/// The writes that give the LMDB log the records of the frames before `sequence`, with the newest hard states
/// and snapshots. It releases `lock`, which holds `mutex_`, before it reads the file.
Result<std::vector<port::LogWrite>> JournalLog::load_before(std::uint64_t sequence,
                                                            std::unique_lock<std::mutex> lock) {
  std::vector<port::LogWrite> writes;
  std::array<std::vector<RecordPlace>, durable_shards> places;
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
    // The snapshot goes first, because the records continue from it.
    port::LogWrite metadata = journal_.index.metadata_write(ShardId(shard));
    if (metadata.hard || metadata.snapshot) writes.push_back(std::move(metadata));
    const auto& records = journal_.index.records(ShardId(shard));
    places[shard].assign(records.begin(),
                         std::ranges::lower_bound(records, sequence, {}, &RecordPlace::sequence));
  }
  lock.unlock();

  for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
    if (places[shard].empty()) continue;
    auto write = load_records(*file_, ShardId(shard), places[shard]);
    if (!write) return fail(std::move(write).error());
    writes.push_back(std::move(*write));
  }
  return writes;
}

/// Moves the frames before `sequence` to the LMDB log, and frees them.
Result<void> JournalLog::move_before(std::uint64_t sequence) {
  const ExceptionFence fence(*this);
  std::unique_lock lock(mutex_);
  const JournalMark mark{.id = identity_.journal->id,
                         .sequence = sequence,
                         .offset = journal_.ring.offset_of(sequence),
                         .durable_end = journal_.ring.end_sequence(),
                         .file_size = journal_.file_size};
  const auto writes = load_before(sequence, std::move(lock));
  if (!writes) return writes.error();
  const auto stored = commit_to_lmdb(*writes, mark);
  if (!stored) return stored.error();

  const std::lock_guard updating(mutex_);
  journal_.index.moved(*stored);
  journal_.ring.release(sequence);
  report_space();
  return {};
}

/// Empties the journal and commits `writes` to the LMDB log. Only the committing thread may call this.
Result<void> JournalLog::bypass(const std::vector<port::LogWrite>& writes) {
  while (!journal_.ring.empty()) {
    if (auto moved = move_oldest(move_bytes_max); !moved) return moved;
  }
  return restart_ring(writes, journal_.file_size);
}

/// Empties the journal so that its file can be truncated. Only the committing thread may call this.
Result<void> JournalLog::move_all() {
  while (journal_.ring.used_bytes() > move_size()) {
    if (auto moved = move_oldest(move_bytes_max); !moved) return moved;
  }
  const auto rest = load_before(journal_.ring.end_sequence(), std::unique_lock(mutex_));
  if (!rest) return rest.error();
  return restart_ring(*rest, journal_frames_begin);
}

/// Commits `writes`, which must include all that is left in the journal, to the LMDB log. The journal then
/// starts again at the beginning of its file, of which it relies on `kept_size` bytes.
Result<void> JournalLog::restart_ring(const std::vector<port::LogWrite>& writes, std::uint64_t kept_size) {
  const ExceptionFence fence(*this);
  // The commit takes a sequence number. This invalidates a torn frame, and keeps a reader that has the
  // previous mark from applying later frames without these writes.
  const std::uint64_t sequence = journal_.ring.end_sequence() + 1;
  const auto stored = commit_to_lmdb(writes, {.id = identity_.journal->id,
                                              .sequence = sequence,
                                              .offset = journal_frames_begin,
                                              .durable_end = sequence,
                                              .file_size = kept_size});
  if (!stored) return stored.error();
  is_torn_ = false;
  const std::lock_guard lock(mutex_);
  journal_.ring = JournalRing(sequence, journal_frames_begin);
  journal_.index = JournalIndex(*stored, lmdb_->environment()->page_size());
  journal_.file_size = kept_size;
  report_space();
  return {};
}

Result<StoredStates> JournalLog::commit_to_lmdb(const std::vector<port::LogWrite>& writes,
                                                const JournalMark& mark) {
  DirectoryIdentity identity = identity_;
  identity.journal = mark;
  if (PEERQ_PLANTED(journal_recycled_early)) mdb_env_set_flags(lmdb_->environment()->get(), MDB_NOSYNC, 1);
  auto committed = lmdb_->commit(writes, identity);  // durable: the frames before the mark may be overwritten
  secured_bytes_ = 0;
  if (!committed) return fail(std::move(committed).error());
  mark_ = mark;
  recorded_end_ = mark.durable_end;
  auto stored = stored_states(*lmdb_);
  if (!stored) return fail(Error(errc::node_failed, stored.error().detail));
  return stored;
}

/// Returns `error`. Unless it may be retried, all later commits fail.
Error JournalLog::fail(Error error) {
  if (error == errc::storage_full || error == errc::forked) return error;
  const std::lock_guard lock(mutex_);
  if (failure_.code == errc::ok) failure_ = Error(errc::node_failed, error.detail);
  return error;
}

Result<port::ShardLogState> JournalLog::state(ShardId shard) {
  if (shard.value >= durable_shards) return port::ShardLogState();
  const std::lock_guard lock(mutex_);
  return journal_.index.state(shard);
}

Result<void> JournalLog::read(ShardId shard, LogIndex first, LogIndex last, Visitor visit) {
  while (first <= last) {
    const auto unread = read_some(shard, first, last, visit);
    if (!unread) return unread.error();
    first = *unread;
  }
  return {};
}

/// Visits records from `first` on that lie in one of the two files. Returns the index to continue with.
Result<LogIndex> JournalLog::read_some(ShardId shard, LogIndex first, LogIndex last, Visitor& visit) {
  if (shard.value >= durable_shards) return unreadable_record(shard, first);
  std::unique_lock lock(mutex_);
  const port::ShardLogState known = journal_.index.state(shard);
  if (first < known.first || last > known.last) return unreadable_record(shard, first);
  const std::deque<RecordPlace>& records = journal_.index.records(shard);
  const LogIndex journal_first = records.empty() ? next(known.last) : records.front().index;
  if (first < journal_first) {
    last = std::min(last, LogIndex(journal_first.value - 1));
    lock.unlock();
    auto done = lmdb_->read(shard, first, last, [&visit](const auto& record) { return visit(record); });
    if (done) return next(last);
    // If a bypass has just removed the records, `state` must show that by the time the caller asks.
    if (done.error() == errc::corrupt) const std::lock_guard wait(moving_);
    return std::move(done).error();
  }
  const auto begin = records.begin() + static_cast<std::ptrdiff_t>(first.value - journal_first.value);
  const auto count = static_cast<std::ptrdiff_t>(std::min(last.value - first.value + 1, read_places_max));
  const std::vector<RecordPlace> places(begin, begin + count);
  lock.unlock();

  const auto found = read_journal_records(*file_, shard, places);
  if (!found) return found.error();
  for (const port::LogRecord& record : *found) {
    if (auto visited = visit(record); !visited) return std::move(visited).error();
  }
  if (!found->empty()) return next(found->back().index);
  // The frame may have been freed and overwritten meanwhile. Then the record is elsewhere, or gone.
  lock.lock();
  const auto& now = journal_.index.records(shard);
  if (std::ranges::contains(now, places.front())) return unreadable_record(shard, first);
  return first;
}

JournalLog::Activity JournalLog::activity() const {
  const std::lock_guard lock(mutex_);
  return {.file_bytes = journal_.file_size,
          .logged_bytes = logged_bytes_.load(std::memory_order_relaxed),
          .end_sequence = journal_.ring.end_sequence(),
          .is_trimming = is_trimming()};
}

port::LogUsage JournalLog::usage() const {
  const port::LogUsage stored = lmdb_->usage();
  const std::lock_guard lock(mutex_);
  return {stored.file_bytes + journal_.file_size, stored.live_bytes + journal_.index.record_bytes()};
}

}  // namespace peerq::storage
