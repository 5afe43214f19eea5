#include "adapters/storage/lmdb/lmdb_environment.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <span>
#include <thread>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/lockable_file.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/integrity/commit_record.hpp"
#include "adapters/storage/lmdb/lmdb_version.hpp"
#include "adapters/storage/lmdb/page_file.hpp"
#include "adapters/storage/lmdb/page_view.hpp"
#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

namespace {

/// LMDB reports a short write on a full disk as EIO. With less than this free, EIO is treated as a full disk.
constexpr std::uint64_t full_below_bytes = 256 * 1024;
constexpr MDB_dbi free_table = 0;
/// LMDB's own table, which lists the others. It also holds the commit record.
constexpr MDB_dbi main_table = 1;

errc code_of(int code) noexcept {
  switch (code) {
    case ENOSPC:
    case EDQUOT:
    case MDB_MAP_FULL: return errc::storage_full;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_BAD_TXN:
    case MDB_CURSOR_FULL:
    case MDB_INCOMPATIBLE:
    case MDB_NOTFOUND: return errc::corrupt;
    case MDB_VERSION_MISMATCH: return errc::version_mismatch;
    default: return errc::node_failed;
  }
}

bool disk_is_full(int descriptor) noexcept {
  struct statvfs stats{};
  if (fstatvfs(descriptor, &stats) != 0) return false;
  return stats.f_bavail * stats.f_frsize < full_below_bytes;
}

/// LMDB uses its lock file through a map, where a read error would be a signal. LMDB reports by itself if the
/// file cannot be opened. Call this before the process locks the file: closing it releases those locks.
Result<void> check_lock_file_is_readable(const std::string& folder) {
  const auto file = PageFile::open(folder + "/lock.mdb");
  if (!file) return {};
  std::vector<std::byte> bytes(std::min(file->size(), lmdb_lock_file_size));
  const auto got = file->read(0, bytes);
  if (got.error() != errc::node_failed) return {};
  return Error(errc::data_dir_unsupported,
               got.error().detail + "; it holds no data, so remove it while the directory is closed");
}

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

Result<std::unique_ptr<CommitCounter>> CommitCounter::map(const std::string& folder) {
  const std::string path = folder + "/lock.mdb";
  const Descriptor file(os::open_file(path, O_RDWR | O_CREAT));
  if (file.number() < 0) return read_error(errno, path);
  std::unique_ptr<CommitCounter> counter(new CommitCounter);
  void* const start = mmap(nullptr, sizeof(Header), PROT_READ | PROT_WRITE, MAP_SHARED, file.number(), 0);
  if (start == MAP_FAILED) return read_error(errno, path);
  counter->header_ = static_cast<Header*>(start);
  return counter;
}

CommitCounter::~CommitCounter() {
  if (header_ != nullptr) munmap(header_, sizeof(Header));
}

bool CommitCounter::is_at(std::uint64_t commit) const noexcept {
  return header_->magic == Header::lmdb_magic && header_->last_commit.load() == commit;
}

void CommitCounter::set(std::uint64_t commit) noexcept { header_->last_commit.store(commit); }

Error lmdb_error(int code, std::string_view what) {
  if (code == MDB_MAP_FULL || code == MDB_MAP_RESIZED) {
    return {code_of(code), fmt::format("{}: the data file has outgrown its memory map{}", what,
                                       os::limits_note({RLIMIT_AS, RLIMIT_FSIZE}))};
  }
  return {code_of(code), fmt::format("{}: {}", what, code > 0 ? os::error_text(code) : mdb_strerror(code))};
}

LmdbEnvironment::LmdbEnvironment(const Options& options)
    : keep_alive_(options.keep_alive),
      folder_(options.folder),
      check_directory_(options.check_directory),
      process_(getpid()),
      names_(options.tables_max + main_table + 1) {}

LmdbEnvironment::~LmdbEnvironment() {
  // In a fork the parent owns it: LMDB's lock file must not be touched from here.
  if (environment_ != nullptr && process_ == getpid()) mdb_env_close(environment_);
}

Result<std::shared_ptr<LmdbEnvironment>> LmdbEnvironment::open(const Options& options) {
  const std::string file = options.folder + "/data.mdb";
  auto guard = PageGuard::open(file, options.guard_map_size);
  if (!guard) return std::move(guard).error();
  if (*guard != nullptr && !PEERQ_PLANTED(checksum_skipped)) {
    if (auto good = (*guard)->check_start(options.check_all); !good) return std::move(good).error();
  }
  if (auto readable = check_lock_file_is_readable(options.folder); !readable)
    return std::move(readable).error();
  auto counter = CommitCounter::map(options.folder);
  if (!counter) return std::move(counter).error();
  auto opened = open_with(options, 0);
  if (!opened) return opened;
  (*opened)->commit_counter_ = std::move(*counter);
  (*opened)->check_readers();
  if (*guard == nullptr) guard = PageGuard::open(file, options.guard_map_size);
  if (!guard) return std::move(guard).error();
  (*opened)->guard_ = std::move(*guard);
  return opened;
}

Result<std::shared_ptr<LmdbEnvironment>> LmdbEnvironment::join(const Options& options) {
  // This closes a descriptor of the lock file, which would release the locks of a reader table.
  if (auto readable = check_lock_file_is_readable(options.folder); !readable)
    return std::move(readable).error();
  if (would_mapped_write_fail(options.folder + "/lock.mdb")) {
    // A caller that holds the directory's lock needs no protection from a writer.
    if (options.keep_alive != nullptr) return open_with(options, MDB_RDONLY | MDB_NOLOCK);
    return file_error(ENOSPC, options.folder + "/lock.mdb", "cannot be written");
  }
  auto readers = ReaderTable::join(options.folder);
  // Without a lock file there is no writer. LMDB would create one through a map, which raises SIGBUS if the
  // disk is full.
  const bool lmdb_locks = readers == nullptr && file_size(options.folder + "/lock.mdb") != 0;
  auto joined = open_with(options, lmdb_locks ? MDB_RDONLY : MDB_RDONLY | MDB_NOLOCK);
  if (joined) (*joined)->reader_table_ = std::move(readers);
  return joined;
}

Result<std::shared_ptr<LmdbEnvironment>> LmdbEnvironment::open_with(const Options& options, unsigned flags) {
  if (auto supported = check_lmdb_version(); !supported) return std::move(supported).error();
  // The owner comes first. If a failed allocation leaked the environment, the directory would stay locked.
  std::shared_ptr<LmdbEnvironment> opened(new LmdbEnvironment(options));
  int code = mdb_env_create(&opened->environment_);
  if (code != 0) return lmdb_error(code, options.folder);
  MDB_env* const environment = opened->environment_;
  mdb_env_set_maxdbs(environment, options.tables_max);
  mdb_env_set_maxreaders(environment, lmdb_readers_max);
  mdb_env_set_mapsize(environment, options.map_size);
  os::reserve_standard_descriptors();
  code = mdb_env_open(environment, options.folder.c_str(), MDB_NOTLS | flags, 0600);
  if (code != 0)
    return os::is_resource_error(code) ? read_error(code, options.folder) : lmdb_error(code, options.folder);
  mdb_env_get_fd(environment, &opened->descriptor_);
  fcntl(opened->descriptor_, F_SETFD, FD_CLOEXEC);  // LMDB sets it on all its descriptors but this one
  opened->place_ = FilePlace(opened->descriptor_, options.folder + "/data.mdb");
  MDB_stat stats{};
  mdb_env_stat(environment, &stats);
  opened->page_size_ = stats.ms_psize;
  for (const char* name : {"/data.mdb", "/lock.mdb"}) os::give_to_owner_of_parent(options.folder + name);
  return opened;
}

Result<void> LmdbEnvironment::made_by_this_process() const {
  if (process_ == getpid()) return {};
  return Error(errc::forked);
}

/// The directory comes first, because its replacement explains that of the files.
Result<void> LmdbEnvironment::check_not_removed() const {
  Result<void> present;
  if (check_directory_) present = check_directory_();
  if (present && dependency_ != nullptr) present = dependency_->check_not_removed();
  if (present) present = place_.check_not_removed();
  return present;
}

std::string LmdbEnvironment::current_folder() const {
  const auto path = place_.current_path();
  return path ? parent_of(*path) : folder_;
}

Result<LmdbTransaction> LmdbEnvironment::begin_write() {
  if (auto made = made_by_this_process(); !made) return std::move(made).error();
  MDB_txn* transaction = nullptr;
  const int code = mdb_txn_begin(environment_, nullptr, 0, &transaction);
  if (code != 0) return lmdb_error(code, folder_);
  LmdbTransaction begun(transaction);
  if (refuses_writes_)
    return Error(errc::node_failed, folder_ + ": an earlier write failed; check the disk and restart");
  return begun;
}

Result<LmdbTransaction> LmdbEnvironment::begin_read() const {
  if (auto made = made_by_this_process(); !made) return std::move(made).error();
  if (reader_table_ != nullptr) return begin_joined_read();
  MDB_txn* transaction = nullptr;
  const int code = mdb_txn_begin(environment_, nullptr, MDB_RDONLY, &transaction);
  if (code != 0) return lmdb_error(code, folder_);
  return LmdbTransaction(transaction);
}

/// Without the lock file, LMDB reads the newest meta page, which may still be in the middle of its write. It
/// is complete if its commit has been published, or if it is unchanged after a pause: its writer may have
/// died.
Result<LmdbTransaction> LmdbEnvironment::begin_joined_read() const {
  for (std::uint64_t previous = 0;;) {
    ReaderTable::Slot slot = reader_table_->take_slot();
    if (slot == nullptr) return lmdb_error(MDB_READERS_FULL, folder_);
    const std::uint64_t pinned = slot->commit;
    MDB_txn* transaction = nullptr;
    const int code = mdb_txn_begin(environment_, nullptr, MDB_RDONLY, &transaction);
    if (code != 0) return lmdb_error(code, folder_);
    LmdbTransaction reader(transaction, std::move(slot));
    const std::uint64_t commit = mdb_txn_id(transaction);
    if (reader_table_->last_commit() == pinned && (commit == pinned || commit == previous)) return reader;
    previous = commit;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

Result<MDB_dbi> LmdbEnvironment::table(const LmdbTransaction& transaction, const std::string& name,
                                       bool create) {
  MDB_dbi handle = 0;
  int code = mdb_dbi_open(transaction.get(), name.c_str(), 0, &handle);
  if (code == MDB_NOTFOUND && create) {
    code = mdb_dbi_open(transaction.get(), name.c_str(), MDB_CREATE, &handle);
    created_ = true;
  }
  if (code == MDB_NOTFOUND) return MDB_dbi{0};
  if (code != 0) return lmdb_error(code, folder_ + ", table " + name);
  names_[handle] = name;
  names_pending_end_ = std::max(names_pending_end_, handle + 1);
  return handle;
}

std::string LmdbEnvironment::commit_record(const LmdbTransaction& transaction, std::uint64_t contents) const {
  CommitRecord record;
  for (MDB_dbi handle = main_table + 1; handle < names_pending_end_; ++handle) {
    MDB_stat stats{};
    if (mdb_stat(transaction.get(), handle, &stats) != 0) continue;
    record.add_table(names_[handle], {.depth = static_cast<std::uint16_t>(stats.ms_depth),
                                      .branch_pages = stats.ms_branch_pages,
                                      .leaf_pages = stats.ms_leaf_pages,
                                      .overflow_pages = stats.ms_overflow_pages,
                                      .rows = stats.ms_entries});
  }
  return record.finish(mdb_txn_id(transaction.get()), contents);
}

Result<void> LmdbEnvironment::commit_opening(LmdbTransaction transaction, const Contents& contents) {
  if (created_) {
    // Only a new file lacks tables. If the file has a commit record, a table name is corrupt.
    MDB_val key = lmdb_value(as_bytes(commit_key));
    MDB_val value{};
    const int code = mdb_get(transaction.get(), main_table, &key, &value);
    if (code != MDB_NOTFOUND) return Error(errc::corrupt, folder_ + "/data.mdb: a table is missing");
    Error error;
    return commit(std::move(transaction), 0, error) == CommitOutcome::durable ? Result<void>()
                                                                              : Result<void>(error);
  }
  // The transaction changed nothing, but an abort would close the handles.
  if (const int code = mdb_txn_commit(transaction.release()); code != 0) return lmdb_error(code, folder_);
  names_end_.store(names_pending_end_, std::memory_order_release);
  auto reader = begin_read();
  if (!reader) return std::move(reader).error();
  const auto found = contents(*reader);
  if (!found) return found.error();
  const std::string expected = commit_record(*reader, *found);
  MDB_val key = lmdb_value(as_bytes(commit_key));
  MDB_val value{};
  const int code = mdb_get(reader->get(), main_table, &key, &value);
  const bool same = code == 0 && as_text(bytes_of(value)) == expected;
  if (same || PEERQ_PLANTED(checksum_skipped)) return {};
  return Error(errc::corrupt, folder_ + "/data.mdb: the tables do not match the checksum of the last commit");
}

CommitOutcome LmdbEnvironment::commit(LmdbTransaction transaction, std::uint64_t contents, Error& error) {
  const std::string record = commit_record(transaction, contents);
  MDB_val key = lmdb_value(as_bytes(commit_key));
  MDB_val value = lmdb_value(as_bytes(record));
  errno = 0;
  int code = mdb_put(transaction.get(), main_table, &key, &value, 0);
  if (code == 0) {
    code = mdb_txn_commit(transaction.release());  // durable: the data pages, then the meta page
  } else {
    transaction = LmdbTransaction();
  }
  if (code == 0) {
    names_end_.store(names_pending_end_, std::memory_order_release);
    auto present = check_not_removed();
    if (present) return CommitOutcome::durable;
    error = std::move(present).error();
    return CommitOutcome::failed;
  }
  // LMDB reports a short write as EIO, without an error from the system. The disk was full then, even if
  // another thread has freed space since.
  if (code == EIO && errno != EIO) code = ENOSPC;
  names_pending_end_ = names_end_.load(std::memory_order_relaxed);  // LMDB closed the new tables' handles
  error = lmdb_error(code, folder_);
  // LMDB writes data pages, syncs them, then writes the meta page through a synchronous descriptor. A failure
  // at the last step poisons the environment (mdb_env_write_meta sets MDB_FATAL_ERROR); at an earlier one no
  // page that anything refers to was touched, and the transaction was aborted.
  MDB_txn* probe = nullptr;
  if (mdb_txn_begin(environment_, nullptr, 0, &probe) != 0) return CommitOutcome::failed;
  mdb_txn_abort(probe);
  const bool full = code_of(code) == errc::storage_full || (code == EIO && disk_is_full(descriptor_));
  return full ? CommitOutcome::full : CommitOutcome::failed;
}

Result<std::vector<PageTree>> LmdbEnvironment::trees(std::uint64_t commit) const {
  auto named = guard_->trees(commit);
  if (!named) return std::move(named).error();
  std::vector<PageTree> out(names_.size());
  const MDB_dbi end = names_end_.load(std::memory_order_acquire);
  for (MDB_dbi handle = main_table + 1; handle < end; ++handle) {
    const auto at = named->find(names_[handle]);
    if (at != named->end()) out[handle] = at->second;
  }
  return out;
}

Result<LmdbPages> LmdbEnvironment::pages(const LmdbTransaction& transaction) const {
  LmdbPages out;
  out.size = page_size_;
  std::uint64_t used = 2;  // the meta pages
  const MDB_dbi end = std::max(names_end_.load(std::memory_order_acquire), main_table + 1);
  for (MDB_dbi handle = 0; handle < end; ++handle) {  // 0 and 1 are LMDB's own
    MDB_stat stats{};
    if (mdb_stat(transaction.get(), handle, &stats) != 0) continue;
    used += stats.ms_branch_pages + stats.ms_leaf_pages + stats.ms_overflow_pages;
  }
  MDB_envinfo info{};
  if (const int code = mdb_env_info(environment_, &info); code != 0) return lmdb_error(code, folder_);
  out.end_bytes = (info.me_last_pgno + 1) * page_size_;
  out.live_bytes = std::min(out.end_bytes, used * page_size_);
  return out;
}

std::uint64_t LmdbEnvironment::last_commit() const noexcept {
  MDB_envinfo info{};
  return mdb_env_info(environment_, &info) == 0 ? info.me_last_txnid : 0;
}

Result<std::uint64_t> LmdbEnvironment::freed_since(std::uint64_t commit) const {
  auto reader = begin_read();
  if (!reader) return std::move(reader).error();
  LmdbCursor cursor;
  int code = cursor.open(reader->get(), free_table);
  // Free lists are keyed by commit id. Each is a count followed by the page numbers.
  auto number = static_cast<std::size_t>(commit);
  MDB_val key{sizeof(number), &number};
  MDB_val value{};
  std::uint64_t pages = 0;
  if (code == 0) code = mdb_cursor_get(cursor.get(), &key, &value, MDB_SET_RANGE);
  while (code == 0) {
    pages += page_number_at<std::uint64_t>(static_cast<const std::byte*>(value.mv_data));
    code = mdb_cursor_get(cursor.get(), &key, &value, MDB_NEXT);
  }
  if (code != MDB_NOTFOUND) return lmdb_error(code, folder_);
  return pages * page_size_;
}

void LmdbEnvironment::check_readers() noexcept {
  int dead = 0;
  mdb_reader_check(environment_, &dead);
}

}  // namespace peerq::storage
