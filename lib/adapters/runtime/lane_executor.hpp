#pragma once
// What the executor with its own threads and the one on a host's threads have in common.

#include <algorithm>
#include <array>
#include <atomic>
#include <memory>
#include <thread>
#include <utility>

#include "peerq/port/executor.hpp"
#include "runtime/system_clock.hpp"
#include "runtime/task_queue.hpp"
#include "runtime/timer_set.hpp"
#include "runtime/wait_point.hpp"

namespace peerq::runtime {

/// The tasks and the timers of one lane. A derived class provides the thread that runs them.
class LaneTasks {
 public:
  /// Whether the calling thread is running this lane. A host may run one lane inside a task of another.
  bool runs_caller() const noexcept { return runs_on_.load() == std::this_thread::get_id(); }

  /// Destroys the queued tasks and the timers. Requires that the lane never runs again.
  void destroy_waiting() {
    queue_.close();
    timers_.close();
  }

 protected:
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

  /// The thread that is running the lane, if any.
  std::atomic<std::thread::id> runs_on_{};
  TaskQueue queue_;
  TimerSet timers_;
  std::atomic<bool> stopping_{false};
};

/// `Runner` derives from `LaneTasks`, and adds `set_timer` and `ask_to_stop`. A derived executor fills
/// `lanes_` in its constructor, and calls `stop` in its destructor.
template <class Runner>
class LaneExecutor : public port::Executor {
 public:
  void set_timer(const void* owner, SteadyTime time, Task task) final {
    if (!stopping_.load()) at(port::Lane::core).set_timer(owner, time, std::move(task));
  }

  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) final {
    wait_point_.wait(word, old, deadline);
  }

  void wake(std::atomic<std::uint32_t>& word) final { wait_point_.wake(word); }

  bool callers_may_run() const noexcept final { return true; }
  bool runs_caller() const noexcept final {
    return std::any_of(lanes_.begin(), lanes_.end(), [](const auto& lane) { return lane->runs_caller(); });
  }

  void stop() final {
    if (stopping_.exchange(true)) return stopped_.wait(false);
    for (auto& lane : lanes_) lane->ask_to_stop();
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
