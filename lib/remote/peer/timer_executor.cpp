#include "remote/peer/timer_executor.hpp"

#include <utility>

namespace peerq::remote {

void TimerExecutor::start(const std::shared_ptr<node::Service>& node) {
  const std::lock_guard lock(mutex_);
  node_ = node;
  if (task_) request_timer(at_);
}

void TimerExecutor::arm(SteadyTime at, Task task) {
  const std::lock_guard lock(mutex_);
  task_ = std::move(task);
  at_ = at;
  request_timer(at);
}

/// Requires the lock. The request is submitted from a task, because a thread that submits may have to run the
/// node's work.
void TimerExecutor::request_timer(SteadyTime at) {
  if (at >= requested_at_ || node_.expired()) return;
  requested_at_ = at;
  host_->post(port::Lane::core, [weak = weak_from_this(), node = node_, at] {
    auto request = std::make_shared<node::TimerRequest>();
    request->at = at;
    request->inline_done = true;
    request->on_done = [weak, at](node::Request& ended) {
      const auto self = weak.lock();
      if (self != nullptr && ended.error.code == errc::ok) self->on_timer(at);
    };
    if (const auto timers = node.lock()) timers->submit(std::move(request));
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
