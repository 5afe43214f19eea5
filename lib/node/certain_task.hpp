#pragma once
// A task that runs even if its executor is stopped first.

#include <optional>

namespace peerq::node {

/// Calls `function(false)` when it is run, or `function(true)` when it is destroyed without having run.
template <class Function>
class CertainTask {
 public:
  explicit CertainTask(Function function) noexcept : function_(std::move(function)) {}
  CertainTask(CertainTask&& other) noexcept : function_(std::move(other.function_)) {
    other.function_.reset();
  }
  CertainTask& operator=(CertainTask&&) = delete;
  ~CertainTask() { run(true); }

  void operator()() { run(false); }

 private:
  void run(bool is_stopped) {
    if (!function_) return;
    Function function = std::move(*function_);
    function_.reset();
    function(is_stopped);
  }

  std::optional<Function> function_;
};

}  // namespace peerq::node
