#pragma once
// The life cycle of one of a node's stores: whether it is running, closing or has failed. All strands of the
// store share this state.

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
  /// Causes a step of every shard. This method only sets a flag, which the `Scheduler` reads at the end of a
  /// round. The calling thread must therefore be running a step or a commit, or must call the `Scheduler`
  /// next.
  void wake_all() noexcept { wants_steps.store(true, std::memory_order_release); }

  /// Stops every shard because a write to `file` failed. The write is not retried: a retry could report
  /// success without writing anything, because the kernel may now consider the unwritten pages clean. Even a
  /// failed checkpoint stops the shards, because the log is on the same disk as the tables.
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

  /// Set when the store begins to close. New requests are then refused, and a single *closing strand*
  /// (`Shutdown`) takes over the steps of all shards.
  std::atomic<bool> closing{false};
  /// True if the store closes without writing anything more. This field and `has_left` need not be atomic,
  /// because they change only after the closing strand has taken over all shards.
  bool abandoned = false;
  /// True if the store is closing and no longer takes part in Raft.
  bool has_left = false;
  /// Set once no task is running and none will start. The store may then be released at any moment.
  std::atomic<bool> closed{false};
  /// Set once the executor runs no more tasks. All remaining work must then end at once.
  std::atomic<bool> executor_stopped{false};
  /// Set when a write has failed. `failure` may be read only after this is set.
  std::atomic<bool> failed{false};
  Error failure;
  /// Set by `wake_all`, and reset by the `Scheduler` when it schedules the steps.
  std::atomic<bool> wants_steps{false};
  /// True while a backup is recording which state of each shard it will copy. No message may move to another
  /// shard during that time; see `BackupSource`.
  std::atomic<bool> are_moves_paused{false};

 private:
  std::once_flag failing_;
};

}  // namespace peerq::node
