#include "adapters/storage/directory_lock.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <pthread.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <csignal>
#include <map>
#include <thread>
#include <utility>

namespace peerq::storage {

namespace {

/// A child shares its parent's lock from `fork` until it first runs, or from `posix_spawn` until its `exec`.
/// If the parent has died, that is worth waiting for.
constexpr auto orphaned_lock_wait = std::chrono::seconds(1);
constexpr auto orphaned_lock_poll = std::chrono::milliseconds(5);

/// The marks besides `Sharing` and `HostMark`. They lie apart, because adjacent locks would merge. A system
/// that refuses them is still usable, with the `flock` and `has_unmarked_node`.
constexpr off_t claim_byte = 8;
constexpr off_t holder_byte = 10;
constexpr off_t reader_byte = 12;

constexpr std::size_t lock_text_max = 4096;

/// The locks that this process holds, by their directories. A forked child starts with none.
class HeldLocks {
 public:
  static void add(FileIdentity directory, const std::shared_ptr<DirectoryLock>& lock) {
    const std::lock_guard guard(instance().mutex_);
    if (std::exchange(instance().is_inherited_, false)) instance().locks_.clear();
    std::erase_if(instance().locks_, [](const auto& entry) { return entry.second.expired(); });
    instance().locks_[directory] = lock;
  }

  static std::shared_ptr<DirectoryLock> find(FileIdentity directory) {
    const std::lock_guard guard(instance().mutex_);
    if (instance().is_inherited_) return nullptr;
    const auto found = instance().locks_.find(directory);
    return found == instance().locks_.end() ? nullptr : found->second.lock();
  }

 private:
  /// Never destroyed: a node may outlive the static objects.
  static HeldLocks& instance() {
    static HeldLocks* const held = [] {
      auto* const created = new HeldLocks;
      ::pthread_atfork([] { instance().mutex_.lock(); }, [] { instance().mutex_.unlock(); }, enter_child);
      return created;
    }();
    return *held;
  }

  /// Runs in the child of a multithreaded process, so it must not use the allocator.
  static void enter_child() noexcept {
    instance().is_inherited_ = true;
    instance().mutex_.unlock();
  }

  std::mutex mutex_;
  bool is_inherited_ = false;
  std::map<FileIdentity, std::weak_ptr<DirectoryLock>> locks_;
};

bool has_exited(int process) noexcept { return process > 0 && kill(process, 0) != 0 && errno == ESRCH; }

/// The length of the marked range that covers this byte; 0 if there is none.
off_t locked_length(const std::string& directory, off_t byte) {
  auto lock = LockableFile(directory, O_RDONLY | O_DIRECTORY).other_lock(byte);
  if (!lock) lock = LockableFile(directory + "/LOCK", O_RDONLY).other_lock(byte);
  return lock ? lock->l_len : 0;
}

void mark_sharing(const LockableFile& file, Sharing sharing) noexcept {
  if (sharing != Sharing::none) file.lock_bytes(F_RDLCK, 0, static_cast<off_t>(sharing));
}

/// Earlier releases do not mark the directory, so without its LOCK such a node shows only by LMDB's lock. A
/// backup that outlives its node holds that too, but then LOCK names another process.
/// The same holds for a node whose mark was refused.
bool has_unmarked_node(const std::string& directory) {
  // Closing the file would release the locks of a node in this process.
  if (DirectoryLock::held_here(directory) != nullptr) return true;
  const auto lock = LockableFile(directory + "/log/lock.mdb", O_RDONLY).other_lock(0);
  if (!lock || lock->l_pid < 0) return false;  // the lock of a `ReaderTable` has no process
  const int holder = DirectoryLock::last_holder(directory);
  return holder == 0 || holder == lock->l_pid;
}

/// Whether the holder is likely to be gone in a moment. A client tries again by itself.
bool is_worth_waiting(const std::string& directory, int holder, Sharing taker) {
  if (taker == Sharing::client) return false;
  // A client may hold the lock for an instant before it notices the claim.
  return has_exited(holder) ||
         (taker == Sharing::node && DirectoryLock::sharing_of(directory) != Sharing::node);
}

Error locked_error(const std::string& directory, int holder) {
  const bool is_shared = DirectoryLock::sharing_of(directory) != Sharing::none;
  const bool is_held_here = DirectoryLock::held_here(directory) != nullptr;
  if (is_held_here) holder = getpid();
  if (is_held_here && !is_shared) {
    return {errc::data_dir_locked,
            fmt::format("{} is already open in this process ({}); close that node first", directory, holder)};
  }
  std::string detail = holder == 0 ? directory + " is locked by another process"
                                   : fmt::format("{} is locked by process {}", directory, holder);
  if (has_exited(holder)) detail += " of another PID namespace, or by a child that outlived that process";
  if (holder == getpid() && !is_held_here) detail += " of another PID namespace, or by a salvage";
  detail += is_shared ? ", which shares it; meanwhile only Client::open and peerq --dir can use it"
                      : ", which does not share it; to allow other processes, it must use Client::open or "
                        "NodeOptions::shared";
  return {errc::data_dir_locked, std::move(detail)};
}

}  // namespace

DirectoryLock::DirectoryLock(std::string directory, int flags, Sharing sharing)
    : directory_(std::move(directory)),
      sharing_(sharing),
      file_(std::make_unique<LockableFile>(directory_ + "/LOCK", flags)),
      folder_(directory_, O_RDONLY | O_DIRECTORY) {}

Result<std::shared_ptr<DirectoryLock>> DirectoryLock::take(const std::string& directory, Sharing sharing,
                                                           const std::stop_token& stop) {
  if (auto checked = check_links(directory); !checked) return std::move(checked).error();
  std::shared_ptr<DirectoryLock> lock(new DirectoryLock(directory, O_RDWR | O_CREAT, sharing));
  if (const int code = lock->file_->open_error(); code != 0)
    return file_error(code, directory + "/LOCK", "cannot be opened");
  if (const int code = lock->folder_.open_error(); code != 0)
    return file_error(code, directory, "cannot be opened");
  const auto identity = lock->folder_.identity();
  if (!identity) return file_error(errno, directory, "cannot be read");
  const auto deadline = std::chrono::steady_clock::now() + orphaned_lock_wait;
  for (;;) {
    const auto is_taken = lock->try_lock();
    if (!is_taken) return is_taken.error();
    if (*is_taken) break;
    const int holder = last_holder(directory);
    if (!is_worth_waiting(directory, holder, sharing) || std::chrono::steady_clock::now() >= deadline)
      return locked_error(directory, holder);
    if (stop.stop_requested())
      return Error(errc::cancelled, "stopped while waiting for the lock of " + directory);
    std::this_thread::sleep_for(orphaned_lock_poll);
  }
  mark_sharing(lock->folder_, sharing);
  mark_sharing(*lock->file_, sharing);
  if (sharing == Sharing::client && is_claimed(directory))
    return Error(errc::data_dir_locked, directory + " is about to be opened by a node");
  HeldLocks::add(*identity, lock);
  lock->set_notice({});
  return lock;
}

Result<bool> DirectoryLock::try_lock() {
  const int code = file_->lock_file(LOCK_EX);
  if (code == EWOULDBLOCK) return false;
  if (code != 0) return file_error(code, directory_ + "/LOCK", "cannot be locked");
  mark_error_ = 0;
  if (!folder_.lock_bytes(F_RDLCK, holder_byte)) mark_error_ = errno;
  if (!folder_.other_lock(holder_byte) && !folder_.other_lock(reader_byte) && !has_unmarked_node(directory_))
    return true;
  folder_.unlock();
  file_->unlock();
  return false;
}

Result<std::shared_ptr<void>> DirectoryLock::take_for_reading(const std::string& directory) {
  if (auto checked = check_links(directory); !checked) return std::move(checked).error();
  const std::shared_ptr<DirectoryLock> lock(new DirectoryLock(directory, O_RDONLY));
  if (lock->file_->open_error() == EACCES) return file_error(EACCES, directory + "/LOCK", "cannot be opened");
  lock->folder_.lock_bytes(F_RDLCK, reader_byte);
  if (lock->file_->lock_file(LOCK_SH) == EWOULDBLOCK || lock->folder_.other_lock(holder_byte) ||
      has_unmarked_node(directory))
    return Error(errc::data_dir_locked, directory + " is in use; stop its node first");
  return std::shared_ptr<void>(lock);
}

std::shared_ptr<void> DirectoryLock::claim(const std::string& directory) {
  std::shared_ptr<DirectoryLock> lock(new DirectoryLock(directory, O_RDONLY));
  lock->folder_.lock_bytes(F_RDLCK, claim_byte);
  lock->file_->lock_bytes(F_RDLCK, claim_byte);
  return lock;
}

std::shared_ptr<void> DirectoryLock::mark(const std::string& directory, HostMark mark) {
  auto folder = std::make_shared<LockableFile>(directory, O_RDONLY | O_DIRECTORY);
  if (!folder->lock_bytes(F_RDLCK, static_cast<off_t>(mark))) return nullptr;
  return folder;
}

std::shared_ptr<DirectoryLock> DirectoryLock::held_here(const std::string& directory) {
  const auto identity = file_identity(directory);
  return identity ? HeldLocks::find(*identity) : nullptr;
}

Sharing DirectoryLock::sharing_of(const std::string& directory) {
  const off_t length = locked_length(directory, 0);
  if (length == 0) return Sharing::none;
  return length == static_cast<off_t>(Sharing::client) ? Sharing::client : Sharing::node;
}

bool DirectoryLock::is_claimed(const std::string& directory) {
  return locked_length(directory, claim_byte) != 0;
}

bool DirectoryLock::has_mark(const std::string& directory, HostMark mark) {
  return locked_length(directory, static_cast<off_t>(mark)) != 0;
}

int DirectoryLock::last_holder(const std::string& directory) {
  const std::string text = read_short_file(directory + "/LOCK").value_or("");
  int process = 0;
  std::from_chars(text.data(), text.data() + text.size(), process);
  return process;
}

std::string DirectoryLock::notice_of(const std::string& directory) {
  const std::string text = read_short_file(directory + "/LOCK", lock_text_max).value_or("");
  const std::size_t line_end = text.find('\n');
  return line_end == std::string::npos ? std::string() : text.substr(line_end + 1);
}

/// The text of LOCK is only informative, so a write that fails on a full disk is ignored.
void DirectoryLock::set_notice(std::string_view notice) {
  const std::string text = fmt::format("{}\n{}", getpid(), notice);
  const std::lock_guard guard(mutex_);
  const ssize_t written = pwrite(file_->descriptor(), text.data(), text.size(), 0);
  [[maybe_unused]] const int failed = ftruncate(file_->descriptor(), std::max<ssize_t>(written, 0));
}

bool DirectoryLock::has_file() const {
  const std::lock_guard guard(mutex_);
  return file_->identity() == file_identity(directory_ + "/LOCK");
}

Result<void> DirectoryLock::restore_file() {
  const std::string path = directory_ + "/LOCK";
  auto file = std::make_unique<LockableFile>(path, O_RDWR | O_CREAT | O_NOFOLLOW);
  if (const int code = file->open_error(); code != 0) return file_error(code, path, "cannot be opened");
  const int code = file->lock_file(LOCK_EX);
  if (code == EWOULDBLOCK) {
    return Error(errc::data_dir_locked,
                 path +
                     " was replaced, and another process has locked it; if that is an earlier release of "
                     "peerq, stop it at once");
  }
  if (code != 0) return file_error(code, path, "cannot be locked");
  mark_sharing(*file, sharing_);
  {
    const std::lock_guard guard(mutex_);
    file_.swap(file);
  }
  set_notice({});
  return {};
}

HeldDirectory::HeldDirectory(std::string path)
    : path_(std::move(path)), lock_(DirectoryLock::held_here(path_)) {}

Result<void> HeldDirectory::check_not_replaced() const {
  const auto lock = lock_.lock();
  if (lock == nullptr || !lock->place().is_replaced()) return {};
  return Error(errc::node_failed, path_ + " was replaced by another directory while it was open");
}

PathWatch HeldDirectory::watch(std::vector<std::string> files) const {
  const auto lock = lock_.lock();
  const auto is_inside = [&lock](const std::string& file) {
    return file.starts_with(lock->directory() + "/");
  };
  if (lock == nullptr || !std::ranges::all_of(files, is_inside)) return PathWatch();
  return PathWatch(lock->path_events(), std::move(files));
}

Result<std::string> HeldDirectory::locate() const {
  const auto lock = lock_.lock();
  if (lock == nullptr) return path_;
  if (auto kept = check_not_replaced(); !kept) return std::move(kept).error();
  if (auto path = lock->place().current_path()) return std::move(*path);
  return Error(errc::node_failed, path_ + " was removed or has become inaccessible while it was open");
}

}  // namespace peerq::storage
