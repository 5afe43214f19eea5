#pragma once
// Two wrappers for tasks: one runs even if its executor is stopped first, and the other runs only if its
// object still exists.

#include <functional>
#include <optional>
#include <utility>

#include "call/guard/exception_guard.hpp"

namespace peerq::node {

/// A task that calls `function(false)` when it is run, or `function(true)` when it is destroyed without
/// having run. However, the destructor skips the call if the `ExceptionGuard` in which the task was created
/// has failed or is about to fail.
template <class Function>
class CertainTask {
 public:
  explicit CertainTask(Function function) noexcept : function_(std::move(function)) {}
  CertainTask(CertainTask&& other) noexcept : guard_(other.guard_), function_(std::move(other.function_)) {
    other.function_.reset();
  }
  CertainTask& operator=(CertainTask&&) = delete;
  ~CertainTask() {
    if (function_ && !ExceptionGuard::is_unwinding()) guarded(guard_, [this] { run(true); });
  }

  void operator()() { run(false); }

 private:
  void run(bool is_stopped) {
    if (!function_) return;
    Function function = std::move(*function_);
    function_.reset();
    function(is_stopped);
  }

  ExceptionGuard* const guard_ = ExceptionGuard::current();
  std::optional<Function> function_;
};

/// Returns a task that calls `function` with the object. The task does nothing if the object has been
/// destroyed.
template <class Object, class Function>
Task while_alive(Object& object, Function function) {
  return [weak = object.weak_from_this(), function = std::move(function)]() mutable {
    if (const auto alive = weak.lock()) std::invoke(function, *alive);
  };
}

}  // namespace peerq::node
