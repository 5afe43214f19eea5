#include "routing/timers.hpp"

#include <algorithm>
#include <vector>

namespace peerq::spread {

Timers::Id Timers::at(SteadyTime time, Task task) {
  const std::lock_guard lock(mutex_);
  const Id id{time, ++last_number_};
  if (is_stopped_) return id;
  tasks_.emplace(id, std::move(task));
  arm();
  return id;
}

void Timers::cancel(Id id) {
  std::unique_lock lock(mutex_);
  const auto removed = tasks_.extract(id);
  lock.unlock();
}

void Timers::stop() {
  std::unique_lock lock(mutex_);
  is_stopped_ = true;
  const auto removed = std::exchange(tasks_, {});
  lock.unlock();
}

/// Requires the lock.
void Timers::arm() {
  if (tasks_.empty() || tasks_.begin()->first.first >= armed_at_) return;
  armed_at_ = tasks_.begin()->first.first;
  executor_->arm(armed_at_, while_alive(*this, &Timers::run_due));
}

void Timers::run_due() {
  std::vector<Task> due;
  {
    const std::lock_guard lock(mutex_);
    armed_at_ = SteadyTime::never();
    for (const SteadyTime time = now(); !tasks_.empty() && tasks_.begin()->first.first <= time;)
      due.push_back(std::move(tasks_.extract(tasks_.begin()).mapped()));
    arm();
  }
  for (Task& task : due) task();
}

}  // namespace peerq::spread
