#pragma once
// Carries the results of asynchronous calls, and the request to stop, to the thread of a bridge's pump.

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <stop_token>
#include <utility>
#include <vector>

#include "adapters/runtime/system_clock.hpp"
#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::detail::bridging {

/// **Ownership** the calls in flight share it. Tasks that arrive after the pump has ended never run.
/// **Thread** any.
class Mailbox {
 public:
  void post(Task task) {
    {
      const std::lock_guard lock(mutex_);
      tasks_.push_back(std::move(task));
    }
    changed_.notify_one();
  }

  /// Runs the tasks that have arrived. Without any, it first waits up to `patience` for one or for a stop.
  void run(std::chrono::nanoseconds patience) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, patience, [this] { return !tasks_.empty() || is_stop_new_; });
    is_stop_new_ = false;
    std::vector<Task> tasks = std::exchange(tasks_, {});
    lock.unlock();
    for (Task& task : tasks) task();
  }

  /// From `deadline` on, the pump no longer waits for its calls.
  void request_stop(SteadyTime deadline) {
    stop_.request_stop();
    const std::lock_guard lock(mutex_);
    deadline_ = std::min(deadline_, deadline);
    is_stop_new_ = true;
    changed_.notify_one();
  }
  bool is_stopping() const noexcept { return stop_.stop_requested(); }
  std::stop_token stop_token() const noexcept { return stop_.get_token(); }
  bool is_overdue() const {
    const std::lock_guard lock(mutex_);
    return runtime::steady_now() >= deadline_;
  }

 private:
  std::stop_source stop_;
  /// Guards the fields below.
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Task> tasks_;
  SteadyTime deadline_ = SteadyTime::never();
  bool is_stop_new_ = false;
};

}  // namespace peerq::detail::bridging
