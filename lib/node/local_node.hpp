#pragma once
// The root of a peer, or one of its replicas of a spread shard: owns the shards of one store, and passes
// requests and peer messages to their strands.

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

#include "call/forwarder.hpp"
#include "host/node_parts.hpp"
#include "node/health.hpp"
#include "shard/shard_status.hpp"

namespace peerq::node {

class ShardRunner;

/// **Thread** any.
class LocalNode final : public Service,
                        public port::PeerListener,
                        public std::enable_shared_from_this<LocalNode> {
 public:
  /// `shards` is indexed by shard id. A spread replica has only the data shard.
  LocalNode(NodeResources resources, std::vector<ShardParts> shards, const ReopenShard& reopen);
  ~LocalNode() override;

  /// For a peer of a cluster; call before `recover`.
  void set_forwarder(std::weak_ptr<Forwarder> forwarder);
  /// Where the requests go that the shards make of other shards; call before `recover`.
  void set_front(std::weak_ptr<Service> front);
  /// The statuses of the shards. It keeps this node alive.
  std::shared_ptr<StatusBoard> board();
  /// Replays the logs and starts the node. Call once, before any request. Blocks on the disk.
  /// **Errors** corrupt, version_mismatch, node_failed, storage_full.
  Result<void> recover();

  void submit(RequestPointer request) override;
  void submit_all(std::span<RequestPointer> requests) override;
  void call(const RequestPointer& request) override;
  /// The first half of `call`: starts the request and does the work that its caller can do, without waiting
  /// for it.
  void begin_call(const RequestPointer& request);
  /// Gives the data shard a step, and then calls `then` once the forwarder has all that was submitted before.
  void flush(Task then);
  void await_word(std::atomic<std::uint32_t>& word) override;
  void cancel(Cancellation cancellation) override;

  /// Starts what `close` waits for.
  void begin_close();
  /// Also writes a last checkpoint of every shard.
  Result<void> close(SteadyTime deadline) override;
  void abandon() override;
  bool quiet(SteadyTime deadline) override;
  /// Also releases the store.
  void shut() override;
  /// For `ExceptionGuard::on_discard`: releases the store without another step.
  void discard();

  std::shared_ptr<const port::Permissions> permissions() const override;
  void confirm_clock() override;
  void report_damage(ShardId shard, Error damage) override;
  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) override;

  /// Calls `visitor` on the shard's strand. A node that has released its store destroys it instead.
  void visit(ShardId shard, UniqueFunction<void(ShardRunner&)> visitor);
  /// Never blocks. If the disk is full, the node also looks for space in the background.
  Health check_health();

  /// Whether this peer of a cluster is the active leader.
  bool serves_queues() const noexcept;
  /// Valid until `shut`.
  port::Store& store() const noexcept;

 private:
  struct Parts;
  std::unique_ptr<Parts> parts_;
};

}  // namespace peerq::node
