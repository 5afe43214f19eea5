#include "adapters/storage/disk/disk_space.hpp"

#include <unistd.h>

#include <algorithm>
#include <limits>

#include "adapters/storage/disk/system_file_system.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

namespace {

/// With at least this much space free, the disk is queried only after `cached_queries` calls.
constexpr std::uint64_t ample_bytes = std::uint64_t{1} << 30;
constexpr unsigned cached_queries = 32;
/// The capacity for messages is a multiple of the minimum. Both bounds are powers of 2.
constexpr std::uint64_t capacity_min = std::uint64_t{16} << 10;
constexpr std::uint64_t capacity_max = std::uint64_t{1} << 41;
/// Holes are filled if they take at most the free disk space divided by this.
constexpr std::uint64_t holes_divisor = 4;
/// A trial allocation may take at most the free disk space divided by this.
constexpr std::uint64_t trial_divisor = 4;
constexpr std::chrono::seconds regain_interval{1};
/// What a store claims for its folders, its lock files and the file system's extent blocks.
constexpr std::uint64_t small_files_bytes = std::uint64_t{128} << 10;

/// The reserves take another step each time the store has grown by this much.
constexpr std::uint64_t stored_per_reserve_step = std::uint64_t{1} << 20;
/// They take another for this many sessions. A session's replies to single settlements take about 170 KiB of
/// the state, and may use three quarters of its step.
constexpr std::uint64_t sessions_per_reserve_step = 6;
/// New data, notes and leases must leave the reserve divided by these.
constexpr std::uint64_t data_divisor = 1;
constexpr std::uint64_t notes_divisor = 2;
constexpr std::uint64_t leases_divisor = 4;
/// Pending sends of up to the log's reserve divided by this are admitted without blocks of their own.
constexpr std::uint64_t unsecured_divisor = 8;
/// What `promised` counts for deltas that hold next to nothing, because they allocate rows in blocks.
constexpr std::uint64_t empty_deltas_bytes = std::uint64_t{192} << 10;
/// The largest reserves of a new replica with the default memory budget.
constexpr std::uint64_t replica_reserves_max = std::uint64_t{4} << 20;
/// What the commits of a purge need in the LMDB log, given that the last one's pages are not reusable yet.
constexpr std::uint64_t purge_log_pages = 48;
/// What a commit for all shards needs in the LMDB log besides its records.
constexpr std::uint64_t commit_log_pages = 32;

/// About what new messages take in the log and the state together.
constexpr std::uint64_t in_both_files(std::uint64_t bytes) noexcept { return 2 * bytes + bytes / 2; }

/// Also true of blocks that are allocated but were never written.
bool may_have_holes(int descriptor) {
  const off_t hole = lseek(descriptor, 0, SEEK_HOLE);
  return hole >= 0 && static_cast<std::uint64_t>(hole) < file_size(descriptor);
}

}  // namespace

DiskSpace::DiskSpace(Options options, port::FileSystem& file_system)
    : options_(std::move(options)), file_system_(&file_system), max_bytes_(options_.max_bytes) {
  plan_reserves();
}

void DiskSpace::plan_reserves() {
  steps_max_ = 1;
  for (File& file : files_) {
    const std::uint64_t step = is_log(file) ? options_.log_reserve_step : options_.state_reserve_step;
    file.reserve_max = is_log(file) ? options_.log_reserve : options_.state_reserve;
    file.reserve_step = step != 0 ? step : std::max<std::uint64_t>(file.reserve_max, 1);
    steps_max_ = std::max(steps_max_, (file.reserve_max + file.reserve_step - 1) / file.reserve_step);
  }
  is_grown_.store(false, std::memory_order_relaxed);
  set_steps(wanted_steps(0));
}

std::uint64_t DiskSpace::wanted_steps(std::uint64_t added) const noexcept {
  std::uint64_t stored = added + allowance_;
  for (const File& file : files_) stored += file.live + promised(file);
  const std::uint64_t for_sessions = sessions_.load(std::memory_order_relaxed) / sessions_per_reserve_step;
  return std::min(steps_max_, 1 + stored / stored_per_reserve_step + for_sessions);
}

/// One step at a time, so that neither file takes the last blocks from the other.
void DiskSpace::grow_reserves(std::uint64_t steps) {
  while (steps_ < steps && allocate_steps(steps_ + 1)) {
    set_steps(steps_ + 1);
    refill_reserve_file();
  }
}

bool DiskSpace::allocate_steps(std::uint64_t steps) {
  for (File& file : files_) {
    if (!top_up(file, promised(file) + file.reserve_at(steps) - file.reserve)) return false;
  }
  const std::uint64_t outside = outside_bytes(steps);
  if (outside <= reserve_file_.held()) return true;
  const std::uint64_t left_free = files_[0].reserve_at(steps) + files_[1].reserve_at(steps);
  return outside - reserve_file_.held() + left_free <= disk_left();
}

void DiskSpace::set_steps(std::uint64_t steps) {
  PEERQ_ASSERT(steps >= 1 && steps <= steps_max_);
  steps_ = steps;
  for (File& file : files_) file.reserve = file.reserve_at(steps);
  reserve_file_.set_size(outside_bytes(steps));
  if (steps == steps_max_) is_grown_.store(true, std::memory_order_relaxed);
}

std::uint64_t DiskSpace::outside_bytes(std::uint64_t steps) const noexcept {
  std::uint64_t bytes = 0;
  for (const File& file : files_) {
    // Doubled for the state, which cannot preallocate for messages that are accepted but not yet written.
    if (!file.in_place) bytes += is_log(file) ? file.reserve_at(steps) : 2 * file.reserve_at(steps);
  }
  return bytes;
}

void DiskSpace::attach(DataFile which, int descriptor, std::function<void()> punch) {
  const std::lock_guard lock(mutex_);
  File& file = files_[index(which)];
  file.descriptor = descriptor;
  file.punch = std::move(punch);
  measure(file);  // an earlier run may have allocated the last blocks of the disk to it
  file.copies_on_write = copies_on_write(descriptor);
  file.in_place =
      !file.copies_on_write && file.allocated >= file_size(descriptor) && !may_have_holes(descriptor);
}

void DiskSpace::measure(File& file) {
  file.allocated = file_system_->allocated_bytes(file.descriptor).value_or(0);
}

void DiskSpace::allocate_reserve(Options options, const std::string& reserve_path) {
  const std::lock_guard lock(mutex_);
  options_ = options;
  plan_reserves();
  update_claim();
  fill_holes();
  for (File& file : files_) top_up(file, 0);
  reserve_file_.open(reserve_path, outside_bytes(steps_));
  if (reserve_file_.missing() == 0) confirm_room(reserves());
  refill_reserve_file();
  update_claim();
}

bool DiskSpace::complete_reserve() {
  const std::lock_guard lock(mutex_);
  for (File& file : files_) {
    if (file.in_place && !allocate(file, file.live + file.reserve)) return false;
  }
  return true;
}

void DiskSpace::set_share(std::unique_ptr<DiskShare::Member> member) {
  const std::lock_guard lock(mutex_);
  share_ = std::move(member);
}

std::uint64_t DiskSpace::promised(const File& file) const noexcept {
  const std::uint64_t unwritten = unwritten_.load(std::memory_order_relaxed);
  // Rows do not fill their pages, so they need up to 1.5 times their size in the state.
  return is_log(file) ? journalled_bytes_.load() : unwritten + unwritten / 2;
}

std::uint64_t DiskSpace::held_allowance(const File& file) const noexcept {
  return disk_left_ < ample_bytes ? allowance(file) : 0;
}

void DiskSpace::set_messages(std::uint64_t count, std::uint64_t row_bytes) {
  if (PEERQ_PLANTED(growth_not_budgeted)) return;
  const std::lock_guard lock(mutex_);
  allowance_ = count * message_rows_bytes - std::min(count * message_rows_bytes, row_bytes);
}

std::uint64_t DiskSpace::wanted_bytes() const noexcept {
  std::uint64_t wanted = small_files_bytes + journal_bytes_ + reserve_file_.held();
  for (const File& file : files_) {
    const std::uint64_t least = is_log(file) ? log_size_min() : 0;
    wanted += std::max({file.size(), file.live + promised(file) + allowance(file) + file.reserve_max, least});
  }
  return wanted;
}

/// A new replica's reserves are a third of the disk or the limit, up to what its memory budget needs.
std::uint64_t DiskSpace::replica_claim() const noexcept {
  const std::uint64_t reserves = std::min(std::min(options_.max_bytes, disk_left_) / 3, replica_reserves_max);
  return std::max(reserves + small_files_bytes, replica_bytes_min);
}

std::uint32_t DiskSpace::replica_room() const noexcept {
  std::uint64_t count = std::min<std::uint64_t>(disk_left_ / replica_bytes_min, limits::shards_max);
  if (max_bytes_ != 0) {
    const std::uint64_t left = max_bytes_ - std::min(max_bytes_, wanted_bytes());
    count = std::min(count, left / replica_claim());
  }
  return static_cast<std::uint32_t>(count);
}

bool DiskSpace::reserve_replicas(std::uint32_t count) {
  const std::lock_guard lock(mutex_);
  update_claim();
  const std::uint64_t left = disk_obtainable();
  if (count > replica_room() || !fits(0, data_divisor, left - count * replica_bytes_min)) return false;
  if (share_ != nullptr) share_->reserve(count, replica_claim());
  return true;
}

void DiskSpace::release_replicas() {
  const std::lock_guard lock(mutex_);
  if (share_ != nullptr) share_->release_untaken();
}

void DiskSpace::end_reservation() {
  const std::lock_guard lock(mutex_);
  if (share_ != nullptr) share_->end_reservation();
}

void DiskSpace::update_claim() {
  max_bytes_ = options_.max_bytes;
  if (share_ == nullptr || max_bytes_ == 0) return;
  const std::uint64_t used =
      small_files_bytes + journal_bytes_ + reserve_file_.held() + files_[0].size() + files_[1].size();
  max_bytes_ = share_->claim(options_.max_bytes, used, wanted_bytes());
  if (max_bytes_ < options_.max_bytes) max_bytes_ -= small_files_bytes;
}

bool DiskSpace::claim_sends(std::uint64_t bytes) {
  if (bytes < secured_sends_.load()) secured_sends_.store(bytes);
  if (share_ != nullptr && options_.max_bytes != 0 && !share_->claim_sends(in_both_files(bytes)))
    return false;
  const bool is_grown = is_grown_.load(std::memory_order_relaxed);
  if (is_grown && is_ample_.load(std::memory_order_relaxed)) return true;
  const File& log = files_[index(DataFile::log)];
  const std::uint64_t log_reserve = is_grown ? log.reserve_max : log.reserve_at(1);
  if (bytes <= log_reserve / unsecured_divisor) return true;
  // Another store or program may have taken the free space since it was measured, or may take it before the
  // commit. A write that is admitted and then does not fit would block the log, and with it all deletes.
  const std::lock_guard lock(mutex_);
  if (!fits(bytes, data_divisor, disk_obtainable())) return false;
  grow_reserves(wanted_steps(in_both_files(bytes)));
  for (File& file : files_)
    top_up(file, promised(file) + allowance(file) + (is_log(file) ? bytes : bytes + bytes / 2));
  if (!secure_log(bytes) || !fits(bytes, data_divisor, disk_obtainable())) return false;
  secured_sends_.store(bytes);
  return true;
}

/// The node rounds records up to pages of 4 KiB. On larger pages they take up to twice as much.
std::uint64_t DiskSpace::in_log(std::uint64_t bytes) const noexcept {
  return options_.log_page_size > 4096 ? 2 * bytes : bytes;
}

std::uint64_t DiskSpace::log_tail(std::uint64_t sends) const noexcept {
  const File& log = files_[index(DataFile::log)];
  const std::uint64_t added = promised(log) + in_log(sends);
  const std::uint64_t tail = log.tail_for(added, log.reserve);
  std::uint64_t allowed = limit_left(log);
  // The limit never fails a write, so `prepare` would take these blocks in any case.
  const std::uint64_t write = added + commit_log_pages * options_.log_page_size;
  if (sends != 0 && disk_left_ < ample_bytes && !log.fits_inside(write)) allowed = std::max(allowed, write);
  return std::min(tail, allowed);
}

bool DiskSpace::secure_log(std::uint64_t sends) {
  File& log = files_[index(DataFile::log)];
  return !log.in_place || allocate(log, log.end + log_tail(sends));
}

/// Makes sparse files ordinary ones if the disk can easily afford it.
void DiskSpace::fill_holes() {
  for (File& file : files_) {
    const std::uint64_t holes = file.end - std::min(file.end, file.allocated);
    if (file.in_place || file.copies_on_write || holes > disk_left() / holes_divisor) continue;
    file.in_place = file_system_->preallocate(file.descriptor, file.end).has_value();
    measure(file);
    cached_queries_left_ = 0;
  }
}

void DiskSpace::refill_reserve_file() {
  const std::uint64_t needed = reserve_file_.missing() + reserves();
  if (reserve_file_.missing() == 0 || disk_left() < needed || !confirm_room(needed)) return;
  reserve_file_.fill();
  cached_queries_left_ = 0;
}

/// The blocks of a trial count as used until the file system commits, so a disk that is low gets none.
bool DiskSpace::confirm_room(std::uint64_t bytes) {
  if (!has_copy_on_write_file() || bytes == 0 || bytes > disk_left() / trial_divisor) return true;
  unreported_ += bytes;
  if (reserve_file_.has_room_beside(bytes)) return true;
  unusable_ = reported_left();
  cached_queries_left_ = 0;
  return false;
}

void DiskSpace::maybe_regain_unusable() {
  if (unusable_ == 0) return;
  const auto now = std::chrono::steady_clock::now();
  if (now < next_regain_at_) return;
  next_regain_at_ = now + regain_interval;
  const std::uint64_t reported = reported_left();
  const std::uint64_t usable = reported - std::min(reported, unusable_);
  const std::uint64_t more = std::max(usable, reserves());
  if (usable >= ample_bytes) {
    unusable_ = 0;
  } else if (usable + more <= reported && reserve_file_.has_room_beside(usable + more)) {
    unusable_ = reported - usable - more / 2;  // the other half is a margin for the file system's metadata
    syncfs(files_[0].descriptor);              // frees the blocks of the trial
  }
  cached_queries_left_ = 0;
}

void DiskSpace::note_refused_write() {
  std::unique_lock lock(mutex_);
  if (!has_copy_on_write_file()) return;
  sync_free_space(lock);
  unusable_ = reported_left();
  next_regain_at_ = std::chrono::steady_clock::now() + regain_interval;
  lock.unlock();
  free_blocks_for(0);
}

/// A copy-on-write file system reports its free space as of its own last commit, which may be 30 s old.
void DiskSpace::sync_free_space(std::unique_lock<std::mutex>& lock) {
  unreported_ = 0;
  if (!has_copy_on_write_file()) return;
  lock.unlock();
  syncfs(files_[0].descriptor);
  lock.lock();
  cached_queries_left_ = 0;
}

/// When the disk runs low, returns the blocks of free pages to it, and if that is not enough, the reserve.
void DiskSpace::free_blocks_for(std::uint64_t bytes) {
  std::unique_lock lock(mutex_);
  if (files_[0].in_place && files_[1].in_place) return;
  unreported_ += bytes;
  if (unreported_ >= disk_left() / 4) sync_free_space(lock);
  const std::uint64_t wanted = 2 * bytes;  // the callers' sizes are estimates
  for (File& file : files_) {
    if (file.returnable() <= file.reserve / 8 || disk_left() >= wanted + reserves()) continue;
    lock.unlock();  // `punch` waits for a commit in progress
    file.punch();
    lock.lock();
    sync_free_space(lock);
    measure(file);
  }
  // Release the reserve in parts, because other programs can take the released space.
  while (disk_left() < std::max(wanted, reserves() / 4) && reserve_file_.release(reserves() / 4))
    sync_free_space(lock);
}

std::uint64_t DiskSpace::disk_obtainable() {
  return disk_left() + files_[0].returnable() + files_[1].returnable();
}

bool DiskSpace::allocate(File& file, std::uint64_t size) {
  if (size <= file.allocated) return true;
  if (!file.can_allocate) return size <= file.end + disk_left();
  const auto done = file_system_->preallocate(file.descriptor, size);
  if (done) {
    file.allocated = size;
    update_claim();
    return true;
  }
  if (done.error() == errc::not_supported) {
    file.can_allocate = false;
    return size <= file.end + disk_left();
  }
  cached_queries_left_ = 0;  // another program has taken the space
  return false;
}

std::uint64_t DiskSpace::limit_left(const File& file) const noexcept {
  return std::min(shared_limit_left(file), file_limit_left(file));
}

std::uint64_t DiskSpace::file_limit_left(const File& file) const noexcept {
  const std::uint64_t most = is_log(file) ? options_.log_max_bytes : options_.state_max_bytes;
  return most == 0 ? std::numeric_limits<std::uint64_t>::max() : most - std::min(most, file.end);
}

std::uint64_t DiskSpace::counted_size(const File& file) const noexcept {
  const std::uint64_t size = file.end + (max_bytes_ < options_.max_bytes ? file.allocated_ahead() : 0);
  return is_log(file) ? std::max({size, log_size_min(), file.live + promised(file)}) : size;
}

std::uint64_t DiskSpace::counted_size() const noexcept {
  return journal_bytes_ + counted_size(files_[0]) + counted_size(files_[1]);
}

std::uint64_t DiskSpace::shared_limit_left(const File& file) const noexcept {
  if (max_bytes_ == 0) return std::numeric_limits<std::uint64_t>::max();
  return max_bytes_ - std::min(max_bytes_, counted_size()) + (counted_size(file) - file.end);
}

/// It asks by descriptor: a relative path would be wrong after the process changes its working directory.
std::uint64_t DiskSpace::reported_left() const {
  const int descriptor = files_[0].descriptor >= 0 ? files_[0].descriptor : files_[1].descriptor;
  const std::uint64_t free = file_system_->free_bytes(descriptor).value_or(0);
  return has_copy_on_write_file() ? std::min(free, subvolume_quota_left(descriptor).value_or(free)) : free;
}

std::uint64_t DiskSpace::disk_left() {
  if (cached_queries_left_ > 0 && disk_left_ >= ample_bytes) {
    --cached_queries_left_;
    return disk_left_;
  }
  cached_queries_left_ = cached_queries;
  disk_left_ = reported_left();
  disk_left_ -= std::min(disk_left_, unusable_);
  if (share_ != nullptr) disk_left_ -= std::min(disk_left_, share_->withheld_bytes());
  is_ample_.store(disk_left_ >= ample_bytes, std::memory_order_relaxed);
  return disk_left_;
}

/// When little space is left, a file takes only the blocks it needs, because the other file may need the
/// rest.
bool DiskSpace::may_allocate_ahead(const File& file) { return 16 * file.reserve <= disk_left(); }

bool DiskSpace::top_up(File& file, std::uint64_t bytes) {
  if (!file.in_place) return true;
  const std::uint64_t need = file.reserve + bytes;
  const std::uint64_t missing = need - std::min(need, file.free_inside());
  if (file.allocated_ahead() >= missing) return true;
  if (missing > limit_left(file) || missing - file.allocated_ahead() > disk_left()) return false;
  // Allocate extra so that one call serves many commits: each call adds a journal entry to the next sync.
  const std::uint64_t more = missing + file.step(std::max(bytes, file.end / 16));
  if (more <= limit_left(file) && may_allocate_ahead(file) && allocate(file, file.end + more)) return true;
  return allocate(file, file.end + missing);
}

bool DiskSpace::prepare(DataFile which, std::uint64_t bytes) {
  free_blocks_for(bytes);
  const std::lock_guard lock(mutex_);
  update_claim();
  File& file = files_[index(which)];
  // A follower's records have passed no admission here. The journal asks for all of its records each time.
  if (is_log(file)) grow_reserves(wanted_steps(bytes - std::min(bytes, promised(file))));
  const bool fits_inside = file.fits_inside(bytes);
  if (!fits_inside && bytes > file_limit_left(file)) return false;
  // A small write is always tried: a file system may be slow to report the blocks that it got back.
  if (!file.in_place) return bytes <= file.reserve_max || bytes <= disk_left();
  if (fits_inside) return true;
  if (file.end + bytes <= file.allocated) return true;
  // Allocate ahead, so that the reserve stays intact.
  const bool ahead = bytes + file.reserve <= limit_left(file) && may_allocate_ahead(file);
  if (ahead && allocate(file, file.end + bytes + file.reserve)) return true;
  return allocate(file, file.end + bytes);
}

void DiskSpace::committed(DataFile which, std::uint64_t end_bytes, std::uint64_t live_bytes) {
  const std::lock_guard lock(mutex_);
  File& file = files_[index(which)];
  if (end_bytes < file.end) file.untruncated = std::max(file.untruncated, file.end);
  file.end = std::max(end_bytes, live_bytes);
  file.live = live_bytes;
  file.allocated = std::max(file.allocated, file.end);
  if (!file.in_place) measure(file);
  update_claim();
  top_up(file, 0);
  refill_reserve_file();
}

std::uint64_t DiskSpace::surplus(DataFile which, std::uint64_t freeable) const {
  const std::lock_guard lock(mutex_);
  const File& file = files_[index(which)];
  const std::uint64_t live = file.live - std::min(file.live, freeable);
  const std::uint64_t needed =
      file.needed(is_worth_compacting(file.end, live) ? live : file.end, live + held_allowance(file));
  return file.size() - std::min(file.size(), needed);
}

std::uint64_t DiskSpace::kept_bytes(DataFile which) const {
  const std::lock_guard lock(mutex_);
  const File& file = files_[index(which)];
  const std::uint64_t needed = file.needed(file.end, file.live + promised(file) + held_allowance(file));
  std::uint64_t ahead = std::min(needed - file.end, limit_left(file));
  const std::uint64_t sends = secured_sends_.load();
  if (is_log(file) && file.in_place && sends != 0) ahead = std::max(ahead, log_tail(sends));
  return file.end + ahead;
}

bool DiskSpace::has_blocks_beyond(DataFile which, std::uint64_t offset) const {
  const std::lock_guard lock(mutex_);
  const File& file = files_[index(which)];
  return file.in_place && file.allocated > offset;
}

void DiskSpace::truncated(DataFile which, std::uint64_t size, bool is_final) {
  const std::lock_guard lock(mutex_);
  File& file = files_[index(which)];
  file.untruncated = is_final ? 0 : size;
  file.allocated = std::min(file.allocated, size);
  if (!file.in_place) measure(file);
  reserve_file_.release(reserve_file_.excess());
  is_grown_.store(steps_ == steps_max_, std::memory_order_relaxed);
  cached_queries_left_ = 0;
  update_claim();
  if (const std::uint64_t sends = secured_sends_.load(); sends != 0) secure_log(sends);
  top_up(file, promised(file));
}

bool DiskSpace::fits(std::uint64_t bytes, std::uint64_t reserve_divisor, std::uint64_t disk_left) const {
  std::uint64_t in_use = 0;
  std::uint64_t growth = 0;
  const std::uint64_t steps = reserve_divisor == data_divisor ? wanted_steps(in_both_files(bytes)) : steps_;
  std::uint64_t blocks = outside_bytes(steps);
  blocks -= std::min(blocks, reserve_file_.held() + reserve_file_.missing());
  for (const File& file : files_) {
    const std::uint64_t reserve = file.reserve_at(steps) / reserve_divisor;
    std::uint64_t added = promised(file);
    // On a small disk that would take all the space for notes.
    if (!is_log(file) && reserve_divisor == notes_divisor) added -= std::min(added, empty_deltas_bytes);
    added += allowance(file) + (is_log(file) ? in_log(bytes) : bytes + bytes / 2);
    const std::uint64_t needed = file.live + added + reserve;
    in_use += std::max(needed, is_log(file) ? log_size_min() : 0);
    growth += needed - std::min(needed, counted_size(file));
    std::uint64_t missing = needed - std::min(needed, file.end);
    if (is_log(file)) missing = std::max(missing, file.tail_for(added, reserve));
    if (missing > file_limit_left(file)) return false;
    blocks += file.in_place ? missing - std::min(missing, file.allocated_ahead()) : added + reserve;
  }
  // Files that are larger than the limit do not grow, and their pages beyond it stay free until they shrink.
  const bool is_within_limit = in_use <= max_bytes_ && (growth == 0 || counted_size() + growth <= max_bytes_);
  return blocks <= disk_left && (max_bytes_ == 0 || is_within_limit);
}

std::uint64_t DiskSpace::capacity(std::uint64_t reserve_divisor, std::uint64_t disk_left,
                                  std::uint64_t estimate) const {
  const auto holds = [&](std::uint64_t bytes) {
    return bytes <= capacity_max && fits(bytes, reserve_divisor, disk_left);
  };
  // Steps that double find the range of the result, and steps that halve find it within that range.
  std::uint64_t bytes = estimate;
  std::uint64_t step = capacity_min;
  for (; bytes > 0 && !holds(bytes); step *= 2) bytes -= std::min(bytes, step);
  for (; holds(bytes + step); step *= 2) bytes += step;
  while ((step /= 2) >= capacity_min) {
    if (holds(bytes + step)) bytes += step;
  }
  return bytes;
}

port::StoreUsage DiskSpace::measure_room(std::uint64_t unwritten) {
  const std::lock_guard lock(mutex_);
  unwritten_.store(unwritten, std::memory_order_relaxed);
  maybe_regain_unusable();
  update_claim();
  const std::uint64_t steps = wanted_steps(0);
  if (steps < steps_) set_steps(steps);
  grow_reserves(steps);
  std::uint64_t left = disk_obtainable();
  left -= std::min(left, reserve_file_.missing());
  File& log = files_[index(DataFile::log)];
  File& state = files_[index(DataFile::state)];
  port::StoreUsage room;
  room.log_bytes = log.end + journal_bytes_;
  room.state_bytes = state.end;
  send_room_ = capacity(data_divisor, left, send_room_);
  room.send_room = send_room_;
  room.accepts_sends = room.send_room > 0;
  room.replica_room = replica_room();
  // Small sends are admitted without blocks of their own.
  if (room.accepts_sends && disk_left_ < ample_bytes) secure_log(0);
  // Allocate blocks for what has been accepted now, in case another program fills the disk.
  for (File& file : files_) top_up(file, promised(file));
  if (held_allowance(state) != 0) top_up(state, promised(state) + allowance_);
  if (share_ != nullptr && max_bytes_ != 0) share_->offer(in_both_files(room.send_room));
  if (PEERQ_PLANTED(growth_not_budgeted)) return room;
  room.note_room = send_room_ >= reserves() ? send_room_ : capacity(notes_divisor, left, send_room_);
  if (room.accepts_sends) return room;
  // Without the allowance, all leases must be able to end in what is left. Each has half of its rows already.
  // Those of one more receive can wait in memory until they are deleted.
  const std::uint64_t writable = writable_bytes(state);
  const std::uint64_t usable = writable - std::min(writable, state.reserve / leases_divisor);
  if (usable == 0 || usable < allowance_)
    room.lease_room = usable / (message_rows_bytes / 2) + limits::receive_messages_max;
  const std::uint64_t for_purge = std::max(log.reserve / 4, purge_log_pages * options_.log_page_size);
  room.is_log_exhausted = writable_bytes(log) < promised(log) + for_purge;
  return room;
}

bool DiskSpace::may_checkpoint(std::uint64_t live_bytes) {
  const std::lock_guard lock(mutex_);
  const File& state = files_[index(DataFile::state)];
  // Other files have their reserve elsewhere, and their file system is slow to report what it got back.
  if (live_bytes <= state.live || !state.in_place || PEERQ_PLANTED(growth_not_budgeted)) return true;
  return live_bytes - state.live + state.reserve / leases_divisor <= writable_bytes(state);
}

bool DiskSpace::may_stage(std::uint64_t staged, std::uint64_t bytes) {
  if (send_capacity(bytes) > 0) return true;
  const std::lock_guard lock(mutex_);
  return staged + bytes <= files_[index(DataFile::state)].reserve / notes_divisor;
}

bool DiskSpace::may_grow_journal(std::uint64_t bytes) { return send_capacity(unwritten_) >= bytes; }

std::uint32_t DiskSpace::stores() const { return share_ != nullptr ? share_->stores() : 1; }

bool DiskSpace::is_in_place(DataFile file) const {
  const std::lock_guard lock(mutex_);
  return files_[index(file)].in_place;
}

bool DiskSpace::is_low() {
  const std::lock_guard lock(mutex_);
  return std::min({limit_left(files_[index(DataFile::log)]), file_limit_left(files_[index(DataFile::state)]),
                   disk_left()}) < ample_bytes;
}

bool DiskSpace::is_bound_by_file_limit() {
  const std::lock_guard lock(mutex_);
  const auto is_bound = [this](const File& file) {
    return file_limit_left(file) < std::min(shared_limit_left(file), file.allocated_ahead() + disk_left());
  };
  return std::any_of(files_.begin(), files_.end(), is_bound);
}

std::uint64_t DiskSpace::writable_bytes(const File& file, std::uint64_t growth_max) {
  if (file.in_place)
    return file.free_inside() + std::min(growth_max, file.allocated_ahead() + disk_obtainable());
  const std::uint64_t blocks = disk_obtainable() + reserve_file_.held();
  return std::min(blocks, file.free_inside() + std::min(growth_max, blocks));
}

std::uint64_t DiskSpace::available_bytes(DataFile which) {
  const std::lock_guard lock(mutex_);
  const File& file = files_[index(which)];
  return writable_bytes(file, limit_left(file));
}

std::uint64_t DiskSpace::end_bytes(DataFile file) const {
  const std::lock_guard lock(mutex_);
  return files_[index(file)].end;
}

std::uint64_t DiskSpace::live_bytes(DataFile file) const {
  const std::lock_guard lock(mutex_);
  return files_[index(file)].live;
}

}  // namespace peerq::storage
