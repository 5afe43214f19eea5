#pragma once
// The service of a single node or a peer. It gives requests to the router and peer messages to the local
// node, and ends the node's parts in the right order.

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "node/placement/balancer.hpp"
#include "node/placement/replica_keeper.hpp"
#include "remote/peer/peer_links.hpp"
#include "remote/server/server.hpp"

namespace peerq::detail {

/// A peer's connections to the others. **Thread** any.
class PeerConnections {
 public:
  PeerConnections(std::shared_ptr<const remote::KnownPeers> known_peers,
                  std::shared_ptr<remote::PeerLinks> peer_links,
                  std::vector<std::shared_ptr<port::Transport>> transports, std::string own_address) noexcept
      : known(std::move(known_peers)),
        links(std::move(peer_links)),
        transports_(std::move(transports)),
        own_address_(std::move(own_address)) {}

  const std::string& own_address() const noexcept { return own_address_; }

  /// The server is then closed with the peer.
  void attach(std::shared_ptr<remote::Server> server);
  /// Null until `attach` and after `disconnect`.
  std::shared_ptr<remote::Server> server() const;
  /// Ends all connections at once, and breaks the ownership cycle between the server and the service.
  void disconnect();
  /// The transports end here and not with their last owner, which may be one of their threads.
  void release_transports() noexcept { transports_.clear(); }

  const std::shared_ptr<const remote::KnownPeers> known;
  const std::shared_ptr<remote::PeerLinks> links;

 private:
  std::vector<std::shared_ptr<port::Transport>> transports_;
  mutable std::mutex mutex_;
  std::shared_ptr<remote::Server> server_;
  const std::string own_address_;
};

/// What starts, moves and stops the replicas of spread shards.
struct ShardManagement {
  /// The keeper and the balancer run on it, so that opening a store does not delay the root's reads.
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<placement::ReplicaKeeper> keeper;
  std::shared_ptr<placement::Balancer> balancer;
  /// Called last, when that executor and those of the replicas have stopped. May be null.
  std::function<void()> stop_threads;
  /// Starts a thread for that executor unless one is running, and returns whether there is one. May be null.
  std::function<bool()> ensure_thread;
};

/// **Thread** any.
class NodeService final : public node::Service,
                          public port::PeerListener,
                          public std::enable_shared_from_this<NodeService> {
 public:
  /// Call it before the root recovers. `connections` is null on a single node. Without `shards`, spread
  /// queues are not supported.
  static std::shared_ptr<NodeService> make(std::shared_ptr<routing::Router> router,
                                           std::shared_ptr<PeerConnections> connections,
                                           std::optional<ShardManagement> shards);

  node::LocalNode& local_node() const noexcept { return node_; }
  routing::Router& router() const noexcept { return *router_; }
  /// Empty on a single node.
  std::string peer_address() const { return connections_ != nullptr ? connections_->own_address() : ""; }
  /// An executor whose callback lane runs none of the application's handlers, if the node has one.
  const std::shared_ptr<port::Executor>& background_executor() const noexcept {
    return shards_ ? shards_->executor : environment().executor;
  }
  /// False if the process is at its limit of threads. A task for that executor would then stop the node.
  bool ensure_background_thread() const {
    return !shards_ || !shards_->ensure_thread || shards_->ensure_thread();
  }

  void submit(node::RequestPointer request) override {
    if (yields_to_rival() && refuse_if_send(request)) return;
    router_->submit(std::move(request), routing::Caller::asynchronous);
  }
  void submit_all(std::span<node::RequestPointer> requests) override {
    if (yields_to_rival()) requests = without_sends(requests);
    router_->submit_all(requests);
  }
  void call(const node::RequestPointer& request) override;
  void await_word(std::atomic<std::uint32_t>& word) override { node_.scheduler().await_word(word); }
  void cancel(node::Cancellation cancellation) override { router_->cancel(cancellation); }
  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) override {
    node_.on_messages(from, std::move(messages));
  }

  void retire() override;
  Result<void> close(SteadyTime deadline) override;
  void abandon() override;
  bool quiet(SteadyTime deadline) override;
  void shut() override;

  std::shared_ptr<const port::Permissions> permissions() const override {
    return node_.catalog()->permissions;
  }
  std::shared_ptr<void> watch_users(const node::UserWatcher& watcher) override {
    return user_watchers_.add(watcher);
  }
  std::size_t standing_receives() const noexcept override;
  bool is_outsider() const override { return forwards() && connections_->known->is_outsider(); }
  bool was_member() const override { return connections_ != nullptr && connections_->known->was_member(); }
  const char* removal_notice() const override {
    return connections_ != nullptr ? connections_->links->removal_notice() : nullptr;
  }
  bool has_rival() const override {
    return yields_to_rival() || (connections_ != nullptr && connections_->known->has_rival(clock().steady()));
  }
  std::optional<port::Server> leader() const override { return router_->root_route().leader(); }
  std::optional<port::Server> leader_of(ShardId shard) override;
  bool reaches_leader() const override;
  bool accepts_coalesced(const engine::Send& send) const override;
  SteadyTime admit_relay(PeerId from, ShardId shard) override;
  void confirm_clock() override { node_.confirm_clock(); }
  void report_damage(ShardId shard, Error damage) override { node_.report_damage(shard, std::move(damage)); }

 private:
  NodeService(std::shared_ptr<routing::Router> router, std::shared_ptr<PeerConnections> connections,
              std::optional<ShardManagement> shards);

  /// Whether the requests for the root go to another peer.
  bool forwards() const noexcept { return connections_ != nullptr && !node_.root()->serves_queues(); }
  /// Whether sends are refused, because another cluster acknowledges them behind the same name (R41).
  bool yields_to_rival() const noexcept {
    return connections_ != nullptr && connections_->known->yields(clock());
  }
  /// Ends the request if it sends messages, and returns whether it did.
  bool refuse_if_send(const node::RequestPointer& request);
  /// Refuses the sends, and returns the other requests.
  std::span<node::RequestPointer> without_sends(std::span<node::RequestPointer> requests);
  void note_root_changed();
  void follow_root();
  void follow_users();
  void stop_routing();
  bool await_admission(SteadyTime deadline);
  Result<void> close_spread(SteadyTime deadline);
  Result<void> close_root(SteadyTime deadline);

  const std::shared_ptr<routing::Router> router_;
  node::LocalNode& node_ = router_->node();
  const std::shared_ptr<PeerConnections> connections_;
  const std::optional<ShardManagement> shards_;
  std::atomic<bool> is_follow_posted_{false};
  node::UserWatchers user_watchers_;
  /// The last `CatalogView::users_version` of which the watchers were told.
  std::atomic<std::uint64_t> users_version_{0};
};

}  // namespace peerq::detail
