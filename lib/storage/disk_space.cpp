#include "storage/disk_space.hpp"

#include <algorithm>
#include <limits>

#include "peerq/base/errc.hpp"

namespace peerq::storage {

namespace {

/// With this much left, the disk is asked every so many times only.
constexpr std::uint64_t plenty = std::uint64_t{1} << 30;
constexpr unsigned looks = 32;
/// Room for messages is told as a multiple of the least, both powers of 2.
constexpr std::uint64_t room_min = std::uint64_t{16} << 10;
constexpr std::uint64_t room_max = std::uint64_t{1} << 40;

}  // namespace

DiskSpace::DiskSpace(Options options, port::FileSystem& file_system)
    : options_(std::move(options)), file_system_(&file_system) {
  files_[index(DataFile::log)].reserve = options_.log_reserve;
  files_[index(DataFile::state)].reserve = options_.state_reserve;
}

void DiskSpace::attach(DataFile file, int descriptor) {
  const std::lock_guard lock(mutex_);
  files_[index(file)].descriptor = descriptor;
  // A former life may have left it the last blocks of the disk.
  files_[index(file)].allocated = file_system_->allocated_bytes(descriptor).value_or(0);
}

bool DiskSpace::allocate(File& file, std::uint64_t size) {
  if (size <= file.allocated) return true;
  if (!file.can_allocate) return size <= file.end + disk_left();
  const auto done = file_system_->preallocate(file.descriptor, size);
  if (done) {
    file.allocated = size;
    return true;
  }
  if (done.error() == errc::not_supported) {
    file.can_allocate = false;
    return size <= file.end + disk_left();
  }
  return false;
}

std::uint64_t DiskSpace::limit_left(const File& file) const noexcept {
  return std::min(shared_limit_left(file), file_limit_left(file));
}

std::uint64_t DiskSpace::file_limit_left(const File& file) const noexcept {
  const std::uint64_t most = &file == files_.data() ? options_.log_max_bytes : options_.state_max_bytes;
  return most == 0 ? std::numeric_limits<std::uint64_t>::max() : most - std::min(most, file.end);
}

std::uint64_t DiskSpace::shared_limit_left(const File& file) const noexcept {
  if (options_.max_bytes == 0) return std::numeric_limits<std::uint64_t>::max();
  const File& log = files_[index(DataFile::log)];
  const std::uint64_t least = &file == &log ? 0 : log.reserve + log.reserve / 2;
  const std::uint64_t used = std::max(log.end, least) + files_[index(DataFile::state)].end;
  return options_.max_bytes > used ? options_.max_bytes - used : 0;
}

std::uint64_t DiskSpace::disk_left() {
  if (looks_left_ > 0 && disk_left_ >= plenty) {
    --looks_left_;
    return disk_left_;
  }
  // By the open file: the process may have left the directory that a relative name starts from.
  looks_left_ = looks;
  return disk_left_ = file_system_->free_bytes(files_[0].descriptor).value_or(0);
}

/// Of a small rest the file takes no more blocks than it needs: they may be the last that the other one has.
bool DiskSpace::may_go_ahead(const File& file) { return 16 * file.reserve <= disk_left(); }

void DiskSpace::top_up(File& file, std::uint64_t bytes) {
  const std::uint64_t need = file.reserve + bytes;
  const std::uint64_t missing = need - std::min(need, file.free_inside());
  if (file.allocated_ahead() >= missing || missing > limit_left(file)) return;
  if (missing - file.allocated_ahead() > disk_left()) return;
  // Some more: one call for many commits, since each costs the next sync a journal entry.
  const std::uint64_t more = missing + file.reserve;
  if (more <= limit_left(file) && may_go_ahead(file) && allocate(file, file.end + more)) return;
  allocate(file, file.end + missing);
}

bool DiskSpace::prepare(DataFile which, std::uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  File& file = files_[index(which)];
  if (bytes <= file.free_inside() / 2) return true;  // they lie scattered
  if (bytes > limit_left(file)) return false;
  if (file.end + bytes <= file.allocated) return true;
  // Ahead, so that the reserve stays whole.
  const bool ahead = file.reserve <= limit_left(file) - bytes && may_go_ahead(file);
  if (ahead && allocate(file, file.end + bytes + file.reserve)) return true;
  return allocate(file, file.end + bytes);
}

void DiskSpace::committed(DataFile which, std::uint64_t end_bytes, std::uint64_t live_bytes) {
  const std::lock_guard lock(mutex_);
  File& file = files_[index(which)];
  file.end = std::max(end_bytes, live_bytes);
  file.live = live_bytes;
  file.allocated = std::max(file.allocated, file.end);
  top_up(file, 0);
}

bool DiskSpace::leaves_reserve(std::uint64_t log_bytes, std::uint64_t state_bytes,
                               std::uint64_t disk_left) const {
  std::uint64_t grow = 0;
  std::uint64_t blocks = 0;
  for (const File& file : files_) {
    const bool log = &file == files_.data();
    const std::uint64_t need = file.reserve + (log ? log_bytes : state_bytes);
    std::uint64_t missing = need - std::min(need, file.free_inside());
    // Free pages lie scattered: what finds no place among them, as `prepare` has it, goes to the end, with
    // the other pages of its commit.
    const bool behind = log && need + log_bytes > file.free_inside();
    if (behind) missing = std::max(missing, log_bytes + file.reserve / 2);
    if (missing > limit_left(file)) return false;
    grow += missing;
    blocks += missing - std::min(missing, file.allocated_ahead());
  }
  return grow <= shared_limit_left(files_[index(DataFile::log)]) && blocks <= disk_left;
}

std::uint64_t DiskSpace::send_room(std::uint64_t unwritten) {
  const std::lock_guard lock(mutex_);
  const std::uint64_t left = disk_left();
  std::uint64_t room = 0;
  for (std::uint64_t step = room_max; step >= room_min; step /= 2) {
    // Rows do not fill their pages: what the state is still to take needs up to half as much again.
    const std::uint64_t rows = unwritten + room + step;
    if (leaves_reserve(room + step, rows + rows / 2, left)) room += step;
  }
  // What was accepted has its blocks, whoever else fills the disk.
  top_up(files_[index(DataFile::log)], 0);
  top_up(files_[index(DataFile::state)], unwritten + unwritten / 2);
  return room;
}

bool DiskSpace::is_short() {
  const std::lock_guard lock(mutex_);
  return std::min({limit_left(files_[index(DataFile::log)]), file_limit_left(files_[index(DataFile::state)]),
                   disk_left()}) < plenty;
}

bool DiskSpace::is_bound_by_file_limit() {
  const std::lock_guard lock(mutex_);
  const auto is_bound = [this](const File& file) {
    return file_limit_left(file) < std::min(shared_limit_left(file), file.allocated_ahead() + disk_left());
  };
  return std::any_of(files_.begin(), files_.end(), is_bound);
}

std::uint64_t DiskSpace::room(DataFile which) {
  const std::lock_guard lock(mutex_);
  const File& file = files_[index(which)];
  const std::uint64_t grow = std::min(limit_left(file), file.allocated_ahead() + disk_left());
  return file.free_inside() + grow;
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
