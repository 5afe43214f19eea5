#include "consumer/threads.hpp"

#include <fmt/format.h>

#include <system_error>
#include <utility>

#include "peerq/base/assert.hpp"
#include "peerq/port/signals.hpp"

namespace peerq::detail {

Error HandlerThreads::start(std::size_t count) {
  registry_->join(ThreadRegistry::all_groups, {});  // frees the stacks that earlier consumers have left
  const port::SignalsBlocked blocked;
  const auto work = [self = shared_from_this(), mask = blocked.previous()] { self->run(mask); };
  const std::lock_guard lock(mutex_);
  try {
    for (; started_ < count; ++started_) registry_->start(this, "peerq-handler", work);
  } catch (const std::system_error& failure) {
    return {errc::limit_exceeded,
            fmt::format("could start only {} of {} handler threads: {}", started_, count, failure.what())};
  }
  return {};
}

void HandlerThreads::run(const sigset_t& creator_mask) {
  while (Task task = await_task()) {
    // A process that a handler spawns inherits the mask, and must still be able to receive SIGTERM.
    const port::SignalMask mask(creator_mask);
    while (task) {
      std::exchange(task, {})();  // its destructor may take the lock
      task = poll_task();
    }
  }
}

bool HandlerThreads::empty() const {
  const std::lock_guard lock(mutex_);
  return started_ == 0;
}

void HandlerThreads::post(Task task) {
  std::unique_lock lock(mutex_);
  if (stopping_) return;
  tasks_.push_back(std::move(task));
  if (!is_polling_.load(std::memory_order_relaxed)) return wake_one(lock);
  is_polling_.store(false, std::memory_order_relaxed);
}

/// Threads are woken one after the other, each by the one before. Short handlers thus run on the few threads
/// that are awake, and save the others a switch each. Unlocks.
void HandlerThreads::wake_one(std::unique_lock<std::mutex>& lock) {
  PEERQ_ASSERT(!is_waking_ || sleeping_ > 0);
  const bool wakes = !tasks_.empty() && sleeping_ > 0 && !std::exchange(is_waking_, true);
  lock.unlock();
  if (wakes) has_work_.notify_one();
}

Task HandlerThreads::await_task() {
  std::unique_lock lock(mutex_);
  while (!stopping_ && tasks_.empty()) {
    ++sleeping_;
    has_work_.wait(lock);
    --sleeping_;
    is_waking_ = false;
  }
  return take_task(lock);
}

/// If a producer was running the shard, it is about to answer this thread's receive. Only the last thread
/// that is awake spins for that, so that it takes no processor from a handler.
Task HandlerThreads::poll_task() {
  std::unique_lock lock(mutex_);
  if (tasks_.empty() && !stopping_ && !is_waking_ && sleeping_ + 1 == started_) {
    is_polling_.store(true, std::memory_order_relaxed);
    lock.unlock();
    const auto has_task = [&] { return !is_polling_.load(std::memory_order_relaxed) && lock.try_lock(); };
    if (!spinner_.spin_until(has_task)) lock.lock();
    is_polling_.store(false, std::memory_order_relaxed);
  }
  return take_task(lock);
}

Task HandlerThreads::take_task(std::unique_lock<std::mutex>& lock) {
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
