#pragma once
// The node in this process: owns its shards, and passes requests and peer messages to their strands.

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

#include "node/node_parts.hpp"
#include "node/routing/forwarder.hpp"

namespace peerq::node {

/// **Thread** any.
class LocalNode final : public Service,
                        public port::PeerListener,
                        public std::enable_shared_from_this<LocalNode> {
 public:
  /// `shards` is indexed by shard id.
  LocalNode(NodeResources resources, std::vector<ShardParts> shards, const ReopenShard& reopen);
  ~LocalNode() override;

  /// For a peer of a cluster; call before `recover`.
  void set_forwarder(std::weak_ptr<Forwarder> forwarder);
  /// Replays the logs and starts the node. Call once, before any request. Blocks on the disk.
  /// **Errors** corrupt, version_mismatch, node_failed, storage_full.
  Result<void> recover();

  void submit(RequestPointer request) override;
  void submit_all(std::span<RequestPointer> requests) override;
  void call(const RequestPointer& request) override;
  void await_word(std::atomic<std::uint32_t>& word) override;
  void cancel(Cancellation cancellation) override;

  /// Also writes a last checkpoint of every shard.
  Result<void> close(SteadyTime deadline) override;
  void abandon() override;
  bool quiet(SteadyTime deadline) override;
  /// Also releases the store.
  void shut() override;

  std::shared_ptr<const port::Permissions> permissions() const override;
  void confirm_clock() override;
  void report_damage(ShardId shard, Error damage) override;
  void heard(PeerId from, std::vector<port::PeerWord>&& words) override;

  /// Whether this peer of a cluster is the active leader.
  bool serves_queues() const noexcept;
  /// Valid until `shut`.
  port::Store& store() const noexcept;

 private:
  struct Parts;
  std::unique_ptr<Parts> parts_;
};

}  // namespace peerq::node
