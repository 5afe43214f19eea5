#include "api/consumer/threads.hpp"

#include <fmt/format.h>
#include <pthread.h>

#include <system_error>
#include <utility>

#include "peerq/port/signals.hpp"

namespace peerq::detail {

Error HandlerThreads::start(std::size_t count) {
  const port::SignalsBlocked blocked;
  const auto run = [self = shared_from_this(), creator_mask = blocked.previous()] {
    pthread_setname_np(pthread_self(), "peerq-handler");
    while (Task task = self->next_task()) {
      // A process that a handler spawns inherits the mask, and must still be able to receive SIGTERM.
      const port::SignalMask mask(creator_mask);
      task();
    }
  };
  const std::lock_guard lock(mutex_);
  threads_.reserve(count);
  try {
    while (threads_.size() < count) threads_.emplace_back(run);
  } catch (const std::system_error& failure) {
    return {errc::limit_exceeded, fmt::format("could start only {} of {} handler threads: {}",
                                              threads_.size(), count, failure.what())};
  }
  return {};
}

bool HandlerThreads::empty() const {
  const std::lock_guard lock(mutex_);
  return threads_.empty();
}

void HandlerThreads::post(Task task) {
  {
    const std::lock_guard lock(mutex_);
    if (stopping_) return;
    tasks_.push_back(std::move(task));
  }
  has_work_.notify_one();
}

Task HandlerThreads::next_task() {
  std::unique_lock lock(mutex_);
  has_work_.wait(lock, [this] { return stopping_ || !tasks_.empty(); });
  if (tasks_.empty()) return {};
  Task task = std::move(tasks_.front());
  tasks_.pop_front();
  return task;
}

void HandlerThreads::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  has_work_.notify_all();
}

std::vector<std::thread> HandlerThreads::take_threads() {
  const std::lock_guard lock(mutex_);
  return std::exchange(threads_, {});
}

void HandlerThreads::join() {
  for (auto& thread : take_threads()) {
    thread.get_id() == std::this_thread::get_id() ? thread.detach() : thread.join();
  }
}

void HandlerThreads::detach() {
  for (auto& thread : take_threads()) thread.detach();
}

}  // namespace peerq::detail
