#pragma once
// Lets a thread defer work until it has submitted or completed a whole batch of requests, or leave the work
// to the node's threads.

#include <algorithm>
#include <utility>
#include <vector>

#include "call/guard/exception_guard.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::node {

/// Collects the items that the current thread defers while the batch is open. Batches can be nested, and an
/// item then goes to the innermost batch. Batches with different item types are independent.
template <class Item>
class ThreadBatch {
 public:
  ThreadBatch() noexcept : outer_(std::exchange(innermost(), &items_)) {}
  ~ThreadBatch() { close(); }
  ThreadBatch(const ThreadBatch&) = delete;
  ThreadBatch& operator=(const ThreadBatch&) = delete;

  static bool is_open() noexcept { return innermost() != nullptr; }

 protected:
  static std::vector<Item>*& innermost() noexcept {
    thread_local std::vector<Item>* items = nullptr;
    return items;
  }

  /// Stops collecting, and returns the items.
  std::vector<Item>& close() noexcept {
    innermost() = outer_;
    return items_;
  }

 private:
  std::vector<Item> items_;
  std::vector<Item>* const outer_;
};

/// While this is on, the calling thread runs only the memory shard's steps for the requests that it submits
/// or cancels. It leaves the other steps to the core lane, because they may read from the disk, and runs no
/// commit. The innermost object decides.
class DiskAvoidance {
 public:
  explicit DiskAvoidance(bool is_wanted = true) noexcept : outer_(std::exchange(flag(), is_wanted)) {}
  ~DiskAvoidance() { flag() = outer_; }
  DiskAvoidance(const DiskAvoidance&) = delete;
  DiskAvoidance& operator=(const DiskAvoidance&) = delete;

  static bool is_on() noexcept { return flag(); }

 private:
  static bool& flag() noexcept {
    thread_local bool is_set = false;
    return is_set;
  }

  const bool outer_;
};

struct DeferredStart {
  const void* target;
  ExceptionGuard* guard;
  /// Starts the queued requests of one shard or connection. If `may_block` is set, the function may also
  /// commit them on the calling thread.
  UniqueFunction<void(bool may_block)> start;
};

/// Lets several requests share a log entry, or a write to a connection. While the batch is open, the calling
/// thread's asynchronous requests are only queued, and `end` starts them. The thread must not wait for any of
/// these requests before it calls `end`.
///
/// If an exception is thrown before `end` is called, the requests never start. The exception must therefore
/// fail the node, so that the requests end with an error instead of waiting for ever.
class SubmitBatch : public ThreadBatch<DeferredStart> {
 public:
  /// Returns whether the open batch already has a `start` function for this target.
  static bool has(const void* target) noexcept {
    return std::ranges::contains(*innermost(), target, &DeferredStart::target);
  }
  /// Runs `start` when the calling thread's batch ends. A batch must be open. If the batch already has a
  /// function for this target, `start` is ignored.
  static void defer(const void* target, UniqueFunction<void(bool may_block)> start) {
    if (!has(target)) innermost()->push_back({target, ExceptionGuard::current(), std::move(start)});
  }

  /// Ends the batch and starts the queued requests. The caller sets `may_block` if the thread has nothing
  /// else to do and may wait for the disk.
  void end(bool may_block = false) {
    std::vector<DeferredStart>& all = close();
    for (DeferredStart& one : all) guarded(one.guard, [&] { one.start(may_block && &one == &all.back()); });
    all.clear();
  }
};

/// A thread keeps this batch open while it completes several requests. Their handlers can then defer work,
/// and do it once for all of the requests.
class CompletionBatch : public ThreadBatch<Task> {
 public:
  /// Runs `task` when the calling thread's batch ends. If the thread has no open batch, runs `task` now.
  static void at_end(Task task) {
    if (is_open()) {
      innermost()->push_back(std::move(task));
    } else {
      task();
    }
  }

  /// Ends the batch, and returns the tasks that the caller must run now.
  std::vector<Task>& end() noexcept { return close(); }
};

}  // namespace peerq::node
