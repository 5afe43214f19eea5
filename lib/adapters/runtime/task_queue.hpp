#pragma once
// Where tasks of one lane wait: any thread adds, one takes them out in the order they came.

#include <atomic>
#include <utility>

#include "peerq/base/unique_function.hpp"

namespace peerq::runtime {

/// A lock-free stack that is taken whole and turned round; every step on it is sequentially consistent, so
/// that one who adds and then looks for a sleeper and one who goes to sleep and then looks here cannot miss
/// each other.
/// **Thread** `push` and `empty` any, the rest one at a time.
class TaskQueue {
 public:
  ~TaskQueue() { clear(); }

  /// Too late after `close`: the task is destroyed.
  void push(Task task) {
    auto* node = new Node{std::move(task), incoming_.load(std::memory_order_relaxed)};
    while (node->next != &closed_) {
      if (incoming_.compare_exchange_weak(node->next, node)) return;
    }
    delete node;
  }

  /// The oldest task, or an empty one.
  Task pop() {
    if (ready_ == nullptr && incoming_.load() != &closed_) ready_ = reversed(incoming_.exchange(nullptr));
    if (ready_ == nullptr) return {};
    Node* const node = std::exchange(ready_, ready_->next);
    Task task = std::move(node->task);
    delete node;
    return task;
  }

  /// Whether nothing was pushed since the last `pop` that found nothing.
  bool empty() const noexcept { return incoming_.load() == nullptr; }

  /// Whether `pop` has tasks at hand that `empty` does not see.
  bool has_taken() const noexcept { return ready_ != nullptr; }

  /// Destroys what waits. Destructors of tasks may push again.
  void clear() {
    while (pop()) {
    }
  }

  /// Destroys the queued tasks and accepts no more. Call once. A later caller destroys only its own task:
  /// it may hold a lock that another task's destructor takes.
  void close() {
    clear();
    ready_ = reversed(incoming_.exchange(&closed_));
    clear();
  }

 private:
  struct Node {
    Task task;
    Node* next = nullptr;
  };

  static Node* reversed(Node* newest) noexcept {
    Node* oldest = nullptr;
    while (newest != nullptr) {
      Node* const older = std::exchange(newest->next, oldest);
      oldest = std::exchange(newest, older);
    }
    return oldest;
  }

  /// Stands in `incoming_` after `close`.
  Node closed_{};
  std::atomic<Node*> incoming_{nullptr};
  Node* ready_ = nullptr;
};

}  // namespace peerq::runtime
