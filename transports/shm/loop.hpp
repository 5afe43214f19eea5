#pragma once
// The transport's event loop. Its thread waits for descriptors, timers and tasks, and polls the busy
// connections.
//
// Polling a busy connection needs no system call on either side. When the connection becomes idle, the thread
// keeps polling it briefly if that has recently been successful. Then the connection sets its sleep flag, and
// the remote side wakes it with an event.

#include <sys/epoll.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "os/descriptor.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::shm {

/// Decides whether an idle thread spins briefly before it sleeps. A wake-up costs both sides some
/// microseconds, but unsuccessful spinning takes a processor from other work. **Thread** one.
class SpinPolicy {
 public:
  using Clock = std::chrono::steady_clock;

  /// Pass false on a machine with one processor.
  explicit SpinPolicy(bool spinning) noexcept : spinning_(spinning) {}

  /// Call it after a poll that found no work. Returns whether to poll again immediately.
  bool should_spin(Clock::time_point now) noexcept {
    if (!is_waiting_) {
      is_waiting_ = true;
      since_ = now;
    }
    return spinning_ && credit_ > 0 && now - since_ < limit;
  }

  /// Records that work was found. A short idle period counts in favour of spinning, and a long one against
  /// it.
  void record_work(Clock::time_point now) noexcept {
    if (!is_waiting_) return;
    is_waiting_ = false;
    credit_ = now - since_ < limit ? std::min(credit_ + 1, credit_max) : std::max(credit_ - 1, 0);
  }

 private:
  static constexpr auto limit = std::chrono::microseconds(50);
  static constexpr int credit_max = 4;

  bool spinning_;
  bool is_waiting_ = false;
  Clock::time_point since_{};
  int credit_ = 0;
};

using Clock = std::chrono::steady_clock;

/// An event source: a listener, a handshake or a link. The loop makes all calls on its own thread.
class Source {
 public:
  virtual ~Source() = default;
  /// Reports the epoll `events` of one of the source's descriptors.
  virtual void on_event(int descriptor, std::uint32_t events) = 0;
  virtual void on_timer() {}
  /// Does the work that is ready, and returns whether there was any.
  virtual bool poll() { return false; }
  /// Requests an event for when there is new work. Returns false if there is work already.
  virtual bool try_sleep() { return true; }
  /// Called when the loop stops or has caught an exception. The source must remove its timer and descriptors.
  virtual void on_stop() = 0;
  /// Listeners are not stopped after an exception.
  virtual bool is_listener() const noexcept { return false; }

 private:
  friend class Loop;
  using Timers = std::multimap<Clock::time_point, std::shared_ptr<Source>>;
  /// Set exactly while the source is in `Loop::timers_`.
  std::optional<Timers::iterator> timer_;
  /// Set while the source is in `Loop::busy_`, so that it is never added twice.
  bool is_busy_ = false;
};

/// `stop` must be called before it is destroyed.
class Loop {
 public:
  Loop();

  /// Starts the thread unless it is running. Throws std::system_error for lack of threads or descriptors.
  void start();
  /// Stops all sources and joins the thread. **Thread** any but the loop's.
  void stop();

  /// Queues the task. After `stop`, it is destroyed without running. **Thread** any.
  void post_or_throw(Task task);
  /// Like `post_or_throw`, but safe in destructors: if there is no memory for the task, all connections end
  /// instead.
  template <class Function>
  void post(Function&& function) noexcept {
    try {
      post_or_throw(std::forward<Function>(function));
    } catch (const std::bad_alloc&) {
      must_end_connections_.store(true);
      wake();
    }
  }

  // Only the loop's thread may call the methods below.

  /// Calls `on_event` until `unwatch`. Returns false if epoll refuses the descriptor.
  bool watch(std::shared_ptr<Source> source, int descriptor, std::uint32_t events);
  /// Changes the events of a watched descriptor, without allocating.
  void set_events(int descriptor, std::uint32_t events);
  /// Stops all events of the descriptor for good. Its source still receives `on_stop`.
  void mute(int descriptor);
  /// Must be called before the descriptor is closed.
  void unwatch(int descriptor);
  /// Schedules one call of `on_timer`, replacing the source's previous timer.
  void set_timer(const std::shared_ptr<Source>& source, Clock::time_point at);
  void clear_timer(Source& source);
  /// Polls the source until its `try_sleep` succeeds.
  void mark_busy(std::shared_ptr<Source> source);

 private:
  void open_descriptors();
  void wake() noexcept;
  void run();
  bool run_once();
  void end_connections();
  bool run_tasks();
  bool poll_busy();
  bool try_sleep_all();
  void sleep();
  void poll_events(int timeout_ms);
  /// Returns whether the loop may exit, which requires that no task is left.
  bool stop_all();

  os::Descriptor epoll_;
  /// Wakes the thread for a task.
  os::Descriptor event_;
  std::thread thread_;

  std::mutex mutex_;
  // Guarded by `mutex_`. Once `is_stopped_` is set, `tasks_` stays empty.
  std::vector<Task> tasks_;
  bool is_stopped_ = false;

  std::atomic<bool> is_stopping_{false};
  /// Set after an exception, which leaves the connections in an unknown state. Their owners reconnect.
  std::atomic<bool> must_end_connections_{false};
  std::atomic<bool> has_tasks_{false};
  std::atomic<bool> is_sleeping_{false};

  // Used only on the loop's thread.
  struct Watched {
    std::shared_ptr<Source> source;
    /// Distinguishes stale events of a closed descriptor from those of a new one with the same number.
    std::uint32_t generation;
  };
  std::unordered_map<int, Watched> watched_;
  std::uint32_t generation_ = 0;
  Source::Timers timers_;
  std::vector<std::shared_ptr<Source>> busy_;
  Clock::time_point polled_at_{};
  SpinPolicy spin_policy_;
};

}  // namespace peerq::shm
