#include "adapters/storage/disk/path_watch.hpp"

#include <pthread.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <climits>

#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

std::atomic<int>& inotify_instance_count() {
  static std::atomic<int> count{0};
  [[maybe_unused]] static const int registered = ::pthread_atfork(nullptr, nullptr, [] { count = 0; });
  return count;
}

}  // namespace

InotifyInstance::~InotifyInstance() {
  descriptor_ = {};
  if (process_ == ::getpid()) --inotify_instance_count();
}

bool InotifyInstance::open(int flags) {
  if (descriptor_) return true;
  std::atomic<int>& count = inotify_instance_count();
  // If the system refuses, this object keeps its place in the share for the next attempt.
  for (int seen = count; process_ == 0;) {
    if (seen >= per_process_max) return false;
    if (count.compare_exchange_weak(seen, seen + 1)) process_ = ::getpid();
  }
  os::reserve_standard_descriptors();
  descriptor_ = os::Descriptor::closed_on_fork([flags] { return inotify_init1(flags | IN_CLOEXEC); });
  return static_cast<bool>(descriptor_);
}

/// A folder cannot be removed or replaced while it has the file, so only its renames matter. The folders are
/// watched from the top, so that none can move unnoticed while the next is looked up.
bool PathEvents::watch(const std::string& file) {
  if (!file.starts_with('/')) return false;
  const std::lock_guard lock(mutex_);
  if (!inotify_.open(IN_NONBLOCK)) return false;
  const auto add = [this](const std::string& path, std::uint32_t mask) {
    return inotify_add_watch(inotify_.descriptor(), path.c_str(), mask | IN_MOVE_SELF | IN_DONT_FOLLOW) >= 0;
  };
  for (auto end = file.find('/', 1); end != std::string::npos; end = file.find('/', end + 1)) {
    if (!add(file.substr(0, end), IN_ONLYDIR)) return false;
  }
  // The removal of an open file is reported as a change of its number of links.
  struct stat status{};
  return add(file, IN_ATTRIB) && lstat(file.c_str(), &status) == 0 && S_ISREG(status.st_mode);
}

std::uint64_t PathEvents::count() noexcept {
  const std::lock_guard lock(mutex_);
  if (inotify_.descriptor() < 0) return count_;
  std::array<char, sizeof(inotify_event) + NAME_MAX + 1> events;
  while (::read(inotify_.descriptor(), events.data(), events.size()) > 0) ++count_;
  if (errno != EAGAIN) ++count_;  // events may be waiting
  return count_;
}

bool PathWatch::is_unchanged(std::chrono::steady_clock::time_point now) noexcept {
  if (!is_watching_ || now >= next_look_up_) return false;
  is_watching_ = events_->count() == events_seen_;
  return is_watching_;
}

/// After a rename this fails, because nothing reports a new file at the old path.
void PathWatch::maybe_start_watching() {
  if (is_watching_ || events_ == nullptr || ++unwatched_look_ups_ < look_ups_before_watching) return;
  unwatched_look_ups_ = 0;
  events_seen_ = events_->count();
  is_watching_ =
      std::ranges::all_of(files_, [this](const std::string& file) { return events_->watch(file); });
}

}  // namespace peerq::storage
