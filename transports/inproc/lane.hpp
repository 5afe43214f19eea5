#pragma once
// Runs the handlers of this transport, one call at a time.

#include <memory>

#include "peerq/base/unique_function.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::inproc {

/// **Thread** every member from any thread.
class Lane {
 public:
  virtual ~Lane() = default;
  /// Runs `task` after those posted before. After `finish` it is destroyed unrun.
  virtual void post(Task task) = 0;
  /// Returns when everything that was posted before has run, or never will. Not from a task.
  virtual void finish() = 0;
};

/// The core lane of `executor`; null = a thread of its own. **Errors** throws std::system_error when the
/// system gives no thread.
std::unique_ptr<Lane> make_lane(std::shared_ptr<port::Executor> executor);

}  // namespace peerq::inproc
