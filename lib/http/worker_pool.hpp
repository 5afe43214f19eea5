#pragma once
// Threads for blocking calls, started when they are needed and ended when they are not.

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "http/context.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::http {

/// A task that throws is logged and destroyed. **Thread** any.
class WorkerPool final : public Workers {
 public:
  /// If there has been a spare thread for `idle_time`, the idle threads end. One always remains.
  WorkerPool(const char* thread_name, std::size_t max_threads, std::shared_ptr<Observer> log,
             std::chrono::milliseconds idle_time = std::chrono::seconds(10))
      : thread_name_(thread_name), max_threads_(max_threads), idle_time_(idle_time), log_(std::move(log)) {}
  ~WorkerPool() override { close(); }

  /// Starts the first thread, so that tasks run even if no other can be created. **Errors** limit_exceeded.
  Result<void> start();
  void post(Task task) override;
  /// Runs all tasks, including those that they post, and ends the threads.
  void close();

 private:
  /// Called with `mutex_` held.
  Result<void> add_thread();
  void work();
  void retire(std::unique_lock<std::mutex>& lock);
  void run(Task task) const;

  const char* const thread_name_;
  const std::size_t max_threads_;
  const std::chrono::milliseconds idle_time_;
  const std::shared_ptr<Observer> log_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Task> tasks_;
  std::vector<std::thread> threads_;
  /// The thread that retired last. The next one to retire joins it, or else `close`.
  std::thread retired_;
  /// When all threads were last needed. Their own idle times would not do, because they take tasks in turn.
  std::chrono::steady_clock::time_point saturated_at_;
  /// Threads that are running a task.
  std::size_t busy_ = 0;
  bool is_closing_ = false;
};

}  // namespace peerq::http
