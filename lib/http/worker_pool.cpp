#include "http/worker_pool.hpp"

#include <exception>
#include <string>
#include <utility>

#include "os/resource_limits.hpp"
#include "os/threads.hpp"

namespace peerq::http {

Result<void> WorkerPool::start() {
  const std::lock_guard lock(mutex_);
  threads_.reserve(max_threads_);
  return add_thread();
}

void WorkerPool::post(Task task) {
  const std::lock_guard lock(mutex_);
  tasks_.push_back(std::move(task));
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
  for (;;) {
    changed_.wait(lock, [this] { return is_closing_ || !tasks_.empty(); });
    if (tasks_.empty()) return;
    Task task = std::move(tasks_.front());
    tasks_.pop_front();
    ++busy_;
    lock.unlock();
    run(std::move(task));
    lock.lock();
    --busy_;
  }
}

void WorkerPool::run(Task task) const {
  try {
    task();
  } catch (const std::exception& error) {
    log_->log(LogLevel::error, std::string("an HTTP request failed with an exception: ") + error.what());
  }
}

}  // namespace peerq::http
