#include "remote/peer/timer_executor.hpp"

#include <utility>

namespace peerq::remote {

void GuestExecutor::start(const std::shared_ptr<node::Service>& node) {
  const std::lock_guard lock(mutex_);
  node_ = node;
  if (task_) ask(at_);
}

void GuestExecutor::arm(SteadyTime at, Task task) {
  const std::lock_guard lock(mutex_);
  task_ = std::move(task);
  at_ = at;
  ask(at);
}

/// Under the lock. Not on the caller's stack: whoever hands a request to the node may have to work for it.
void GuestExecutor::ask(SteadyTime at) {
  if (at >= asked_at_ || node_.expired()) return;
  asked_at_ = at;
  host_->post(port::Lane::core, [weak = weak_from_this(), node = node_, at] {
    auto request = std::make_shared<node::CallAtRequest>();
    request->at = at;
    request->inline_done = true;
    request->on_done = [weak, at](node::Request& ended) {
      const auto self = weak.lock();
      if (self != nullptr && ended.error.code == errc::ok) self->rang(at);
    };
    if (const auto timers = node.lock()) timers->submit(std::move(request));
  });
}

void GuestExecutor::rang(SteadyTime at) {
  Task task;
  {
    const std::lock_guard lock(mutex_);
    if (asked_at_ == at) asked_at_ = SteadyTime::never();
    if (!task_) return;
    if (at_ > at) return ask(at_);
    task = std::move(task_);
  }
  task();
}

}  // namespace peerq::remote
