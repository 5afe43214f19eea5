#pragma once
// Any number of timers on an executor, which has only one.

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "peerq/port/clock.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::spread {

/// Tasks run on the executor's core lane. **Thread** any.
class Timers : public std::enable_shared_from_this<Timers> {
 public:
  using Id = std::pair<SteadyTime, std::uint64_t>;

  /// Nothing else may use the executor's timer.
  Timers(std::shared_ptr<port::Executor> executor, std::shared_ptr<port::Clock> clock) noexcept
      : executor_(std::move(executor)), clock_(std::move(clock)) {}

  Id at(SteadyTime time, Task task);
  Id after(std::chrono::nanoseconds delay, Task task) { return at(now() + delay, std::move(task)); }
  /// Does nothing if the task has run or is running.
  void cancel(Id id);
  /// Destroys the tasks, including later ones.
  void stop();

  SteadyTime now() const noexcept { return clock_->steady(); }
  port::Executor& executor() const noexcept { return *executor_; }

 private:
  void arm();
  void run_due();

  const std::shared_ptr<port::Executor> executor_;
  const std::shared_ptr<port::Clock> clock_;
  std::mutex mutex_;
  std::map<Id, Task> tasks_;
  std::uint64_t last_number_ = 0;
  SteadyTime armed_at_ = SteadyTime::never();
  bool is_stopped_ = false;
};

/// Returns a task that calls `function` with the object, unless that has been destroyed.
template <class Object, class Function>
Task while_alive(Object& object, Function function) {
  return [weak = object.weak_from_this(), function = std::move(function)]() mutable {
    if (const auto alive = weak.lock()) std::invoke(function, *alive);
  };
}

}  // namespace peerq::spread
