#include "api/open/directory_watch.hpp"

#include <sys/inotify.h>
#include <unistd.h>

#include <array>
#include <exception>
#include <utility>

#include "os/descriptors.hpp"
#include "os/threads.hpp"

namespace peerq::detail {

namespace {

/// An immediate repair would make `rm -r` of the whole directory fail. The thread also begins with this
/// pause, so that a short command does not use inotify, which takes milliseconds to close.
constexpr std::chrono::milliseconds file_repair_delay{250};
constexpr std::chrono::milliseconds unwatched_check_interval{1'000};

}  // namespace

DirectoryWatch::DirectoryWatch(std::string directory, std::function<bool()> needs_repair,
                               std::function<void()> repair)
    : directory_(std::move(directory)),
      needs_repair_(std::move(needs_repair)),
      repair_(std::move(repair)),
      thread_(os::start_thread("peerq-watch", [this] { run(); })) {}

void DirectoryWatch::stop() noexcept {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
    // This causes an event, which ends `await_event`.
    if (subscription_ >= 0) ::inotify_rm_watch(events_.number(), subscription_);
  }
  stopped_.notify_one();
  thread_.join();
}

void DirectoryWatch::run() {
  bool is_subscribed = true;
  bool is_damaged = false;
  while (pause(is_subscribed ? file_repair_delay : unwatched_check_interval)) {
    try {
      if (is_damaged) repair_();
      do {
        is_subscribed = subscribe();
        is_damaged = needs_repair_();
      } while (is_subscribed && !is_damaged && await_event());
    } catch (const std::exception&) {
      is_damaged = false;  // memory is short, so check again after the pause
    }
  }
}

bool DirectoryWatch::pause(std::chrono::milliseconds time) {
  std::unique_lock lock(mutex_);
  return !stopped_.wait_for(lock, time, [this] { return is_stopped_; });
}

/// Called before every wait, because the kernel ends the subscription when the directory is removed.
bool DirectoryWatch::subscribe() {
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return false;
  if (events_.number() < 0) {
    os::reserve_standard_descriptors();
    close_on_fork_ = os::CloseOnFork::of_new([] { return ::inotify_init1(IN_CLOEXEC); });
    events_ = storage::Descriptor(close_on_fork_.descriptor());
  }
  subscription_ = ::inotify_add_watch(events_.number(), directory_.c_str(), IN_DELETE | IN_MOVE);
  return subscription_ >= 0;
}

bool DirectoryWatch::await_event() const {
  std::array<char, 4096> ignored{};
  return ::read(events_.number(), ignored.data(), ignored.size()) > 0;
}

}  // namespace peerq::detail
