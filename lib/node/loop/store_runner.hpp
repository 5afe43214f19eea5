#pragma once
// Runs the shards of one store, which share the store's log and tables. The root (the node's main store) has
// four shards, and the store of a spread shard's replica has one. The runner recovers and closes the shards
// together, and finds the strand for each request or peer message.

#include <atomic>
#include <memory>
#include <span>
#include <vector>

#include "call/forwarder.hpp"
#include "node/loop/health.hpp"
#include "node/scheduler/node_parts.hpp"
#include "node/scheduler/scheduler.hpp"
#include "node/shard/shard_status.hpp"
#include "os/testkit_api.hpp"

namespace peerq::node {

class ShardRunner;

/// Every `ShardId` in this class is the shard's id within its store. For a spread shard, that id is
/// `data_shard`. **Thread** any.
class PEERQ_TESTKIT_API StoreRunner : public std::enable_shared_from_this<StoreRunner> {
 public:
  /// `shards` is in the order of the ids.
  StoreRunner(std::shared_ptr<Scheduler> scheduler, NodeResources resources, std::vector<ShardParts> shards,
              const ReopenShard& reopen);
  ~StoreRunner();

  /// Sets the forwarder, which takes the requests that another peer of the cluster must serve. Call it before
  /// `recover`.
  void set_forwarder(std::weak_ptr<Forwarder> forwarder);
  /// Sets the service that routes requests from one shard to another. Call it before `recover`.
  void set_front(std::weak_ptr<Service> front);
  /// Replays the logs and joins the scheduler. Call once, before any request. Blocks on the disk.
  /// **Errors** corrupt, version_mismatch, node_failed, storage_full.
  Result<void> recover();

  const Environment& environment() const noexcept;
  const StrandGroup& strands() const noexcept;
  /// Returns the board with the shards' statuses. The pointer keeps this runner alive.
  std::shared_ptr<StatusBoard> board();
  /// The reference is valid until `shut` is called.
  port::Store& store() const noexcept;
  /// Whether this peer of a cluster is the active leader of the store's replicated shards.
  bool serves_queues() const noexcept;
  bool is_closing() const noexcept;
  /// Whether the store has little left to write, and its data is small compared with the free space.
  bool has_spare_capacity() const noexcept;
  /// Returns the store's health without blocking. If the disk is full, also checks in the background whether
  /// space has become free.
  Health check_health();

  /// Returns the strand that handles the request until the request ends or is forwarded.
  Strand& strand_of(const Request& request) const noexcept;
  /// Submits requests that arrived from the network, in order. Moves the pointers out of `requests`.
  void submit_all(std::span<RequestPointer> requests);
  void cancel(Cancellation cancellation);
  /// Makes the data shard run a step, in which it admits or forwards the requests that were submitted so far.
  /// Calls `then` once the forwarded requests have reached the forwarder.
  void flush(Task then);
  /// Lets every shard admit or forward the requests that were submitted so far. Afterwards, a shard sets
  /// `found` if it still holds back a call that `close` must complete (`is_owed_at_close`). Each shard keeps
  /// a copy of `found` until it is done, so the pointer's use count tells the caller when all shards are
  /// done.
  void find_held_calls(const std::shared_ptr<std::atomic<bool>>& found);
  /// Works like `port::PeerListener::on_messages`. `from` is the sender's id in the store's Raft groups.
  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages);
  /// Calls `visitor` on the shard's strand. If the store has been released, destroys `visitor` without
  /// calling it.
  void visit(ShardId shard, UniqueFunction<void(ShardRunner&)> visitor);
  void confirm_clock();
  void stop_shard(ShardId shard, Error damage);

  // These methods close the store, and correspond to the methods of `Service`.

  /// Begins to close the store, and does not wait. `close` waits for the result.
  void begin_close();
  /// Closes the store, which includes writing a last checkpoint of every shard.
  Result<void> close(SteadyTime deadline);
  void abandon();
  bool quiet(SteadyTime deadline);
  /// Ends all requests, releases the store and leaves the scheduler. The store's executor must have stopped.
  void shut();
  /// Releases the store after an exception, without running another step. See `ExceptionGuard::on_discard`.
  void discard();

 private:
  struct Parts;

  const std::shared_ptr<Scheduler> scheduler_;
  const std::unique_ptr<Parts> parts_;
};

}  // namespace peerq::node
