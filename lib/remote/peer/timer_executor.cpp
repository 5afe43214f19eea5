#include "remote/peer/timer_executor.hpp"

#include <utility>

namespace peerq::remote {

void TimerExecutor::start(Source source) {
  const std::lock_guard lock(mutex_);
  source_ = std::move(source);
  if (task_) request_timer(at_);
}

/// The request is submitted from a task, because a thread that submits may have to run the node's work.
void TimerExecutor::start(const std::shared_ptr<node::Service>& node) {
  start([&host = *host_, weak = std::weak_ptr(node)](SteadyTime at, Task task) {
    if (weak.expired()) return;
    host.post(port::Lane::core, [weak, at, task = std::move(task)]() mutable {
      auto request = std::make_shared<node::TimerRequest>();
      request->at = at;
      request->inline_done = true;
      request->on_done = [task = std::move(task)](node::Request& ended) mutable {
        if (ended.error.code == errc::ok) task();
      };
      if (const auto timers = weak.lock()) timers->submit(std::move(request));
    });
  });
}

void TimerExecutor::arm(SteadyTime at, Task task) {
  const std::lock_guard lock(mutex_);
  task_ = std::move(task);
  at_ = at;
  request_timer(at);
}

/// Requires the lock.
void TimerExecutor::request_timer(SteadyTime at) {
  if (at >= requested_at_ || !source_) return;
  requested_at_ = at;
  source_(at, [weak = weak_from_this(), at] {
    if (const auto self = weak.lock()) self->on_timer(at);
  });
}

void TimerExecutor::on_timer(SteadyTime at) {
  Task task;
  {
    const std::lock_guard lock(mutex_);
    if (requested_at_ == at) requested_at_ = SteadyTime::never();
    if (!task_) return;
    if (at_ > at) return request_timer(at_);
    task = std::move(task_);
  }
  task();
}

}  // namespace peerq::remote
