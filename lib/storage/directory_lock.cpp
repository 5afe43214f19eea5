#include "storage/directory_lock.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <chrono>
#include <csignal>
#include <thread>
#include <utility>

#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

/// A child shares its parent's lock from `fork` until it first runs, or from `posix_spawn` until its `exec`.
/// If the parent has died, that is worth waiting for.
constexpr auto orphaned_lock_wait = std::chrono::seconds(1);
constexpr auto orphaned_lock_poll = std::chrono::milliseconds(5);

bool has_exited(int process) noexcept { return process > 0 && kill(process, 0) != 0 && errno == ESRCH; }

/// A holder locks the first bytes; see `Sharing`.
constexpr off_t claim_byte = 8;

/// A length of 0 means all bytes.
struct flock byte_range(short type, off_t start, off_t length) noexcept {
  struct flock range {};
  range.l_type = type;
  range.l_whence = SEEK_SET;
  range.l_start = start;
  range.l_len = length;
  return range;
}

/// A failure is ignored: others then take the holder for one that does not share.
void set_byte_lock(int descriptor, struct flock range) noexcept { fcntl(descriptor, F_OFD_SETLK, &range); }

/// The length of the locked range that covers this byte; 0 if there is none.
off_t locked_length(const std::string& directory, off_t byte) {
  const Descriptor file(os::open_file(directory + "/LOCK", O_RDONLY));
  struct flock range = byte_range(F_WRLCK, byte, 1);
  if (file.number() < 0 || fcntl(file.number(), F_OFD_GETLK, &range) != 0) return 0;
  return range.l_type == F_UNLCK ? 0 : range.l_len;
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
  if (holder == getpid() && !is_shared) {
    return {errc::data_dir_locked,
            fmt::format("{} is already open in this process ({}); close that node first", directory, holder)};
  }
  std::string detail = holder == 0 ? directory + " is locked by another process"
                                   : fmt::format("{} is locked by process {}", directory, holder);
  if (has_exited(holder)) detail += " of another PID namespace, or by a child that outlived that process";
  detail += is_shared ? ", which shares it; meanwhile only Client::open and peerq --dir can use it"
                      : ", which does not share it; to allow other processes, it must use Client::open or "
                        "NodeOptions::shared";
  return {errc::data_dir_locked, std::move(detail)};
}

}  // namespace

DirectoryLock::DirectoryLock(const std::string& path, int flags)
    : close_on_fork_(os::CloseOnFork::of_new([&] { return os::open_file(path, flags); })),
      process_(getpid()) {
  file_ = Descriptor(close_on_fork_.descriptor());
}

DirectoryLock::~DirectoryLock() {
  // Closing is not enough while a new child still shares the open file. That child must not unlock it.
  if (process_ != getpid() || file_.number() < 0) return;
  flock(file_.number(), LOCK_UN);
  set_byte_lock(file_.number(), byte_range(F_UNLCK, 0, 0));
}

Result<std::shared_ptr<DirectoryLock>> DirectoryLock::take(const std::string& directory, Sharing sharing) {
  const std::string path = directory + "/LOCK";
  std::shared_ptr<DirectoryLock> lock(new DirectoryLock(path, O_RDWR | O_CREAT));
  const int descriptor = lock->file_.number();
  if (descriptor < 0) return file_error(errno, path, "cannot be opened");
  // flock, not fcntl: it also excludes a second opener in this process, and it is what every version uses.
  const auto deadline = std::chrono::steady_clock::now() + orphaned_lock_wait;
  while (flock(descriptor, LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return file_error(errno, path, "cannot be locked");
    const int holder = last_holder(directory);
    if (!is_worth_waiting(directory, holder, sharing) || std::chrono::steady_clock::now() >= deadline)
      return locked_error(directory, holder);
    std::this_thread::sleep_for(orphaned_lock_poll);
  }
  if (sharing != Sharing::none)
    set_byte_lock(descriptor, byte_range(F_RDLCK, 0, static_cast<off_t>(sharing)));
  if (sharing == Sharing::client && is_claimed(directory))
    return Error(errc::data_dir_locked, directory + " is about to be opened by a node");
  // The process id is only informative, so a write that fails on a full disk is ignored.
  const std::string holder = fmt::format("{}\n", getpid());
  if (ftruncate(descriptor, 0) == 0) {
    [[maybe_unused]] const ssize_t written = pwrite(descriptor, holder.data(), holder.size(), 0);
  }
  return lock;
}

std::shared_ptr<void> DirectoryLock::claim(const std::string& directory) {
  std::shared_ptr<DirectoryLock> lock(new DirectoryLock(directory + "/LOCK", O_RDONLY));
  if (lock->file_.number() < 0) return nullptr;
  set_byte_lock(lock->file_.number(), byte_range(F_RDLCK, claim_byte, 1));
  return lock;
}

Sharing DirectoryLock::sharing_of(const std::string& directory) {
  const off_t length = locked_length(directory, 0);
  if (length == 0) return Sharing::none;
  return length == static_cast<off_t>(Sharing::client) ? Sharing::client : Sharing::node;
}

bool DirectoryLock::is_claimed(const std::string& directory) {
  return locked_length(directory, claim_byte) != 0;
}

int DirectoryLock::last_holder(const std::string& directory) {
  const std::string text = read_short_file(directory + "/LOCK").value_or("");
  int process = 0;
  std::from_chars(text.data(), text.data() + text.size(), process);
  return process;
}

}  // namespace peerq::storage
