#pragma once
// Lets completion handlers defer work until their thread has completed a whole batch of requests.

#include <utility>
#include <vector>

#include "peerq/base/unique_function.hpp"

namespace peerq::node {

/// Open while a thread completes several requests, so that their handlers can act once for all of them.
/// Batches nest.
class CompletionBatch {
 public:
  CompletionBatch() noexcept : outer_(std::exchange(innermost(), this)) {}
  ~CompletionBatch() { innermost() = outer_; }
  CompletionBatch(const CompletionBatch&) = delete;
  CompletionBatch& operator=(const CompletionBatch&) = delete;

  /// Ends the batch, and returns the tasks that the caller must run now.
  std::vector<Task> end() noexcept {
    innermost() = outer_;
    return std::move(tasks_);
  }

  /// Runs `task` when the calling thread's batch ends, or now if it has none.
  static void at_end(Task task) {
    CompletionBatch* const batch = innermost();
    if (batch != nullptr) {
      batch->tasks_.push_back(std::move(task));
    } else {
      task();
    }
  }

 private:
  static CompletionBatch*& innermost() noexcept {
    thread_local CompletionBatch* batch = nullptr;
    return batch;
  }

  CompletionBatch* const outer_;
  std::vector<Task> tasks_;
};

}  // namespace peerq::node
