#pragma once
// The threads on which a consumer without an executor runs its handlers. The node owns them, so that its
// `close` can join them all. In a simulation a consumer has none, and its handlers run on the callback lane.
//
// A consumer submits a delete and its next receive together, so they share an entry. Without a window, the
// next handler starts when the delete is durable, even if the receive commits first on another part. If
// another thread is running the shard, that thread answers both, so the consumer's last busy thread spins
// briefly before it sleeps.

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <cstddef>
#include <deque>
#include <memory>
#include <mutex>
#include <utility>

#include "adapters/runtime/spinner.hpp"
#include "api/thread_registry.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::detail {

/// A fixed pool; a task wakes one thread. **Thread** any.
class HandlerThreads : public std::enable_shared_from_this<HandlerThreads> {
 public:
  explicit HandlerThreads(std::shared_ptr<ThreadRegistry> registry) : registry_(std::move(registry)) {}

  /// Starts as many of `count` threads as the system allows. **Errors** limit_exceeded if that is fewer.
  Error start(std::size_t count);
  bool empty() const;
  void post(Task task);
  /// The threads exit when no task is left.
  void stop();
  /// After `stop`: waits for all threads except the calling one. The node's `close` joins those that are
  /// late.
  void join(std::chrono::nanoseconds patience = std::chrono::nanoseconds::max());

 private:
  void run(const sigset_t& creator_mask);
  /// Blocks. Empty when the thread should exit.
  Task await_task();
  /// Does not sleep. Empty if there is no task.
  Task poll_task();
  Task take_task(std::unique_lock<std::mutex>& lock);
  void wake_one(std::unique_lock<std::mutex>& lock);

  const std::shared_ptr<ThreadRegistry> registry_;
  runtime::Spinner spinner_;
  /// Guards the fields below.
  mutable std::mutex mutex_;
  std::condition_variable has_work_;
  std::deque<Task> tasks_;
  /// The threads that wait for `has_work_`. At most `started_`.
  std::size_t sleeping_ = 0;
  /// A sleeping thread has been notified and has not run yet. Implies `sleeping_ > 0`: otherwise no thread
  /// would reset it, and none would be woken again.
  bool is_waking_ = false;
  /// A thread in `poll_task` spins, and then takes the first task, so `post` need not wake another. `post`
  /// resets it to end the spin. Only the spinning thread reads it without the lock.
  std::atomic<bool> is_polling_{false};
  bool stopping_ = false;
  std::size_t started_ = 0;
};

}  // namespace peerq::detail
