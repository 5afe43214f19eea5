#include "routing/peer_router.hpp"

#include <string>
#include <utility>

namespace peerq::remote {

Router::Router(RouterConfig config) : Service(config.core->environment()), config_(std::move(config)) {}

void Router::serve(std::shared_ptr<Server> server) {
  const std::lock_guard lock(mutex_);
  server_ = std::move(server);
}

/// When receives are forwarded, a second one hides the round trip.
std::size_t Router::standing_receives() const noexcept { return config_.core->serves_queues() ? 1 : 2; }

/// A learner remembers a leader that it has lost contact with, so the connections are checked as well.
bool Router::reaches_leader() const {
  if (config_.core->serves_queues()) return true;
  return config_.links->unsent_bytes(PeerId(leader_.load())).has_value() &&
         !config_.leader_client->is_stalled();
}

/// Corruption in a message from another peer says nothing about the local store.
void Router::report_damage(ShardId shard, Error damage) {
  const bool is_own = shard == interval_shard || shard == memory_shard || config_.core->serves_queues();
  node::Service& where = is_own ? static_cast<node::Service&>(*config_.core) : *config_.leader_client;
  where.report_damage(shard, std::move(damage));
}

/// Returns the client for the peer that stores the request's queue, or else the one for the leader.
std::shared_ptr<Client> Router::client_for(const node::Request& request) {
  if (request.home == PeerId()) return config_.leader_client;
  const std::lock_guard lock(mutex_);
  if (!config_.make_home_client) return config_.leader_client;  // The node is shutting down.
  auto& client = home_clients_[request.home];
  if (client == nullptr) client = config_.make_home_client(request.home);
  return client;
}

std::vector<std::shared_ptr<Client>> Router::clients() const {
  std::vector<std::shared_ptr<Client>> out{config_.leader_client};
  const std::lock_guard lock(mutex_);
  for (const auto& [home, client] : home_clients_) out.push_back(client);
  return out;
}

/// Stops dialling peers that have been removed.
void Router::disconnect_removed_homes() {
  std::vector<std::shared_ptr<Client>> removed;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [home, client] : home_clients_) {
      if (!config_.known->has(home)) removed.push_back(client);
    }
  }
  for (const auto& client : removed) client->redirect({});
}

void Router::take(std::shared_ptr<node::Request> request) {
  const auto client = client_for(*request);
  const auto home = request->home == PeerId() ? std::nullopt : config_.known->find(request->home);
  if (home) client->redirect({home->address});
  client->submit(std::move(request));
}

/// The target may be on its way here, or back to the local node. It is marked, so that whichever gets it ends
/// it. The node is also asked again, in case it got the target before the mark.
void Router::forward_cancellation(const node::Cancellation& cancellation) {
  client_for(*cancellation.target)->cancel(cancellation);
  config_.core->cancel(
      {.target = cancellation.target, .may_ask_again = cancellation.may_ask_again, .was_forwarded = true});
}

/// Withdrawn requests are resubmitted before `done`, which tells the node that they are all back.
void Router::leader_changed(node::LeaderChange change) {
  leader_ = change.is_here ? 0 : change.peer.value;
  if (change.is_here) {
    for (auto& request : config_.leader_client->withdraw()) config_.core->submit(std::move(request));
  } else {
    const auto peer = config_.known->find(change.peer);
    config_.leader_client->redirect(peer ? std::vector{peer->address} : std::vector<std::string>());
  }
  disconnect_removed_homes();
  change.done();
}

void Router::retire() {
  std::unique_lock lock(mutex_);
  const auto server = server_;
  lock.unlock();
  if (server != nullptr) server->retire();
}

Result<void> Router::close(SteadyTime deadline) {
  retire();
  // Forwarded calls get only half of the time, so that the node has the rest.
  const SteadyTime now = clock().steady();
  Result<void> forwarded;
  for (const auto& client : clients()) {
    auto closed = client->close(now + (deadline - now) / 2);
    if (!closed) forwarded = std::move(closed);
  }
  auto closed = config_.core->close(deadline);
  config_.links->close();
  std::unique_lock lock(mutex_);
  const auto server = server_;
  lock.unlock();
  if (server != nullptr) server->close(deadline);
  return closed ? forwarded : closed;
}

void Router::abandon() {
  config_.core->abandon();
  for (const auto& client : clients()) client->abandon();
}

/// Breaks the ownership cycle between the server and the router.
void Router::shut() {
  config_.links->close();
  std::shared_ptr<Server> server;
  {
    const std::lock_guard lock(mutex_);
    server.swap(server_);
    config_.make_home_client = nullptr;
  }
  if (server != nullptr) server->abandon();
  for (const auto& client : clients()) client->shut();
  config_.core->shut();
  config_.transports.clear();
}

}  // namespace peerq::remote
