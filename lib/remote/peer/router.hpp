#pragma once
// What stands before the core of a peer among others: requests are the core's as long as it serves them, and
// what it turns away goes to the peer that does, until one of them has made it.
//
// Invariant: a request is the core's or the client's, never both's; it goes from one to the other in `take`
// and `served_anew` only.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "node/core.hpp"
#include "node/elsewhere.hpp"
#include "node/service.hpp"
#include "remote/client/client.hpp"
#include "remote/peer/peer_links.hpp"
#include "remote/server/server.hpp"

namespace peerq::remote {

struct RouterConfig {
  std::shared_ptr<node::Core> core;
  /// `passes_on`, and begins with no address.
  std::shared_ptr<Client> leader_client;
  /// The same, for what one peer alone has.
  std::function<std::shared_ptr<Client>(PeerId home)> make_home_client;
  std::shared_ptr<const KnownPeers> known;
  std::shared_ptr<PeerLinks> links;
  /// They end with this.
  std::vector<std::shared_ptr<port::Transport>> transports;
};

/// **Thread** any.
class Router final : public node::Service,
                     public node::Elsewhere,
                     public std::enable_shared_from_this<Router> {
 public:
  explicit Router(RouterConfig config);

  /// It lets others in from now on, and ends with this.
  void serve(std::shared_ptr<Server> server);

  void submit(std::shared_ptr<node::Request> request) override { config_.core->submit(std::move(request)); }
  void call(const std::shared_ptr<node::Request>& request) override { config_.core->call(request); }
  void await_word(std::atomic<std::uint32_t>& word) override { config_.core->await_word(word); }
  void cancel(std::shared_ptr<node::Request> target) override { config_.core->cancel(std::move(target)); }

  /// Clients go elsewhere first, and whoever leads lets another one lead.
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
  void cancel(std::shared_ptr<node::CancelRequest> cancel) override;
  void served_anew(std::shared_ptr<node::LeaderRequest> leader) override;

 private:
  std::shared_ptr<Server> server() const;
  std::shared_ptr<Client> client_for(const node::Request& request);
  std::vector<std::shared_ptr<Client>> clients() const;
  void disconnect_removed_homes();

  RouterConfig config_;
  /// Who is asked instead of this peer; 0: nobody.
  std::atomic<std::uint64_t> leader_{0};
  mutable std::mutex mutex_;
  std::shared_ptr<Server> server_;
  /// To peers on which queues live, made when one is first asked.
  std::map<PeerId, std::shared_ptr<Client>> home_clients_;
};

}  // namespace peerq::remote
