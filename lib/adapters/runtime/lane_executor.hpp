#pragma once
// The code shared by the thread executor and the hosted executor. A lane is one of an executor's task queues
// (`port::Lane`).

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <unordered_map>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "adapters/runtime/task_queue.hpp"
#include "adapters/runtime/wait_point.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::runtime {

/// The timers of an executor; see `port::Executor::set_timer`. Tasks are destroyed outside the lock, because
/// their destructors may set timers. **Thread** any.
class TimerSet {
 public:
  /// The only method that allocates. If it throws, the owner has no timer.
  void set(const void* owner, SteadyTime at, Task task) {
    Timers::node_type replaced;
    const std::lock_guard lock(mutex_);
    if (const auto found = keys_.find(owner); found != keys_.end()) {
      replaced = timers_.extract(found->second);
      PEERQ_ASSERT(!replaced.empty());
      keys_.erase(found);
    }
    if (task && !is_closed_) {
      const Key key{at, ++last_number_};
      try {
        if (owner != nullptr) keys_.emplace(owner, key);
        Timer& timer = timers_[key];
        timer = {owner, std::move(task)};
      } catch (...) {
        keys_.erase(owner);
        update_next();
        throw;
      }
    }
    update_next();
  }

  /// The time of the earliest timer; never if there is none. The load is sequentially consistent.
  SteadyTime next() const noexcept { return next_.load(); }

  /// Removes the earliest timer if it is due. Otherwise the result is empty.
  Task take_due(SteadyTime now) noexcept {
    const std::lock_guard lock(mutex_);
    if (timers_.empty() || timers_.begin()->first.first > now) return {};
    Timer timer = std::move(timers_.extract(timers_.begin()).mapped());
    keys_.erase(timer.owner);
    update_next();
    return std::move(timer.task);
  }

  /// Destroys all tasks, including later ones.
  void close() noexcept {
    Timers dropped;
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
    dropped.swap(timers_);
    keys_.clear();
    update_next();
  }

 private:
  struct Timer {
    const void* owner = nullptr;
    Task task;
  };
  /// Timers for the same time run in the order in which they were set.
  using Key = std::pair<SteadyTime, std::uint64_t>;
  using Timers = std::map<Key, Timer>;

  void update_next() noexcept {
    next_.store(timers_.empty() ? SteadyTime::never() : timers_.begin()->first.first);
  }

  std::mutex mutex_;
  Timers timers_;
  /// Has exactly one entry for each timer in `timers_` whose owner is not null.
  std::unordered_map<const void*, Key> keys_;
  std::uint64_t last_number_ = 0;
  bool is_closed_ = false;
  /// The time of the first entry of `timers_`. It is written under the lock and read without it.
  std::atomic<SteadyTime> next_{SteadyTime::never()};
};

/// The tasks and the timers of one lane. A derived class provides the thread that runs them.
class LaneTasks {
 public:
  /// Whether the calling thread is running this lane. The application's executor may run one lane inside a
  /// task of another.
  bool runs_caller() const noexcept { return running_thread_.load() == std::this_thread::get_id(); }

  /// Destroys the queued tasks and the timers. Requires that the lane never runs again.
  void destroy_pending() {
    PEERQ_ASSERT(stopping_.load());
    queue_.close();
    timers_.close();
  }

 protected:
  void begin_running() noexcept {
    const std::thread::id previous = running_thread_.exchange(std::this_thread::get_id());
    PEERQ_ASSERT(previous == std::thread::id());
  }
  /// A thread must also call this before it exits, because the system may reuse its id.
  void end_running() noexcept { running_thread_.store(std::thread::id()); }

  /// Runs one timer if any is due, and then one task. Returns false if there was neither.
  bool run_next() {
    const bool is_due = timers_.next() != SteadyTime::never() && run_due_timer();
    Task task = queue_.pop();
    if (task) task();
    return is_due || task;
  }

  bool run_due_timer() {
    const SteadyTime now = steady_now();
    Task task = timers_.next() <= now ? timers_.take_due(now) : Task();
    if (task) task();
    return static_cast<bool>(task);
  }

  /// The thread that is running the lane, if any. At most one thread does so at a time.
  std::atomic<std::thread::id> running_thread_{};
  TaskQueue queue_;
  TimerSet timers_;
  std::atomic<bool> stopping_{false};
};

/// `Runner` derives from `LaneTasks`, and adds `set_timer` and `request_stop`. A derived executor fills
/// `lanes_` in its constructor, and calls `stop` in its destructor.
template <class Runner>
class LaneExecutor : public port::Executor {
 public:
  void set_timer(const void* owner, SteadyTime time, Task task) final {
    if (!stopping_.load()) at(port::Lane::core).set_timer(owner, time, std::move(task));
  }

  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override {
    wait_point_.wait(word, old, deadline);
  }

  void wake(std::atomic<std::uint32_t>& word) final { wait_point_.wake(word); }

  bool callers_may_run() const noexcept final { return true; }
  bool runs_caller() const noexcept final {
    return std::any_of(lanes_.begin(), lanes_.end(), [](const auto& lane) { return lane->runs_caller(); });
  }

  void stop() final {
    if (stopping_.exchange(true)) {
      while (!stopped_.load()) stopped_.wait(false);  // the thread sanitizer cannot see the load in `wait`
      return;
    }
    for (auto& lane : lanes_) lane->request_stop();
    finish_lanes();
    stopped_.store(true);
    stopped_.notify_all();
  }

 protected:
  /// Waits for the running tasks, and destroys the queued ones.
  virtual void finish_lanes() = 0;
  Runner& at(port::Lane lane) noexcept { return *lanes_[static_cast<std::size_t>(lane)]; }

  /// Indexed by `port::Lane`.
  std::array<std::shared_ptr<Runner>, 5> lanes_;
  std::atomic<bool> stopping_{false};

 private:
  WaitPoint wait_point_;
  std::atomic<bool> stopped_{false};
};

}  // namespace peerq::runtime
