#include "node/routing/router.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/inline.hpp"
#include "call/shard_errors.hpp"
#include "node/routing/node_queries.hpp"
#include "node/routing/parts/assignment.hpp"
#include "node/routing/parts/generation_gate.hpp"
#include "node/routing/parts/part_receiver.hpp"
#include "node/routing/parts/sticky_parts.hpp"
#include "node/routing/shard_monitor.hpp"

namespace peerq::routing {
namespace {

/// How long a route waits for the local replica to learn who the leader is. A replica that takes longer may
/// be cut off from the leader, so the route then tries the other replicas.
constexpr auto first_leader_time = std::chrono::seconds(5);

/// Returns the first queue that the request names and that `matches` accepts.
template <class Matches>
std::optional<QueueId> find_named(const node::Request& request, Matches matches) {
  std::optional<QueueId> found;
  node::visit_named_queues(request, [&](QueueId queue) {
    if (!found && queue != QueueId() && matches(engine::queue_of(queue))) found = engine::queue_of(queue);
  });
  return found;
}

/// Refuses a redrive that could put messages into the wrong part of the target queue. Each part of the source
/// moves all its messages to one part of the target, without looking at their group ids. That is correct only
/// if the target has a single part, or if it is placed beside the source, so that both queues assign each
/// group to the same part.
Error check_redrive(const node::Request& request, const node::CatalogView& catalog) {
  const QueueId named = node::redrive_target(request);
  if (named == QueueId()) return {};
  if (engine::part_of(named) != 0) return errc::queue_not_found;
  const SpreadQueue target = find_spread(catalog, named);
  const SpreadQueue source = find_spread(catalog, request.queue);
  // Also accept a target that had a single part and was spread later. The redrive goes to its original part,
  // which passes each message on to the right new part.
  if (target == nullptr || active_parts(*target, 0) == engine::part_bit(0) ||
      (source != nullptr && engine::is_beside(*source, *target)))
    return {};
  return {errc::cross_shard,
          fmt::format(
              "target queue \"{}\" is on several shards; name no target, so that each message returns to its "
              "source, or create the two queues beside each other",
              target->name)};
}

}  // namespace

/// Holds the requests for queues that this peer's catalog does not have yet, in order. **Thread** any.
class CatalogGates {
 public:
  explicit CatalogGates(Router& router) noexcept : router_(router) {}

  /// Holds the request if it names a queue that the catalog does not have yet. With `keeps_order`, also holds
  /// the request if earlier requests for its queue have not been released yet. Returns true if the request is
  /// held, or was ended because too many are held. Otherwise the caller must continue with the request.
  bool hold(const RequestPointer& request, bool keeps_order) {
    const QueueId next = router_.catalog()->next_queue;
    auto awaited = find_named(*request, [next](QueueId queue) { return !engine::is_assigned(queue, next); });
    if (!awaited && !(keeps_order && has_gates_)) return false;
    std::unique_lock lock(mutex_);
    if (is_closed_) return false;
    if (!awaited) awaited = find_named(*request, [this](QueueId queue) { return gates_.contains(queue); });
    if (!awaited) return false;
    auto& gate = gates_[*awaited];
    if (gate == nullptr) gate = std::make_shared<RequestGate>(router_.environment(), false);
    has_gates_ = true;
    const RequestGate::Entry entry = gate->enter(request);
    if (entry == RequestGate::Entry::passed) gate->leave();
    lock.unlock();
    if (entry == RequestGate::Entry::full) router_.end(request, too_many_held());
    return entry != RequestGate::Entry::passed;
  }

  /// Calls `deliver` for the held requests whose queues are in the catalog now. Calls of `release` must not
  /// overlap.
  void release(const std::function<void(RequestPointer)>& deliver) {
    if (!has_gates_) return;
    for (const auto& [queue, gate] : gates()) {
      if (!engine::is_assigned(queue, router_.catalog()->next_queue)) continue;
      gate->open([&](RequestPointer request) {
        if (!hold(request, false)) deliver(std::move(request));
      });
    }
    const std::lock_guard lock(mutex_);
    std::erase_if(gates_, [](const auto& one) { return !one.second->holds_any(); });
    has_gates_ = !gates_.empty();
  }

  /// Removes the request if it is held, and returns whether it was. If so, the caller must end the request.
  bool remove(const node::Request& request) {
    const auto removes = [&request](const auto& one) { return one.second->remove(request); };
    return has_gates_ && std::ranges::any_of(gates(), removes);
  }

  bool holds_owed_call() const {
    return std::ranges::any_of(gates(), [](const auto& one) { return one.second->holds_owed_call(); });
  }

  /// Ends the held requests with `closed`. No request is held afterwards.
  void close() {
    {
      const std::lock_guard lock(mutex_);
      is_closed_ = true;
    }
    for (const auto& [queue, gate] : gates())
      gate->open([this](const RequestPointer& request) { router_.end(request, errc::closed); });
  }

 private:
  std::map<QueueId, std::shared_ptr<RequestGate>> gates() const {
    const std::lock_guard lock(mutex_);
    return gates_;
  }

  Router& router_;
  mutable std::mutex mutex_;
  std::map<QueueId, std::shared_ptr<RequestGate>> gates_;
  bool is_closed_ = false;
  std::atomic<bool> has_gates_{false};
};

/// The state of one `fan_out`: the original request, and the sub-requests that were sent for it.
struct Router::Split {
  Split(RequestPointer own, Requests all, Join joining)
      : whole(std::move(own)), parts(std::move(all)), join(std::move(joining)), open(parts.size()) {}

  const RequestPointer whole;
  const Requests parts;
  Join join;
  /// The number of sub-requests that have not ended. The thread that lowers it to 0 calls `join`.
  std::atomic<std::size_t> open;
};

Router::Router(std::shared_ptr<node::LocalNode> node, Forwarding forwarding)
    : node_(std::move(node)),
      root_(std::make_shared<ShardRoute>(*node_, data_shard, forwarding)),
      gates_(std::make_unique<CatalogGates>(*this)),
      generation_gate_(std::make_unique<GenerationGate>(*this)),
      receiver_(std::make_unique<PartReceiver>(*this)),
      monitor_(std::make_unique<ShardMonitor>(*this)),
      sticky_parts_(std::make_unique<StickyParts>(*this)),
      forwarding_(std::move(forwarding)) {
  if (forwarding_->known != nullptr) node_->root()->set_forwarder(root_);
}

Router::~Router() = default;

bool Router::is_for_root(const node::Request& request) const {
  if (request.scope == node::Scope::node || request.kind == node::Kind::backup)
    return !has_shards_ && !node::is_for_monitor(request);
  return !node::involves_spread(request) && !names_moved_queue(request);
}

/// Returns whether the router must choose parts for the request, although its queue has an id of the root
/// (the main store). A queue keeps such an id if it was created in the root and spread later (S86). The
/// result is normally false if a peer has already chosen the request's part. The exception is a send that an
/// old part of the queue relays: the router must divide it among the new parts.
PEERQ_INLINE bool Router::names_moved_queue(const node::Request& request) const {
  const auto* send = request.as<node::SendRequest>();
  if (send != nullptr && send->relayed_by) return true;
  if (!has_part_blocks_ || request.scope != node::Scope::queue || request.is_forwarded ||
      request.generation != 0 || request.shard != data_shard)
    return false;
  const auto newest = catalog();
  return find_named(request, [&newest](QueueId queue) { return find_spread(*newest, queue) != nullptr; })
      .has_value();
}

void Router::submit_all(std::span<RequestPointer> requests) {
  std::size_t for_root = 0;
  for (RequestPointer& request : requests) {
    if (is_for_root(*request)) {
      requests[for_root++].swap(request);
    } else {
      route(std::move(request), Caller::network);
    }
  }
  if (for_root != 0) node_->root()->submit_all(requests.first(for_root));
}

void Router::route(RequestPointer request, Caller caller) {
  if (node::is_for_monitor(*request)) return serve_monitor_call_(request);
  if (request->scope == node::Scope::node) return answer_for_peer(*this, request);
  // If there are spread shards, refuse the backup. The caller then asks the leader of each shard instead.
  if (request->kind == node::Kind::backup) {
    if (catalog()->shards->shards.empty()) {
      send(std::move(request));
    } else {
      end(request, errc::cross_shard);
    }
    return;
  }
  if (const auto* step = request->as<node::QueryOf<node::RunBackupStep>>()) {
    const ShardId named = step->query.backup.shard;
    request->shard = engine::is_spread(named) ? named : data_shard;
    return send(std::move(request));
  }
  // The shard is already decided if another peer has forwarded the request, or if it names a spread shard.
  if (request->is_forwarded || engine::is_spread(request->shard.load()))
    return send(std::move(request), caller);
  // Clear the request's shard, so that `dispatch` chooses one. Only a redrive from a queue of the root to a
  // spread queue keeps its shard: it runs in the root, and `dispatch` only checks its target queue.
  if (request->kind != node::Kind::command || engine::is_spread(request->queue) ||
      find_spread(*catalog(), request->queue) != nullptr)
    request->shard = node::undecided_shard;
  if (!node_->is_clustered() || !request_update_ || !gates_->hold(request, true))
    return dispatch(std::move(request), caller);
  // The queue may have reached the catalog just before the request entered the gate. Ask for another call of
  // `follow_catalog`, which would then release the request.
  request_update_();
}

void Router::dispatch(RequestPointer request, Caller caller) {
  if (is_closed_) return end(request, errc::closed);
  // Read the newest catalog here, instead of taking one as an argument. The request's queue may have been
  // added just before `gates_` let the request pass, and a catalog that was read earlier would lack the
  // queue.
  const auto newest = node_->catalog();
  const node::CatalogView& catalog = *newest;
  if (request->kind == node::Kind::transact)
    return route_transaction(*this, std::move(request), catalog, caller);
  if (request->kind == node::Kind::receive) return dispatch_receive(std::move(request), catalog, caller);
  if (Error error = check_redrive(*request, catalog); error != errc::ok)
    return end(request, std::move(error));
  if (request->shard != node::undecided_shard) return send(std::move(request));
  // Applications always name a whole queue. Only the node itself names one part of a queue: to move a message
  // there, or to release a message that it could not deliver.
  const std::size_t part = engine::part_of(request->queue);
  const bool names_part =
      node::holds<engine::Arrive>(*request) || (request->kind == node::Kind::settle && part != 0);
  const SpreadQueue queue =
      find_spread(catalog, names_part ? catalog.queue_of(request->queue) : request->queue);
  if (queue == nullptr || part >= queue->shards.size()) return end(request, errc::queue_deleted);
  if (names_part || queue->shards.size() == 1)
    return submit_to_part(*this, std::move(request), *queue, part, caller);
  switch (request->kind) {
    case node::Kind::send: return route_send(*this, std::move(request), queue, caller);
    case node::Kind::settle: return route_settle(*this, std::move(request), *queue, caller);
    case node::Kind::command: return route_command(*this, request, queue);
    default: return route_query(*this, request, queue);
  }
}

/// If all queues of the receive are on one shard, passes the receive to that shard, where it waits. Otherwise
/// passes it to the `PartReceiver`. The caller's rights are checked here, because a receive in the
/// `PartReceiver` may wait without calling any shard.
void Router::dispatch_receive(RequestPointer request, const node::CatalogView& catalog, Caller caller) {
  Error error;
  SpreadQueue first;
  bool is_on_one_shard = true;
  request->get<node::ReceiveRequest>().visit_queues([&](QueueId queue) {
    const node::QueuePlace* const place = catalog.queues.find(queue);
    if (error != errc::ok) return;
    if (place == nullptr || place->shard != data_shard) {
      error = errc::queue_deleted;
      return;
    }
    if (first == nullptr) first = place->spread;
    is_on_one_shard = is_on_one_shard && place->spread != nullptr && place->parts() == 1 &&
                      place->spread->shards == first->shards;
  });
  if (error == errc::ok) error = check_may_receive(request->get<node::ReceiveRequest>(), catalog);
  if (error != errc::ok) return end(request, std::move(error));
  if (is_on_one_shard) return submit_to_part(*this, std::move(request), *first, 0, caller);
  receiver_->receive(request, catalog);
}

void Router::send(RequestPointer request, Caller caller) {
  const ShardId shard = request->shard;
  if (!engine::is_spread(shard)) return root_->submit(std::move(request), caller);
  // The local replica may answer a stale read or a forwarded request without a leader.
  const bool needs_leader = !request->stale_ok && !request->is_forwarded;
  if (needs_leader && monitor_->is_down(shard) && node::fails_if_shard_is_down(*request)) {
    request->is_shard_down = true;
    return end(request, node::shard_down(shard));
  }
  if (const auto route = route_to(shard)) return route->submit(std::move(request), caller);
  std::unique_lock lock(mutex_);
  const errc code = forwarding_ ? errc::no_quorum : errc::closed;
  lock.unlock();
  const bool is_deleted = engine::is_spread(request->queue) && catalog()->has_deleted(request->queue);
  end(request, is_deleted ? errc::queue_deleted : code);
}

void Router::fan_out(const RequestPointer& whole, Requests parts, Join join) {
  if (parts.empty()) return join(parts);
  const auto split = std::make_shared<Split>(whole, std::move(parts), std::move(join));
  for (const RequestPointer& part : split->parts) {
    part->inline_done = true;
    part->on_done = [self = shared_from_this(), split](node::Request&) {
      const std::size_t open = split->open.fetch_sub(1);
      PEERQ_ASSERT(open > 0);
      if (open != 1) return;
      {
        const std::lock_guard lock(self->splits_mutex_);
        self->splits_.erase(split->whole.get());
      }
      std::exchange(split->join, {})(split->parts);
    };
  }
  {
    const std::lock_guard lock(splits_mutex_);
    const bool is_new = splits_.emplace(whole.get(), split).second;
    PEERQ_ASSERT(is_new);  // A request has one set of sub-requests at a time.
  }
  for (const RequestPointer& part : split->parts) {
    if (whole->cancelled) part->cancelled = true;
    // With `Caller::network`, this thread leaves costly steps to the lanes, so the shards work in parallel.
    send(part, Caller::network);
  }
}

/// Searches for the request up to twice. The first search misses a request that is moving between two
/// components. The request is then marked as cancelled, so that the next component ends it on arrival. The
/// second search finds the request if it arrived there just before the mark was set.
void Router::cancel(const node::Cancellation& cancellation) {
  if (node::is_for_monitor(*cancellation.target) || try_cancel(cancellation)) return;
  cancellation.target->cancelled = true;
  try_cancel(cancellation);
}

bool Router::try_cancel(const node::Cancellation& cancellation) {
  const RequestPointer& target = cancellation.target;
  const bool is_spread = node::involves_spread(*target);
  if (is_spread && (gates_->remove(*target) || generation_gate_->remove(*target))) {
    end(target, errc::cancelled);
    return true;
  }
  if ((is_spread && receiver_->cancel(cancellation)) || (has_shards_ && cancel_split(cancellation)))
    return true;
  // If the shard of a request for a spread queue has not been chosen yet, the request may still be on its way
  // to the router. Report it as not found, so that `cancel` marks it as cancelled.
  const ShardId shard = target->shard;
  if (shard == node::undecided_shard || (is_spread && !engine::is_spread(shard))) return false;
  // If the queue was created in the root and spread later, the request can be in two places. It may be on its
  // way to the router, or it may have been waiting at the root since before the queue was spread.
  const bool may_be_unrouted = names_moved_queue(*target);
  const bool is_receive = target->kind == node::Kind::receive;
  // A request that is still on its way could be routed to a spread shard right now, and would miss the
  // cancellation that goes to the root. Therefore mark it as cancelled first, so that it ends wherever it
  // arrives. A receive needs no mark here, because only its sub-requests go to other shards.
  if (may_be_unrouted && !is_receive) target->cancelled = true;
  cancel_sent(cancellation);
  return target->shard == shard && !(may_be_unrouted && is_receive);
}

bool Router::cancel_split(const node::Cancellation& cancellation) {
  std::unique_lock lock(splits_mutex_);
  const auto found = splits_.find(cancellation.target.get());
  if (found == splits_.end()) return false;
  const auto split = found->second;
  lock.unlock();
  cancellation.target->cancelled = true;
  for (const RequestPointer& part : split->parts) cancel_sent({part, cancellation.may_ask_again});
  return true;
}

void Router::cancel_sent(const node::Cancellation& cancellation) {
  const ShardId shard = cancellation.target->shard;
  if (!engine::is_spread(shard)) return root_->cancel(cancellation);
  if (const auto route = route_to(shard)) route->cancel(cancellation);
}

std::shared_ptr<ShardRoute> Router::route_to(ShardId shard) {
  std::unique_lock lock(mutex_);
  if (const auto found = routes_.find(shard); found != routes_.end()) return found->second;
  const auto map = catalog()->shards;
  const engine::ShardPlace* const place = map->find(shard);
  if (place == nullptr || !forwarding_) return nullptr;
  auto route = std::make_shared<ShardRoute>(*node_, shard, *forwarding_);
  if (forwarding_->known != nullptr) {
    environment().executor->set_timer(route.get(), now() + first_leader_time, [weak = std::weak_ptr(route)] {
      if (const auto alive = weak.lock()) alive->stop_awaiting_leader();
    });
  }
  routes_[shard] = route;
  lock.unlock();
  route->update(*place);
  return route;
}

std::shared_ptr<ShardRoute> Router::find_route(ShardId shard) const {
  const std::lock_guard lock(mutex_);
  const auto found = routes_.find(shard);
  return found != routes_.end() ? found->second : nullptr;
}

std::vector<std::shared_ptr<ShardRoute>> Router::spread_routes() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::shared_ptr<ShardRoute>> all;
  for (const auto& [shard, route] : routes_) all.push_back(route);
  return all;
}

bool Router::note_catalog_changed() {
  if (has_part_blocks_) return true;
  const auto newest = catalog();
  if (newest->shards->is_used()) has_shards_ = true;
  if (newest->has_part_blocks) has_part_blocks_ = true;
  return has_shards_;
}

bool Router::follow_catalog() {
  const auto newest = catalog();
  const auto former = std::exchange(followed_, newest);
  const bool has_new_places = former == nullptr || former->shards != newest->shards ||
                              former->members_version != newest->members_version;
  if (has_new_places) {
    update_routes();
    monitor_->poll();
  }
  gates_->release([this](RequestPointer request) { dispatch(std::move(request), Caller::network); });
  if (former == nullptr || former->users_version != newest->users_version) receiver_->check_rights(*newest);
  if (former == nullptr || former->parts_version != newest->parts_version) receiver_->follow_parts(*newest);
  return has_new_places;
}

void Router::update_routes() {
  std::unique_lock lock(mutex_);
  const auto map = catalog()->shards;
  const auto routes = routes_;
  if (forwarding_)
    std::erase_if(routes_, [&map](const auto& one) { return map->find(one.first) == nullptr; });
  lock.unlock();
  for (const auto& [shard, route] : routes) {
    const engine::ShardPlace* const place = map->find(shard);
    if (place != nullptr) {
      route->update(*place);
    } else {
      route->shut();
    }
  }
}

/// Checks the gates in the order in which a request passes them, so that a request that advances during the
/// check is still found.
bool Router::holds_owed_call() const {
  return gates_->holds_owed_call() || generation_gate_->holds_owed_call() ||
         std::ranges::any_of(spread_routes(), [](const auto& route) { return route->holds_owed_call(); });
}

void Router::close() {
  is_closed_ = true;
  monitor_->close();
  gates_->close();
  receiver_->close();
}

void Router::stop() noexcept {
  monitor_->close();
  const std::lock_guard lock(mutex_);
  forwarding_.reset();
  for (const auto& [shard, route] : routes_) route->stop_dialling();
}

void Router::discard() noexcept {
  receiver_->discard();
  const std::lock_guard lock(splits_mutex_);
  for (const auto& [whole, split] : splits_) {
    for (const RequestPointer& part : split->parts) drop_result(*part);
  }
}

}  // namespace peerq::routing
