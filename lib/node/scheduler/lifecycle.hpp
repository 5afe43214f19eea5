#pragma once
// The life cycle of a node, which all its strands share.

#include <atomic>
#include <mutex>
#include <string>

#include "peerq/base/errc.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::node {

/// **Thread** any, except where noted.
struct Lifecycle {
  bool is_closing() const noexcept { return closing.load(); }
  bool has_failed() const noexcept { return failed.load(std::memory_order_acquire); }
  /// Whether background work may start.
  bool is_running() const noexcept { return !is_closing() && !has_failed(); }
  /// Causes a step of every shard. Only for a thread that is inside the `Scheduler` or enters it next.
  void wake_all() noexcept { wants_steps.store(true, std::memory_order_release); }

  /// Stops every shard because a write to `file` failed. It is not retried: the kernel may now consider the
  /// pages clean. A failed checkpoint counts too, because the log and the state share a disk.
  void fail(Observer& observer, const std::string& file, const Error& error) {
    std::call_once(failing_, [&] {
      failure = {errc::node_failed,
                 "the node has stopped because it could not write its " + file + ": " + error.detail};
      failed.store(true, std::memory_order_release);
      observer.log(LogLevel::error, failure.text());
      observer.event(NodeEvent::node_failed, file, 1);
    });
    wake_all();
  }

  /// New requests are refused, and all shards move to the strand of `Shutdown`.
  std::atomic<bool> closing{false};
  /// Closing without writing anything more. Like `has_left`, it changes only once the shards have moved.
  bool abandoned = false;
  /// Closing, and no longer taking part in Raft.
  bool has_left = false;
  /// No task is running or will start. The store may be released at any moment.
  std::atomic<bool> closed{false};
  /// The executor runs no more tasks, so everything has to end now.
  std::atomic<bool> executor_stopped{false};
  /// A write failed. `failure` may be read once this is set.
  std::atomic<bool> failed{false};
  Error failure;
  /// See `wake_all`.
  std::atomic<bool> wants_steps{false};
  /// A backup is pinning the shards, so no message may leave for another one; see `BackupSource`.
  std::atomic<bool> are_moves_paused{false};

 private:
  std::once_flag failing_;
};

}  // namespace peerq::node
