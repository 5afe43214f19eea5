#pragma once
// Runs the handlers of this transport, one call at a time.

#include <memory>

#include "peerq/base/unique_function.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::inproc {

/// **Thread** any.
class TaskRunner {
 public:
  virtual ~TaskRunner() = default;
  /// Runs `task` after those posted earlier. After `finish`, it is destroyed without running.
  virtual void post(Task task) = 0;
  /// Waits until all tasks posted so far have run or been discarded. A task must not call it.
  virtual void finish() = 0;
};

/// Runs the tasks on the core queue of `executor`, or on a new thread if that is null.
/// **Errors** throws std::system_error if the thread cannot be created.
std::unique_ptr<TaskRunner> make_task_runner(std::shared_ptr<port::Executor> executor);

}  // namespace peerq::inproc
