#include "api/node_service.hpp"

#include <chrono>
#include <cstdint>
#include <utility>

#include "call/reorder_buffer.hpp"
#include "call/tasks.hpp"
#include "node/routing/parts/sticky_parts.hpp"
#include "node/routing/shard_monitor.hpp"

namespace peerq::detail {

void PeerConnections::attach(std::shared_ptr<remote::Server> server) {
  const std::lock_guard lock(mutex_);
  server_ = std::move(server);
}

std::shared_ptr<remote::Server> PeerConnections::server() const {
  const std::lock_guard lock(mutex_);
  return server_;
}

void PeerConnections::disconnect() {
  links->close();
  std::unique_lock lock(mutex_);
  const auto attached = std::exchange(server_, nullptr);
  lock.unlock();
  if (attached != nullptr) attached->abandon();
}

NodeService::NodeService(std::shared_ptr<routing::Router> router,
                         std::shared_ptr<PeerConnections> connections, std::optional<ShardManagement> shards)
    : Service(router->environment()),
      router_(std::move(router)),
      connections_(std::move(connections)),
      shards_(std::move(shards)) {}

std::shared_ptr<NodeService> NodeService::make(std::shared_ptr<routing::Router> router,
                                               std::shared_ptr<PeerConnections> connections,
                                               std::optional<ShardManagement> shards) {
  std::shared_ptr<NodeService> service(
      new NodeService(std::move(router), std::move(connections), std::move(shards)));
  service->node_.set_front(service);
  const auto note_change = [weak = service->weak_from_this()] {
    if (const auto self = weak.lock()) self->note_root_changed();
  };
  service->node_.root()->board()->observe(note_change);
  if (service->shards_) service->router_->on_held(note_change);
  if (service->connections_ != nullptr) {
    service->router_->monitor().enable([weak = std::weak_ptr(service->connections_->links)](PeerId peer) {
      const auto links = weak.lock();
      return links != nullptr && links->unsent_bytes(peer).has_value();
    });
  }
  // The clients, the executors and the stores have registered themselves.
  if (const auto& guard = service->environment().guard) {
    guard->on_discard(service, [](NodeService& failed) {
      failed.router_->stop();
      failed.router_->discard();
      failed.router_->root_route().stop_dialling();
      if (failed.connections_ == nullptr) return;
      failed.connections_->disconnect();
      failed.connections_->release_transports();
    });
  }
  return service;
}

/// On a strand of the root, or any other thread. Nothing but the root runs until the catalog has shards.
void NodeService::note_root_changed() {
  follow_users();
  if (shards_ && router_->note_catalog_changed() && !is_follow_posted_.exchange(true))
    shards_->executor->post(port::Lane::core, node::while_alive(*this, &NodeService::follow_root));
}

void NodeService::follow_users() {
  if (user_watchers_.empty()) return;
  const std::uint64_t version = node_.catalog()->users_version;
  if (users_version_.exchange(version) == version) return;
  const auto notify = [](const NodeService& self) { self.user_watchers_.notify(*self.permissions()); };
  executor().post(port::Lane::core, node::while_alive(*this, notify));
}

void NodeService::follow_root() {
  is_follow_posted_ = false;
  if (router_->follow_catalog()) shards_->balancer->poll();
  shards_->keeper->poll();
  node_.wake_replicas();
}

void NodeService::call(const node::RequestPointer& request) {
  request->holds_caller = true;
  if (!yields_to_rival() || !refuse_if_send(request)) router_->begin_call(request);
  node_.scheduler().await(*request);
}

bool NodeService::refuse_if_send(const node::RequestPointer& request) {
  if (!node::sends_messages(*request)) return false;
  router_->end(request,
               {errc::no_quorum,
                "this cluster was formed although another cluster with the same key exists, and refuses "
                "sends while that one has a quorum; the peer's log says what to do"});
  return true;
}

std::span<node::RequestPointer> NodeService::without_sends(std::span<node::RequestPointer> requests) {
  std::size_t kept = 0;
  for (node::RequestPointer& request : requests) {
    if (!refuse_if_send(request)) requests[kept++].swap(request);
  }
  return requests.first(kept);
}

/// A forwarded receive costs a round trip, which a second one hides.
std::size_t NodeService::standing_receives() const noexcept {
  return forwards() || (router_->has_shards() && node_.is_clustered()) ? 2 : 1;
}

/// A learner remembers a leader that it has lost contact with, so the connections are checked as well.
bool NodeService::reaches_leader() const {
  if (!forwards()) return true;
  const auto server = leader();
  return server && connections_->links->unsent_bytes(server->id).has_value() &&
         !router_->root_route().is_stalled();
}

std::optional<port::Server> NodeService::leader_of(ShardId shard) {
  const auto route = router_->route_to(shard);
  return route != nullptr ? route->leader() : std::nullopt;
}

bool NodeService::accepts_coalesced(const engine::Send& send) const {
  const auto catalog = node_.catalog();
  const node::QueuePlace* const place = catalog->queues.find(send.queue);
  if (place == nullptr) return true;  // The queue was deleted, or the client's knowledge of it is newer.
  if (place->coalescing == node::Coalescing::undivided && send.items.size() > node::undivided_batch_max)
    return false;
  return std::ranges::all_of(send.items, [place](const engine::SendItem& item) {
    return node::may_coalesce(item, place->coalescing, place->max_message_size);
  });
}

SteadyTime NodeService::admit_relay(PeerId from, ShardId shard) {
  const auto route = router_->route_to(shard);
  return route != nullptr ? route->admit_relay(from, clock().steady()) : SteadyTime();
}

void NodeService::retire() {
  if (const auto server = connections_ != nullptr ? connections_->server() : nullptr) server->retire();
}

void NodeService::stop_routing() {
  if (shards_) shards_->keeper->stop();
  router_->close();
}

/// A closing store refuses whatever it has not admitted yet. So this waits until the calls that the
/// application has made so far are admitted or forwarded (S93). Returns false at `deadline`.
bool NodeService::await_admission(SteadyTime deadline) {
  const auto sleep_briefly = [&] {
    const SteadyTime now = clock().steady();
    if (now >= deadline) return false;
    std::atomic<std::uint32_t> unchanged{0};
    executor().wait(unchanged, 0, now + std::chrono::milliseconds(1));
    return true;
  };
  do {
    const auto is_held = std::make_shared<std::atomic<bool>>(router_->holds_owed_call());
    node_.root()->find_held_calls(is_held);
    for (const node::RunningReplica& replica : node_.replicas()) replica.runner->find_held_calls(is_held);
    while (is_held.use_count() > 1) {
      if (!sleep_briefly()) return false;
    }
    if (!is_held->load()) return true;
  } while (sleep_briefly());
  return false;
}

/// The replicas close first: they need the root's connections to transfer their leadership.
Result<void> NodeService::close(SteadyTime deadline) {
  retire();
  const SteadyTime now = clock().steady();
  const bool are_admitted = await_admission(now + (deadline - now) / 2);
  stop_routing();
  Result<void> spread = close_spread(deadline);
  Result<void> root = close_root(deadline);
  // After a timeout, the caller abandons what is left.
  if (!are_admitted || spread.error() == errc::timeout) return errc::timeout;
  return root ? spread : root;
}

/// Forwarded calls get a third of the time, and the replicas half of the rest.
Result<void> NodeService::close_spread(SteadyTime deadline) {
  if (!shards_) return {};
  const auto share = [&](int divisor) { return clock().steady() + (deadline - clock().steady()) / divisor; };
  const SteadyTime forwarded_by = share(3);
  Result<void> result = shards_->keeper->quiet(share(2)) ? Result<void>() : errc::timeout;
  router_->stop();
  for (const auto& route : router_->spread_routes()) {
    if (auto closed = route->close(forwarded_by); !closed) result = std::move(closed);
  }
  // Forwarded calls come back if this peer has become their leader meanwhile.
  if (connections_ != nullptr && !await_admission(share(3))) result = errc::timeout;
  if (auto closed = node_.close_replicas(share(2)); !closed) result = std::move(closed);
  return result;
}

/// Forwarded calls get only half of the time, so that the root has the rest.
Result<void> NodeService::close_root(SteadyTime deadline) {
  const SteadyTime now = clock().steady();
  Result<void> forwarded = router_->root_route().close(now + (deadline - now) / 2);
  if (forwarded && connections_ != nullptr && !await_admission(now + (deadline - now) / 4 * 3))
    forwarded = errc::timeout;
  Result<void> closed = node_.root()->close(deadline);
  if (connections_ != nullptr) {
    connections_->links->close();
    if (const auto server = connections_->server()) server->close(deadline);
  }
  return closed ? forwarded : closed;
}

/// The clients are disconnected first. They would otherwise get `closed` instead of going on at another peer.
void NodeService::abandon() {
  retire();
  stop_routing();
  node_.abandon();
  router_->stop();
  router_->root_route().abandon();
  for (const auto& route : router_->spread_routes()) route->abandon();
}

bool NodeService::quiet(SteadyTime deadline) {
  return (!shards_ || shards_->keeper->quiet(deadline)) && node_.quiet(deadline);
}

/// The root goes last, because its store holds the lock of the directory.
void NodeService::shut() {
  stop_routing();
  if (shards_) shards_->executor->stop();
  node_.shut_replicas();
  router_->stop();
  for (const auto& route : router_->spread_routes()) route->shut();
  if (shards_ && shards_->stop_threads) shards_->stop_threads();
  if (connections_ != nullptr) connections_->disconnect();
  router_->root_route().shut();
  node_.root()->shut();
  if (connections_ != nullptr) connections_->release_transports();
}

}  // namespace peerq::detail
