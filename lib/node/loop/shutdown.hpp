#pragma once
// Closes a store: ends the waiting requests, transfers leadership, writes the pending log entries and a
// checkpoint of every shard, and marks the close as clean. If the store has failed or is abandoned
// (`Service::abandon`), the close only waits for the running tasks.
//
// This work needs a consistent view of all shards. `Shutdown` therefore has a strand of its own, the closing
// strand, to which the `Scheduler` hands all other strands of the store. From then on, one thread at a time
// runs the whole store.

#include <atomic>
#include <memory>
#include <vector>

#include "node/loop/shard_loop.hpp"

namespace peerq::node {

/// **Thread** any.
class Shutdown final : Stepper {
 public:
  /// `loops` is in the order of the shard ids, which have no gaps. The store's other strands must already
  /// exist.
  Shutdown(SharedParts& shared, const std::vector<std::unique_ptr<ShardLoop>>& loops)
      : shared_(shared), life_(shared.life), loops_(loops), strand_(shared.strands, *this) {}

  void request_abandon() noexcept { wants_abandon_.store(true, std::memory_order_relaxed); }
  /// Returns the result of `close`. It is valid once `Lifecycle::closed` is set.
  Result<void> result() const;
  bool has_released_store() const noexcept { return has_released_store_.load(std::memory_order_acquire); }

 private:
  void step(Round& round) override;
  void release_store(Round& round);
  void advance(bool is_quiet);
  bool resign();
  bool is_drained() const;
  bool defers_trims() const;
  bool has_uncommitted_call() const;
  bool save_and_mark();
  ShardComponents& shard(ShardId id) const {
    return loops_[id.value - first().runner.replica.id.value]->parts;
  }
  /// Returns the store's first shard: the catalog in the root, or the only shard of a spread replica.
  ShardComponents& first() const { return loops_.front()->parts; }

  SharedParts& shared_;
  Lifecycle& life_;
  const std::vector<std::unique_ptr<ShardLoop>>& loops_;
  Strand strand_;
  std::atomic<bool> wants_abandon_{false};
  std::atomic<bool> has_released_store_{false};
  /// The time at which `resign` stops waiting for the next leader.
  SteadyTime resign_by_ = SteadyTime::never();
  bool is_saving_ = false;
  bool is_marked_ = false;
  /// Whether the close was abandoned because its last writes found no disk space.
  bool has_given_up_ = false;
  /// Whether the close has left a call of the local application with an unknown outcome: the call's entry was
  /// proposed, but not committed.
  bool leaves_call_undecided_ = false;
};

}  // namespace peerq::node
