#pragma once
// Lets a node run on the application's threads instead of the library's.
#include "peerq/base/header_begin.ipp"

#include <chrono>

#include "peerq/base/unique_function.hpp"

namespace peerq {

/// The interface that an application implements to run a node's tasks. Tasks may run in any order and on any
/// thread; the library enforces the ordering that it needs.
///
/// **Thread** every method is called concurrently from any thread, and must not run the task before
/// returning.
/// **Ownership** must outlive the node. Tasks still queued after the node has closed do nothing, and may be
/// run or destroyed. Once `close` has been called, even if it timed out, destroying a task never calls the
/// executor. Before that it may, so do not hold the executor's lock then.
struct HostExecutor {
  virtual ~HostExecutor() = default;
  /// Schedules a short task that never blocks.
  virtual void post(Task task) = 0;
  /// Schedules a task that may block on the disk or in the user's handlers. Provide at least three threads,
  /// so that the writer, the checkpoint and handlers can block concurrently. With fewer, they run in turn.
  /// A client's `metrics` and `confirm_clock` wait here for short tasks, which then need another thread.
  virtual void post_blocking(Task task) = 0;
  /// Schedules a short task to run after at least `delay`.
  virtual void post_after(std::chrono::nanoseconds delay, Task task) = 0;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
