#pragma once
// The service of a peer or a single node. It passes the requests for spread queues to their shards and all
// others to the root, and ends the peer's replicas together with the root (docs/internals/sharding.md).

#include <atomic>
#include <memory>
#include <mutex>

#include "routing/queue_router.hpp"
#include "spread/balancer.hpp"
#include "spread/replica_keeper.hpp"

namespace peerq::spread {

/// **Thread** any.
class ShardRouter final : public node::Service,
                          public port::PeerListener,
                          public std::enable_shared_from_this<ShardRouter> {
 public:
  /// Call it before the root recovers.
  static std::shared_ptr<ShardRouter> make(const Dependencies& dependencies);

  void submit(RequestPointer request) override;
  void submit_all(std::span<RequestPointer> requests) override;
  void call(const RequestPointer& request) override;
  void await_word(std::atomic<std::uint32_t>& word) override;
  void cancel(node::Cancellation cancellation) override;

  /// The replicas close first: they need the root's connections to transfer their leadership.
  Result<void> close(SteadyTime deadline) override;
  void abandon() override;
  bool quiet(SteadyTime deadline) override;
  void shut() override;

  std::shared_ptr<const port::Permissions> permissions() const override { return root_->permissions(); }
  std::size_t standing_receives() const noexcept override;
  bool is_outsider() const override { return root_->is_outsider(); }
  bool was_member() const override { return root_->was_member(); }
  std::optional<port::Server> leader() const override { return root_->leader(); }
  std::optional<port::Server> leader_of(ShardId shard) override;
  bool reaches_leader() const override { return root_->reaches_leader(); }
  SteadyTime admit_relay(PeerId from, ShardId shard) override;
  void confirm_clock() override;
  void report_damage(ShardId shard, Error damage) override;

  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) override;

  const std::shared_ptr<node::LocalNode>& local_node() const noexcept { return core_; }
  /// The replicas that run on this peer.
  const ReplicaSet& replicas() const noexcept { return *replicas_; }

 private:
  explicit ShardRouter(const Dependencies& dependencies);

  bool is_for_root(const node::Request& request) const;
  void route(RequestPointer request, Caller caller);
  void note_root_changed();
  void follow_root();
  void end_if_stopped();

  const std::shared_ptr<node::LocalNode> core_;
  const std::shared_ptr<node::Service> root_;
  const bool is_clustered_;
  const std::function<void()> stop_threads_;
  const std::shared_ptr<Timers> timers_;
  const std::shared_ptr<ShardRoutes> routes_;
  const std::shared_ptr<ReplicaSet> replicas_ = std::make_shared<ReplicaSet>();
  const std::shared_ptr<ReplicaKeeper> keeper_;
  const std::shared_ptr<Balancer> balancer_;
  QueueRouter queues_;
  /// The catalog has had a spread shard or a setting for them. Until then nothing but the root runs.
  std::atomic<bool> has_shards_{false};
  std::atomic<bool> is_follow_posted_{false};
  /// The catalog that `follow_root` has last seen. Only for the timers' core lane.
  std::shared_ptr<const node::CatalogView> followed_;
};

}  // namespace peerq::spread
