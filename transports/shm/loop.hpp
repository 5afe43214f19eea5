#pragma once
// The one thread of a transport object: it waits for descriptors, times and tasks, and gives turns to the
// connections on which something happens.
//
// A busy connection is looked at again and again, without a system call on either side. When it has nothing
// more, the thread looks at it a little longer if such patience has paid lately; then the connection says to
// the other side that it sleeps, and an event wakes it.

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

#include "descriptor.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::shm {

/// Whether a thread that has nothing to do looks again for a moment instead of going to sleep: waking it
/// costs both sides some microseconds, but unsuccessful polling takes a processor from other work.
/// **Thread** one.
class Patience {
 public:
  using Clock = std::chrono::steady_clock;

  /// `spinning` is off where only one processor would run both sides.
  explicit Patience(bool spinning) noexcept : spinning_(spinning) {}

  /// Nothing was found. **Returns** whether to look again at once.
  bool look_again(Clock::time_point now) noexcept {
    if (!is_waiting_) {
      is_waiting_ = true;
      since_ = now;
    }
    return spinning_ && credit_ > 0 && now - since_ < limit;
  }

  /// Something was found, asleep or not. Short waits speak for looking, long ones against it.
  void found(Clock::time_point now) noexcept {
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

/// What the loop calls. All calls come from its thread.
class Source {
 public:
  virtual ~Source() = default;
  /// `events` of epoll on one of the source's descriptors.
  virtual void on_event(int descriptor, std::uint32_t events) = 0;
  virtual void on_time() {}
  /// Does what can be done now. **Returns** whether there was anything.
  virtual bool take_turn() { return false; }
  /// From now on an event comes when there is something to do. **Returns** false if there is already.
  virtual bool fall_asleep() { return true; }
  /// The loop ends, or has met an exception.
  virtual void on_stop() = 0;
  /// A listener goes on after an exception.
  virtual bool is_listener() const noexcept { return false; }

 private:
  friend class Loop;
  using Timers = std::multimap<Clock::time_point, std::shared_ptr<Source>>;
  std::optional<Timers::iterator> timer_;
  bool is_busy_ = false;
};

/// `stop` must be called before it is destroyed.
class Loop {
 public:
  Loop();

  /// Starts the thread if need be. Throws std::system_error for lack of threads or descriptors.
  void start();
  /// Ends every source, then the thread. **Thread** not the loop's.
  void stop();

  /// Runs the task soon. After `stop` it is destroyed unrun. **Thread** any.
  void post_or_throw(Task task);
  /// The same for destructors. If there is no memory for the task, all connections end instead.
  template <class Function>
  void post(Function&& function) noexcept {
    try {
      post_or_throw(std::forward<Function>(function));
    } catch (const std::bad_alloc&) {
      must_end_connections_.store(true);
      wake();
    }
  }

  // The loop's thread:

  /// Calls `on_event` until `forget`. False when the system refuses.
  bool watch(std::shared_ptr<Source> source, int descriptor, std::uint32_t events);
  /// No event of it comes any more, but the loop still ends its source when it stops.
  void silence(int descriptor);
  /// Before the descriptor is closed.
  void forget(int descriptor);
  /// Calls `on_time` once; replaces an earlier time.
  void set_timer(const std::shared_ptr<Source>& source, Clock::time_point at);
  void clear_timer(Source& source);
  /// Gives turns until it falls asleep.
  void keep_busy(std::shared_ptr<Source> source);

 private:
  void open_descriptors();
  void wake() noexcept;
  void run();
  bool take_turn();
  void end_connections();
  bool run_tasks();
  bool give_turns();
  bool let_all_sleep();
  void sleep();
  void look_for_events(int time_ms);
  /// **Returns** whether nothing can come any more.
  bool stop_all();

  Descriptor poll_;
  /// Wakes the thread for a task.
  Descriptor event_;
  std::thread thread_;

  std::mutex mutex_;
  // Under the lock:
  std::vector<Task> tasks_;
  bool is_stopped_ = false;

  std::atomic<bool> is_stopping_{false};
  /// After an exception it is unknown which connection is in what state. Their owners reconnect.
  std::atomic<bool> must_end_connections_{false};
  std::atomic<bool> has_tasks_{false};
  std::atomic<bool> sleeps_{false};

  // The thread's:
  struct Watched {
    std::shared_ptr<Source> source;
    /// Tells events of a closed descriptor from those of its successor.
    std::uint32_t generation;
  };
  std::unordered_map<int, Watched> watched_;
  std::uint32_t generation_ = 0;
  Source::Timers timers_;
  std::vector<std::shared_ptr<Source>> busy_;
  Clock::time_point looked_at_{};
  Patience patience_;
};

}  // namespace peerq::shm
