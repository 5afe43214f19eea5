#pragma once
// Saves a busy commit the look-ups of its files' paths (S89). They take a tenth of its time on a fast disk.
//
// A commit checks four paths: the directory and its three data files. With inotify, that takes one system
// call instead of four. None of the checks implies another: if the files are moved or linked into a new
// directory at the same path, they are all in place, but the locks have stayed with the old directory.

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "os/descriptor.hpp"

namespace peerq::storage {

/// One of the process's inotify instances. A user may have only 128 by default, which other programs need
/// too, so peerq takes at most `per_process_max`. **Thread** one at a time.
class InotifyInstance {
 public:
  static constexpr int per_process_max = 16;

  InotifyInstance() = default;
  InotifyInstance(const InotifyInstance&) = delete;
  InotifyInstance& operator=(const InotifyInstance&) = delete;
  ~InotifyInstance();

  /// Creates the instance unless it exists. Returns false if none is available.
  bool open(int flags);
  /// Negative until `open` has succeeded.
  int descriptor() const noexcept { return descriptor_.number(); }

 private:
  os::Descriptor descriptor_;
  /// The process whose share includes this instance, or 0. A forked child starts with a share of its own.
  pid_t process_ = 0;
};

/// Counts removals and renames with inotify. A user has few inotify instances, so all journals of a directory
/// share one, which is created by the first `watch`. **Thread** any.
class PathEvents {
 public:
  /// Watches a file and every folder above it. Returns false if the path is relative, has a symbolic link or
  /// does not exist, or if the system refuses, as it does for a folder that may not be read.
  bool watch(const std::string& file);
  /// A number that has grown by the time a removal or a rename of anything watched returns. It can also grow
  /// for other reasons.
  std::uint64_t count() noexcept;

 private:
  std::mutex mutex_;
  InotifyInstance inotify_;
  std::uint64_t count_ = 0;
};

/// Tells with one system call that some files are still at their paths. **Thread** one at a time.
class PathWatch {
 public:
  /// Watching starts, or starts again, after this many look-ups. Closing an inotify instance takes
  /// milliseconds, which a short-lived process would not gain back.
  static constexpr int look_ups_before_watching = 64;
  /// inotify does not report a mount, so the paths are looked up this often in any case.
  static constexpr std::chrono::milliseconds look_up_interval{100};

  /// Without `events`, nothing is watched.
  explicit PathWatch(std::shared_ptr<PathEvents> events = nullptr, std::vector<std::string> files = {})
      : events_(std::move(events)), files_(std::move(files)) {}

  /// Returns the result of `look_up`, which must fail if a file was removed or replaced. Returns success
  /// without calling it if nothing has happened to the paths since it last succeeded.
  template <class LookUp>
  auto check(LookUp look_up, std::chrono::steady_clock::time_point now) -> decltype(look_up()) {
    if (is_unchanged(now)) return {};
    // First, so that a change is either found by the look-up or reported afterwards.
    maybe_start_watching();
    auto present = look_up();
    next_look_up_ = present ? now + look_up_interval : now;
    return present;
  }

 private:
  bool is_unchanged(std::chrono::steady_clock::time_point now) noexcept;
  void maybe_start_watching();

  std::shared_ptr<PathEvents> events_;
  std::vector<std::string> files_;
  /// Whether all files were at their paths, and watched, when `events_` counted `events_seen_`.
  bool is_watching_ = false;
  std::uint64_t events_seen_ = 0;
  int unwatched_look_ups_ = 0;
  std::chrono::steady_clock::time_point next_look_up_;
};

}  // namespace peerq::storage
