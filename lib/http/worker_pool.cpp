#include "http/worker_pool.hpp"

#include <algorithm>
#include <utility>

#include "os/exceptions.hpp"
#include "os/resource_limits.hpp"
#include "os/threads.hpp"

namespace peerq::http {

Result<void> WorkerPool::start() {
  const std::lock_guard lock(mutex_);
  threads_.reserve(max_threads_ + 1);  // `close` adds the retired one
  return add_thread();
}

void WorkerPool::post(Task task) {
  const std::lock_guard lock(mutex_);
  tasks_.push_back(std::move(task));
  if (busy_ + tasks_.size() >= threads_.size()) saturated_at_ = std::chrono::steady_clock::now();
  const bool needs_thread = busy_ + tasks_.size() > threads_.size() && threads_.size() < max_threads_;
  if (needs_thread && !is_closing_) (void)add_thread();  // if that fails, the task waits for another thread
  changed_.notify_one();
}

void WorkerPool::close() {
  std::vector<std::thread> threads;
  {
    const std::lock_guard lock(mutex_);
    is_closing_ = true;
    threads.swap(threads_);
    if (retired_.joinable()) threads.push_back(std::move(retired_));
  }
  changed_.notify_all();
  for (std::thread& thread : threads) thread.join();
}

Result<void> WorkerPool::add_thread() {
  return os::catch_shortage([this]() -> Result<void> {
    threads_.push_back(os::start_thread(thread_name_, [this] { work(); }));
    return {};
  });
}

void WorkerPool::work() {
  std::unique_lock lock(mutex_);
  while (!is_closing_ || !tasks_.empty()) {
    if (!tasks_.empty()) {
      Task task = std::move(tasks_.front());
      tasks_.pop_front();
      ++busy_;
      lock.unlock();
      run(std::move(task));
      lock.lock();
      --busy_;
    } else if (threads_.size() == 1) {
      changed_.wait(lock);
    } else if (std::chrono::steady_clock::now() < saturated_at_ + idle_time_) {
      changed_.wait_until(lock, saturated_at_ + idle_time_);
    } else {
      return retire(lock);
    }
  }
}

/// Removes the calling thread from the pool, and unlocks.
void WorkerPool::retire(std::unique_lock<std::mutex>& lock) {
  const auto own = std::ranges::find(threads_, std::this_thread::get_id(), &std::thread::get_id);
  std::thread previous = std::exchange(retired_, std::move(*own));
  threads_.erase(own);
  lock.unlock();
  if (previous.joinable()) previous.join();
}

void WorkerPool::run(Task task) const {
  try {
    task();
  } catch (...) {
    os::log_exception(*log_, "an HTTP request");
  }
}

}  // namespace peerq::http
