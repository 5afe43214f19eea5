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

Error locked_error(const std::string& directory, int holder) {
  if (holder == getpid()) {
    return {errc::data_dir_locked,
            fmt::format("{} is already open in this process ({}); close that node first", directory, holder)};
  }
  std::string detail = holder == 0 ? directory + " is locked by another process"
                                   : fmt::format("{} is locked by process {}", directory, holder);
  if (has_exited(holder)) detail += " of another PID namespace, or by a child that outlived that process";
  return {errc::data_dir_locked, detail + "; stop that process or use another directory"};
}

}  // namespace

DirectoryLock::DirectoryLock(Descriptor file)
    : file_(std::move(file)), close_on_fork_(file_.number()), process_(getpid()) {}

DirectoryLock::~DirectoryLock() {
  // Closing is not enough while a new child still shares the open file. That child must not unlock it.
  if (process_ == getpid()) flock(file_.number(), LOCK_UN);
}

Result<std::shared_ptr<DirectoryLock>> DirectoryLock::take(const std::string& directory) {
  const std::string path = directory + "/LOCK";
  const int descriptor = os::open_file(path, O_RDWR | O_CREAT);
  if (descriptor < 0) return file_error(errno, path, "cannot be opened");
  std::shared_ptr<DirectoryLock> lock(new DirectoryLock(Descriptor(descriptor)));
  // flock, not fcntl: it also excludes a second opener in this process, and it is what every version uses.
  const auto deadline = std::chrono::steady_clock::now() + orphaned_lock_wait;
  while (flock(descriptor, LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return file_error(errno, path, "cannot be locked");
    const int holder = last_holder(directory);
    if (!has_exited(holder) || std::chrono::steady_clock::now() >= deadline)
      return locked_error(directory, holder);
    std::this_thread::sleep_for(orphaned_lock_poll);
  }
  // The process id is only informative, so a write that fails on a full disk is ignored.
  const std::string holder = fmt::format("{}\n", getpid());
  if (ftruncate(descriptor, 0) == 0) {
    [[maybe_unused]] const ssize_t written = pwrite(descriptor, holder.data(), holder.size(), 0);
  }
  return lock;
}

int DirectoryLock::last_holder(const std::string& directory) {
  const std::string text = read_short_file(directory + "/LOCK").value_or("");
  int process = 0;
  std::from_chars(text.data(), text.data() + text.size(), process);
  return process;
}

}  // namespace peerq::storage
