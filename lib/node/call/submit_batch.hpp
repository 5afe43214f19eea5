#pragma once
// Lets a thread submit several requests so that they share a log entry, or a write to a connection.

#include <algorithm>
#include <utility>
#include <vector>

#include "call/guard/exception_guard.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::node {

/// While it is open, the calling thread's asynchronous requests are only queued, and `end` starts them. The
/// thread must not wait for one meanwhile. If it is destroyed by an exception, the node must fail. Batches
/// nest.
class SubmitBatch {
 public:
  /// Starts the queued requests of one shard or connection. `may_block`: it may also run their commit.
  using Start = UniqueFunction<void(bool may_block)>;

  SubmitBatch() noexcept : outer_(std::exchange(innermost(), this)) {}
  ~SubmitBatch() { innermost() = outer_; }
  SubmitBatch(const SubmitBatch&) = delete;
  SubmitBatch& operator=(const SubmitBatch&) = delete;

  static bool is_open() noexcept { return innermost() != nullptr; }

  /// Requires an open batch. Only the first `start` of a target is kept.
  static void defer(const void* target, Start start) {
    std::vector<Deferred>& all = innermost()->deferred_;
    if (std::ranges::find(all, target, &Deferred::target) == all.end())
      all.push_back({target, ExceptionGuard::current(), std::move(start)});
  }

  /// With `may_block`, the thread has nothing else to do and may wait for the disk.
  void end(bool may_block = false) {
    innermost() = outer_;
    for (Deferred& one : deferred_)
      guarded(one.guard, [&] { one.start(may_block && &one == &deferred_.back()); });
    deferred_.clear();
  }

 private:
  struct Deferred {
    const void* target;
    ExceptionGuard* guard;
    Start start;
  };

  static SubmitBatch*& innermost() noexcept {
    thread_local SubmitBatch* batch = nullptr;
    return batch;
  }

  SubmitBatch* const outer_;
  std::vector<Deferred> deferred_;
};

}  // namespace peerq::node
