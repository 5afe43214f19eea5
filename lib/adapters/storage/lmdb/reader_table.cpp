#include "storage/lmdb/reader_table.hpp"

#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>

#include <algorithm>
#include <cerrno>
#include <span>

#include "storage/disk/files.hpp"
#include "storage/disk/lockable_file.hpp"

namespace peerq::storage {

namespace {

/// Linux has no process ids above 2^22.
constexpr pid_t first_reader_owner = 1 << 23;
constexpr pid_t reader_owners_max = 256;

std::span<LmdbReaderSlot> reader_slots(LmdbLockHeader* header, std::size_t file_bytes) noexcept {
  return {reinterpret_cast<LmdbReaderSlot*>(header + 1),
          (file_bytes - sizeof(LmdbLockHeader)) / sizeof(LmdbReaderSlot)};
}

}  // namespace

ReaderTable::ReaderTable(const std::string& path) : file_(std::make_unique<LockableFile>(path, O_RDWR)) {}

ReaderTable::~ReaderTable() {
  if (header_ != nullptr) ::munmap(header_, size_);
}

std::unique_ptr<ReaderTable> ReaderTable::join(const std::string& folder) {
  std::unique_ptr<ReaderTable> table(new ReaderTable(folder + "/lock.mdb"));
  // This waits for a node that is initializing the file, and keeps a later one from doing so.
  while (!table->file_->lock_bytes(F_RDLCK, 0, 1, F_OFD_SETLKW)) {
    if (errno != EINTR) return nullptr;
  }
  if (!table->file_->other_lock(0) || !table->map() || !table->choose_owner()) return nullptr;
  return table;
}

bool ReaderTable::map() noexcept {
  size_ = file_size(file_->descriptor());
  if (size_ < sizeof(LmdbLockHeader)) return false;
  void* const start = ::mmap(nullptr, size_, PROT_READ | PROT_WRITE, MAP_SHARED, file_->descriptor(), 0);
  if (start == MAP_FAILED) return false;
  ::madvise(start, size_, MADV_DONTFORK);  // a child's map would keep the locks after this process has died
  header_ = static_cast<LmdbLockHeader*>(start);
  return header_->magic == LmdbLockHeader::lmdb_magic && header_->format == LmdbLockHeader::known_format;
}

/// Skips the number of a killed reader whose slots LMDB has yet to clear, which would keep them alive.
bool ReaderTable::choose_owner() noexcept {
  const auto is_owned = [this](const LmdbReaderSlot& slot) { return slot.owner == owner_; };
  const auto all = reader_slots(header_, size_);
  const auto used = all.first(std::min<std::size_t>(header_->slot_count, all.size()));
  for (owner_ = first_reader_owner; owner_ < first_reader_owner + reader_owners_max; ++owner_) {
    if (std::ranges::none_of(used, is_owned) && file_->lock_bytes(F_WRLCK, owner_)) return true;
  }
  return false;
}

ReaderTable::Slot ReaderTable::take_slot() noexcept {
  int code = ::pthread_mutex_lock(&header_->readers_mutex);
  if (code == EOWNERDEAD) code = ::pthread_mutex_consistent(&header_->readers_mutex);
  if (code != 0) return nullptr;
  const auto slots = reader_slots(header_, size_);
  const std::size_t used = std::min<std::size_t>(header_->slot_count, slots.size());
  std::uint32_t index = 0;
  while (index < used && slots[index].owner != 0) ++index;
  Slot slot;
  if (index < slots.size()) {
    // The writer reads the slots without the mutex, so a slot is complete before it is counted.
    slot.reset(&slots[index]);
    slot->commit = last_commit();
    slot->owner = owner_;
    if (index == used) header_->slot_count = index + 1;
  }
  ::pthread_mutex_unlock(&header_->readers_mutex);
  return slot;
}

}  // namespace peerq::storage
