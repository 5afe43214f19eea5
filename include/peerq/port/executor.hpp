#pragma once
// Runs a node's tasks. The implementations use the library's threads or the application's executor
// (lib/adapters/runtime), or a single thread in virtual time (the test kit).
#include "peerq/base/header_begin.ipp"

#include <atomic>
#include <cstdint>
#include <utility>

#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::port {

/// The executor's queues. Tasks in one lane run one at a time, in the order posted. Lanes run concurrently.
enum class Lane : std::uint8_t {
  core,        ///< Short tasks on the node's state; never blocks.
  writer,      ///< Blocks while syncing the log.
  checkpoint,  ///< Blocks while syncing the state.
  helper,      ///< Uncached reads; may block on the disk.
  callback,    ///< The user's completion handlers; may block.
};

/// What a node's executors share while it closes on the application's executor.
struct HostClosing {
  std::atomic<bool> has_begun{false};
  /// Since then, the application has destroyed a task without running it. Its executor may be locked or gone,
  /// so it is never called again.
  std::atomic<bool> has_lost_task{false};
};

/// Runs tasks. **Thread** every method may be called from any thread.
class Executor {
 public:
  virtual ~Executor() = default;

  /// Schedules `task` on `lane`. A task posted after `stop` is destroyed without running.
  virtual void post(Lane lane, Task task) = 0;

  /// Runs `task` on the core lane at `at` or shortly after. Each `owner` has one timer, which a later call
  /// replaces, or cancels if `task` is empty. Timers with a null `owner` are independent of each other. The
  /// replaced task is destroyed within the call, and `task` never runs within it.
  virtual void set_timer(const void* owner, SteadyTime at, Task task) = 0;
  /// Does nothing if the owner's task has run or is running.
  void cancel_timer(const void* owner) { set_timer(owner, SteadyTime::never(), {}); }

  /// Blocks the caller while `word == old`, until `deadline`. Only a stopped executor may return earlier. In
  /// virtual time it runs other tasks instead. Never called while holding a strand.
  virtual void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) = 0;

  /// Wakes all callers waiting on `word`.
  virtual void wake(std::atomic<std::uint32_t>& word) = 0;

  /// Returns whether a blocked caller may run core and writer steps itself, which saves a thread switch.
  virtual bool callers_may_run() const noexcept = 0;

  /// Returns whether the caller is a task of this executor. Such a task must not call `stop`.
  virtual bool runs_caller() const noexcept { return false; }

  /// Returns the executor that owns the lanes. It is another executor if this one only decorates that.
  virtual const Executor& owner() const noexcept { return *this; }

  /// Lets running tasks finish, destroys queued tasks, and joins the threads. Must not be called from one of
  /// this executor's tasks.
  virtual void stop() = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
