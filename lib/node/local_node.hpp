#pragma once
// The node in this process: owns its components, and takes requests and peer messages from any thread.

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

#include "node/strand.hpp"

namespace peerq::node {

struct Components;
class StepLoop;

/// **Thread** any.
class LocalNode final : public Service, public port::PeerListener, public Stepper {
 public:
  /// `shards` is indexed by shard id.
  LocalNode(NodeResources resources, std::vector<ShardParts> shards, ReopenShard reopen);
  ~LocalNode() override;

  /// For a peer of a cluster; call before `recover`.
  void set_forwarder(std::weak_ptr<Forwarder> forwarder);
  /// Replays the logs and starts the node. Call once, before any request. Blocks on the disk.
  /// **Errors** corrupt, version_mismatch, node_failed, storage_full.
  Result<void> recover();

  void submit(RequestPointer request) override;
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
  void step(bool executor_stopped) override;

  std::unique_ptr<Components> components_;
  std::unique_ptr<StepLoop> loop_;
};

}  // namespace peerq::node
