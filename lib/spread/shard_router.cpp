#include "spread/shard_router.hpp"

#include <algorithm>
#include <utility>

#include "call/completion.hpp"
#include "call/guard/exception_guard.hpp"
#include "node/peer_words.hpp"
#include "routing/node_queries.hpp"

namespace peerq::spread {

ShardRouter::ShardRouter(const Dependencies& dependencies)
    : Service(dependencies.core->environment()),
      core_(dependencies.core),
      root_(dependencies.root),
      is_clustered_(dependencies.network != nullptr),
      stop_threads_(dependencies.stop_threads),
      timers_(std::make_shared<Timers>(dependencies.make_executor(), environment().clock)),
      routes_(std::make_shared<ShardRoutes>(dependencies, timers_)),
      keeper_(std::make_shared<ReplicaKeeper>(dependencies, routes_, replicas_)),
      balancer_(std::make_shared<Balancer>(dependencies, routes_)),
      queues_(routes_, timers_, is_clustered_) {}

std::shared_ptr<ShardRouter> ShardRouter::make(const Dependencies& dependencies) {
  std::shared_ptr<ShardRouter> router(new ShardRouter(dependencies));
  router->core_->set_front(router);
  router->keeper_->set_front(router);
  router->core_->board()->observe([weak = router->weak_from_this()] {
    if (const auto self = weak.lock()) self->note_root_changed();
  });
  if (const auto& guard = router->environment().guard) {
    guard->on_discard(router, [](ShardRouter& failed) {
      failed.timers_->stop();
      (void)failed.routes_->stop();
    });
  }
  return router;
}

/// On a strand of the root, or any other thread.
void ShardRouter::note_root_changed() {
  if (!has_shards_ && !routes_->catalog()->shards->is_used()) return;
  has_shards_ = true;
  if (!is_follow_posted_.exchange(true))
    timers_->executor().post(port::Lane::core, while_alive(*this, &ShardRouter::follow_root));
}

void ShardRouter::follow_root() {
  is_follow_posted_ = false;
  const auto catalog = routes_->catalog();
  const auto former = std::exchange(followed_, catalog);
  if (former == nullptr || former->shards != catalog->shards ||
      former->members_version != catalog->members_version) {
    routes_->update();
    balancer_->poll();
  }
  keeper_->poll();
  queues_.release();
  if (former == nullptr || former->users_version != catalog->users_version) queues_.check_rights(*catalog);
  for (const RunningReplica& replica : replicas_->all()) replica.node->flush({});
}

bool ShardRouter::is_for_root(const node::Request& request) const {
  if (request.scope == node::Scope::node || request.kind == node::Kind::backup) return !has_shards_;
  if (node::asks(request, port::Question::backup))
    return request.get<node::QueryRequest>().ask.backup.shard == ShardId();
  return !node::involves_spread(request);
}

void ShardRouter::route(RequestPointer request, Caller caller) {
  if (node::asks(*request, port::Question::cluster)) return answer_cluster(*routes_, request);
  if (node::asks(*request, port::Question::usage)) return answer_usage(*routes_, *replicas_, request);
  if (request->kind == node::Kind::backup) {
    if (routes_->catalog()->shards->shards.empty()) return root_->submit(std::move(request));
    return routes_->end(request, errc::cross_shard);  // the caller then asks the leader of each shard
  }
  if (node::asks(*request, port::Question::backup)) {
    request->spread_shard = request->get<node::QueryRequest>().ask.backup.shard;
    return routes_->submit(std::move(request));
  }
  if (queues_.route(std::move(request), caller))
    note_root_changed();  // the catalog may have changed meanwhile
}

void ShardRouter::submit(RequestPointer request) {
  is_for_root(*request) ? root_->submit(std::move(request)) : route(std::move(request), Caller::asynchronous);
}

void ShardRouter::submit_all(std::span<RequestPointer> requests) {
  std::size_t for_root = 0;
  for (RequestPointer& request : requests) {
    if (is_for_root(*request)) {
      requests[for_root++].swap(request);
    } else {
      route(std::move(request), Caller::network);
    }
  }
  if (for_root != 0) root_->submit_all(requests.first(for_root));
}

void ShardRouter::call(const RequestPointer& request) {
  if (is_for_root(*request)) return root_->call(request);
  request->holds_caller = true;
  route(request, Caller::blocking);
  node::await_end(executor(), *request, [this] { end_if_stopped(); });
}

void ShardRouter::await_word(std::atomic<std::uint32_t>& word) {
  if (!has_shards_) return root_->await_word(word);
  while (word.load(std::memory_order_acquire) == 0) {
    executor().wait(word, 0, SteadyTime::never());
    if (word.load(std::memory_order_acquire) == 0) end_if_stopped();
  }
}

/// A node whose executor has stopped ends its requests in its next step.
void ShardRouter::end_if_stopped() {
  core_->flush({});
  for (const RunningReplica& replica : replicas_->all()) replica.node->flush({});
}

void ShardRouter::cancel(node::Cancellation cancellation) {
  const node::Request& target = *cancellation.target;
  if (target.is_routed || node::involves_spread(target)) return queues_.cancel(cancellation);
  if (!has_shards_ || !routes_->cancel(cancellation)) root_->cancel(std::move(cancellation));
}

/// A forwarded receive costs a round trip, which a second one hides.
std::size_t ShardRouter::standing_receives() const noexcept {
  return has_shards_ && is_clustered_ ? 2 : root_->standing_receives();
}

std::optional<port::Server> ShardRouter::leader_of(ShardId shard) {
  const auto route = routes_->route_to(shard);
  return route != nullptr ? route->leader() : std::nullopt;
}

SteadyTime ShardRouter::admit_relay(PeerId from, ShardId shard) {
  const auto route = routes_->route_to(shard);
  return route != nullptr ? route->admit_relay(from, clock().steady()) : SteadyTime();
}

void ShardRouter::confirm_clock() {
  root_->confirm_clock();
  for (const RunningReplica& replica : replicas_->all()) replica.node->confirm_clock();
}

/// Corruption in a message from another peer says nothing about the local replica.
void ShardRouter::report_damage(ShardId shard, Error damage) {
  if (!engine::is_spread(shard)) return root_->report_damage(shard, std::move(damage));
  const auto replica = replicas_->find(shard).node;
  if (replica != nullptr && (!is_clustered_ || replica->serves_queues()))
    return replica->report_damage(data_shard, std::move(damage));
  observer().log(LogLevel::error, "received a damaged message from another peer: " + damage.text());
}

/// All shards share the connection, so one burst can hold the messages of several.
void ShardRouter::on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) {
  if (messages.empty() && has_shards_) replicas_->on_messages(from, {});
  if (std::ranges::all_of(messages, is_root_message)) return core_->on_messages(from, std::move(messages));
  for (auto& run : split_by_group(std::move(messages)))
    is_root_message(run.front()) ? core_->on_messages(from, std::move(run))
                                 : replicas_->on_messages(from, std::move(run));
}

Result<void> ShardRouter::close(SteadyTime deadline) {
  root_->retire();
  keeper_->stop();
  queues_.close();
  // Forwarded calls get a third of the time, and the replicas half of the rest.
  const auto share = [&](int divisor) { return clock().steady() + (deadline - clock().steady()) / divisor; };
  const SteadyTime forwarded_by = share(3);
  Result<void> result = keeper_->quiet(share(2)) ? Result<void>() : errc::timeout;
  for (const auto& route : routes_->stop()) {
    if (auto closed = route->close(forwarded_by); !closed) result = std::move(closed);
  }
  if (auto closed = replicas_->close(share(2)); !closed) result = std::move(closed);
  auto closed = root_->close(deadline);
  if (result.error() == errc::timeout) return result;  // the caller must abandon what is left
  return closed ? result : closed;
}

void ShardRouter::abandon() {
  keeper_->stop();
  queues_.close();
  replicas_->abandon();
  root_->abandon();
  for (const auto& route : routes_->stop()) route->abandon();
}

bool ShardRouter::quiet(SteadyTime deadline) {
  return keeper_->quiet(deadline) && replicas_->quiet(deadline) && root_->quiet(deadline);
}

/// The root goes last, because its store holds the lock of the directory.
void ShardRouter::shut() {
  keeper_->stop();
  queues_.close();
  timers_->executor().stop();
  timers_->stop();
  replicas_->shut();
  for (const auto& route : routes_->stop()) route->shut();
  if (stop_threads_) stop_threads_();
  root_->shut();
}

}  // namespace peerq::spread
