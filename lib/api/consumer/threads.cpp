#include "api/consumer/threads.hpp"

#include <fmt/format.h>

#include <system_error>
#include <utility>

#include "peerq/base/assert.hpp"
#include "peerq/port/signals.hpp"

namespace peerq::detail {

Error HandlerThreads::start(std::size_t count) {
  registry_->join(ThreadRegistry::all_groups, {});  // frees the stacks that earlier consumers have left
  const port::SignalsBlocked blocked;
  const auto run = [self = shared_from_this(), creator_mask = blocked.previous()] {
    while (Task task = self->next_task()) {
      // A process that a handler spawns inherits the mask, and must still be able to receive SIGTERM.
      const port::SignalMask mask(creator_mask);
      task();
    }
  };
  const std::lock_guard lock(mutex_);
  try {
    for (; started_ < count; ++started_) registry_->start(this, "peerq-handler", run);
  } catch (const std::system_error& failure) {
    return {errc::limit_exceeded,
            fmt::format("could start only {} of {} handler threads: {}", started_, count, failure.what())};
  }
  return {};
}

bool HandlerThreads::empty() const {
  const std::lock_guard lock(mutex_);
  return started_ == 0;
}

void HandlerThreads::post(Task task) {
  std::unique_lock lock(mutex_);
  if (stopping_) return;
  tasks_.push_back(std::move(task));
  wake_one(lock);
}

/// Threads are woken one after the other, each by the one before. Short handlers thus run on the few threads
/// that are awake, and save the others a switch each. Unlocks.
void HandlerThreads::wake_one(std::unique_lock<std::mutex>& lock) {
  PEERQ_ASSERT(!is_waking_ || sleeping_ > 0);
  const bool wakes = !tasks_.empty() && sleeping_ > 0 && !std::exchange(is_waking_, true);
  lock.unlock();
  if (wakes) has_work_.notify_one();
}

Task HandlerThreads::next_task() {
  std::unique_lock lock(mutex_);
  while (!stopping_ && tasks_.empty()) {
    ++sleeping_;
    has_work_.wait(lock);
    --sleeping_;
    is_waking_ = false;
  }
  if (tasks_.empty()) return {};
  Task task = std::move(tasks_.front());
  tasks_.pop_front();
  wake_one(lock);
  return task;
}

void HandlerThreads::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  has_work_.notify_all();
}

void HandlerThreads::join(std::chrono::nanoseconds patience) {
  if (!empty()) registry_->join(this, patience);
}

}  // namespace peerq::detail
