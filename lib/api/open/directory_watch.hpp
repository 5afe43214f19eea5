#pragma once
// Notices that files of a directory were removed or replaced, without polling.

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>

#include "os/close_on_fork.hpp"
#include "storage/disk/files.hpp"

namespace peerq::detail {

/// A thread that calls `needs_repair` after each removal or rename in the directory, and `repair` a moment
/// after each time that it has returned true. Where inotify is not available, it checks every second.
class DirectoryWatch {
 public:
  /// **Errors** as for `std::thread`.
  DirectoryWatch(std::string directory, std::function<bool()> needs_repair, std::function<void()> repair);
  DirectoryWatch(const DirectoryWatch&) = delete;
  DirectoryWatch& operator=(const DirectoryWatch&) = delete;
  ~DirectoryWatch() { stop(); }

  /// Returns when the thread has ended.
  void stop() noexcept;

 private:
  void run();
  /// Each returns false if it has failed, or if the thread must stop.
  bool pause(std::chrono::milliseconds time);
  bool subscribe();
  bool await_event() const;

  const std::string directory_;
  const std::function<bool()> needs_repair_;
  const std::function<void()> repair_;

  /// Guards changes of the fields below, except `thread_`.
  std::mutex mutex_;
  std::condition_variable stopped_;
  bool is_stopped_ = false;
  storage::Descriptor events_;
  os::CloseOnFork close_on_fork_;
  /// Inotify's number for the directory; negative if there is none.
  int subscription_ = -1;
  std::thread thread_;
};

}  // namespace peerq::detail
