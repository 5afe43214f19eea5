#pragma once
// The task queue of one lane: first in, first out, with many producers and one consumer.

#include <atomic>
#include <utility>

#include "peerq/base/assert.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::runtime {

/// Producers push onto a lock-free stack, which the consumer detaches and reverses. All operations on the
/// stack are sequentially consistent, so no wake-up is lost between a producer that pushes and then checks
/// the sleep flag, and a consumer that sets the flag and then calls `empty`.
/// **Thread** any for `push` and `empty`; one at a time for the other methods.
class TaskQueue {
 public:
  ~TaskQueue() { clear(); }

  /// After `close`, the task is destroyed instead.
  void push(Task task) {
    auto* node = new Node{std::move(task), incoming_.load(std::memory_order_relaxed)};
    while (node->next != &closed_) {
      if (incoming_.compare_exchange_weak(node->next, node)) return;
    }
    delete node;
  }

  /// Removes and returns the oldest task, or returns an empty task if there is none.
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

  /// Whether the consumer holds detached tasks, which `empty` does not count.
  bool has_ready() const noexcept { return ready_ != nullptr; }

  /// Destroys the queued tasks, including any that their destructors push.
  void clear() {
    while (pop()) {
    }
  }

  /// Destroys the queued tasks and accepts no more. Call once. A later caller destroys only its own task:
  /// it may hold a lock that another task's destructor takes.
  void close() {
    PEERQ_ASSERT(incoming_.load() != &closed_);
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

  /// A sentinel for `incoming_`.
  Node closed_{};
  /// The stack, newest task first. From `close` on it always points to `closed_`.
  std::atomic<Node*> incoming_{nullptr};
  /// The detached tasks, oldest first. They precede those in `incoming_`, and never include the sentinel.
  Node* ready_ = nullptr;
};

}  // namespace peerq::runtime
