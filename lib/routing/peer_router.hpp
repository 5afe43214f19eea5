#pragma once
// The service of a cluster member. Requests go to the local node, and those that it cannot serve are
// forwarded to the peer that can, until one of the two has executed them.
//
// Invariant: a request belongs either to the local node or to a forwarding client. It changes hands only in
// `take` and `leader_changed`.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "call/forwarder.hpp"
#include "call/service.hpp"
#include "node/local_node.hpp"
#include "remote/client/client.hpp"
#include "remote/peer/peer_links.hpp"
#include "remote/server/server.hpp"

namespace peerq::remote {

struct RouterConfig {
  std::shared_ptr<node::LocalNode> core;
  /// Forwards to the leader. It has `ClientConfig::forwards` set, and starts without an address.
  std::shared_ptr<Client> leader_client;
  /// Creates such a client for the queues that are stored only on the peer `home`.
  std::function<std::shared_ptr<Client>(PeerId home)> make_home_client;
  std::shared_ptr<const KnownPeers> known;
  std::shared_ptr<PeerLinks> links;
  /// Released by `shut`.
  std::vector<std::shared_ptr<port::Transport>> transports;
};

/// **Thread** any.
class Router final : public node::Service,
                     public node::Forwarder,
                     public std::enable_shared_from_this<Router> {
 public:
  explicit Router(RouterConfig config);

  /// Attaches the server, which is then closed together with the router.
  void serve(std::shared_ptr<Server> server);
  const std::shared_ptr<node::LocalNode>& local_node() const noexcept { return config_.core; }

  void submit(std::shared_ptr<node::Request> request) override { config_.core->submit(std::move(request)); }
  void submit_all(std::span<node::RequestPointer> requests) override { config_.core->submit_all(requests); }
  void call(const std::shared_ptr<node::Request>& request) override { config_.core->call(request); }
  void await_word(std::atomic<std::uint32_t>& word) override { config_.core->await_word(word); }
  void cancel(node::Cancellation cancellation) override { config_.core->cancel(std::move(cancellation)); }

  void retire() override;
  /// Disconnects the clients first. A leader then transfers its leadership.
  Result<void> close(SteadyTime deadline) override;
  void abandon() override;
  bool quiet(SteadyTime deadline) override { return config_.core->quiet(deadline); }
  void shut() override;

  std::shared_ptr<const port::Permissions> permissions() const override {
    return config_.core->permissions();
  }
  std::size_t standing_receives() const noexcept override;
  bool is_outsider() const override { return !config_.core->serves_queues() && config_.known->is_outsider(); }
  bool was_member() const override { return config_.known->was_member(); }
  std::optional<port::Server> leader() const override { return config_.known->find(PeerId(leader_.load())); }
  bool reaches_leader() const override;
  void confirm_clock() override { config_.core->confirm_clock(); }
  void report_damage(ShardId shard, Error damage) override;

  void take(std::shared_ptr<node::Request> request) override;
  void forward_cancellation(const node::Cancellation& cancellation) override;
  void leader_changed(node::LeaderChange change) override;

 private:
  std::shared_ptr<Client> client_for(const node::Request& request);
  std::vector<std::shared_ptr<Client>> clients() const;
  void disconnect_removed_homes();

  RouterConfig config_;
  /// The peer that requests are forwarded to; 0 if this peer serves them or knows no leader.
  std::atomic<std::uint64_t> leader_{0};
  mutable std::mutex mutex_;
  std::shared_ptr<Server> server_;
  /// The clients from `make_home_client`, created on first use.
  std::map<PeerId, std::shared_ptr<Client>> home_clients_;
};

}  // namespace peerq::remote
