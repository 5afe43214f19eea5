#include "routing/queue_router.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace peerq::spread {
namespace {

/// The first queue that the request names and `matches` accepts.
template <class Matches>
std::optional<QueueId> find_named(const node::Request& request, Matches matches) {
  std::optional<QueueId> found;
  const auto visit = [&](QueueId queue) {
    if (!found && queue != QueueId() && matches(engine::queue_of(queue))) found = engine::queue_of(queue);
  };
  visit(request.queue);
  if (const auto* receive = request.as<node::ReceiveRequest>()) receive->visit_queues(visit);
  if (const auto* transact = request.as<node::TransactRequest>()) {
    for (const auto& part : transact->parts) visit(part.queue);
  }
  if (const auto* redrive = node::command_if<engine::StartRedrive>(request)) visit(redrive->target);
  return found;
}

/// Each part moves its messages to one part, and a group must stay in the part that its id selects.
Error check_redrive(const node::Request& request, const node::CatalogView& catalog) {
  const auto* redrive = node::command_if<engine::StartRedrive>(request);
  if (redrive == nullptr) return {};
  if (engine::part_of(redrive->target) != 0) return errc::queue_not_found;
  const SpreadQueue target = find_spread(catalog, redrive->target);
  const SpreadQueue source = find_spread(catalog, redrive->queue);
  if (target == nullptr || target->shards.size() == 1 ||
      (source != nullptr && engine::is_beside(*source, *target)))
    return {};
  return {errc::cross_shard,
          fmt::format(
              "target queue \"{}\" is on several shards; name no target, so that each message returns to its "
              "source, or create the two queues beside each other",
              target->name)};
}

}  // namespace

QueueRouter::QueueRouter(std::shared_ptr<ShardRoutes> routes, std::shared_ptr<Timers> timers,
                         bool is_clustered)
    : routes_(std::move(routes)),
      timers_(std::move(timers)),
      is_clustered_(is_clustered),
      receiver_(std::make_shared<PartReceiver>(routes_)) {}

bool QueueRouter::route(RequestPointer request, Caller caller) {
  request->is_routed = true;
  // The peer that forwards a call has decided its shard.
  if (request->is_forwarded || request->spread_shard.load() != ShardId())
    return routes_->submit(std::move(request), caller), false;
  if (hold(request, *routes_->catalog(), true)) return true;
  // The catalog is read again: a newer one may have opened the gate that the request has just passed.
  dispatch(std::move(request), *routes_->catalog(), caller);
  return false;
}

/// With `keeps_order` it also waits behind earlier requests that are about to be released.
bool QueueRouter::hold(const RequestPointer& request, const node::CatalogView& catalog, bool keeps_order) {
  if (!is_clustered_) return false;
  auto awaited = find_named(
      *request, [&catalog](QueueId queue) { return !engine::is_assigned(queue, catalog.next_queue); });
  if (!awaited && !(keeps_order && has_gates_)) return false;
  std::unique_lock lock(mutex_);
  if (is_closed_) return false;
  if (!awaited) awaited = find_named(*request, [this](QueueId queue) { return gates_.contains(queue); });
  if (!awaited) return false;
  auto& gate = gates_[*awaited];
  if (gate == nullptr) gate = std::make_shared<RequestGate>(timers_, routes_->environment().executor, false);
  has_gates_ = true;
  const RequestGate::Entry entry = gate->enter(request);
  if (entry == RequestGate::Entry::passed) return gate->leave(), false;
  lock.unlock();
  if (entry == RequestGate::Entry::full) routes_->end(request, too_many_held());
  return true;
}

std::map<QueueId, std::shared_ptr<RequestGate>> QueueRouter::gates() const {
  const std::lock_guard lock(mutex_);
  return gates_;
}

void QueueRouter::release() {
  if (!has_gates_) return;
  for (const auto& [queue, gate] : gates()) {
    if (!engine::is_assigned(queue, routes_->catalog()->next_queue)) continue;
    gate->open([this](RequestPointer request) {
      if (!hold(request, *routes_->catalog(), false))
        dispatch(std::move(request), *routes_->catalog(), Caller::network);
    });
  }
  const std::lock_guard lock(mutex_);
  std::erase_if(gates_, [](const auto& one) { return !one.second->holds_any(); });
  has_gates_ = !gates_.empty();
}

void QueueRouter::dispatch(RequestPointer request, const node::CatalogView& catalog, Caller caller) {
  if (is_closed_) return routes_->end(request, errc::closed);
  if (request->kind == node::Kind::transact)
    return route_transaction(*routes_, std::move(request), catalog, caller);
  if (request->kind == node::Kind::receive) return dispatch_receive(std::move(request), catalog, caller);
  if (Error error = check_redrive(*request, catalog); error != errc::ok)
    return routes_->end(request, std::move(error));
  if (!engine::is_spread(request->queue)) return routes_->submit(std::move(request));
  // Only the node addresses a part: to move a message there, or to release one that it could not deliver.
  const std::size_t part = engine::part_of(request->queue);
  const bool names_part =
      node::holds<engine::Arrive>(*request) || (request->kind == node::Kind::settle && part != 0);
  const SpreadQueue queue =
      find_spread(catalog, names_part ? engine::queue_of(request->queue) : request->queue);
  if (queue == nullptr || part >= queue->shards.size()) return routes_->end(request, errc::queue_deleted);
  if (names_part || queue->shards.size() == 1)
    return submit_to_part(*routes_, std::move(request), *queue, part, caller);
  switch (request->kind) {
    case node::Kind::send: return route_send(*routes_, std::move(request), *queue, caller);
    case node::Kind::settle: return route_settle(*routes_, std::move(request), *queue, caller);
    case node::Kind::command: return route_command(*routes_, request, queue);
    default: return route_query(*routes_, request, queue);
  }
}

/// A receive from one shard waits there. One from several is checked here, because it may wait without asking
/// any.
void QueueRouter::dispatch_receive(RequestPointer request, const node::CatalogView& catalog, Caller caller) {
  Error error;
  SpreadQueue first;
  bool is_on_one_shard = true;
  request->get<node::ReceiveRequest>().visit_queues([&](QueueId queue) {
    const node::QueuePlace* const place = catalog.queues.find(queue);
    if (error != errc::ok) return;
    if (place == nullptr || place->shard != data_shard) return void(error = errc::queue_deleted);
    if (first == nullptr) first = place->spread;
    is_on_one_shard = is_on_one_shard && place->spread != nullptr && place->parts() == 1 &&
                      place->spread->shards == first->shards;
  });
  if (error == errc::ok) error = check_may_receive(request->get<node::ReceiveRequest>(), catalog);
  if (error != errc::ok) return routes_->end(request, std::move(error));
  if (is_on_one_shard) return submit_to_part(*routes_, std::move(request), *first, 0, caller);
  receiver_->receive(request, catalog);
}

/// A request that is on its way between two places is marked. The second search finds it if it has arrived
/// without seeing the mark.
void QueueRouter::cancel(const node::Cancellation& cancellation) {
  if (try_cancel(cancellation)) return;
  cancellation.target->cancelled = true;
  try_cancel(cancellation);
}

bool QueueRouter::try_cancel(const node::Cancellation& cancellation) {
  if (has_gates_) {
    for (const auto& [queue, gate] : gates()) {
      if (gate->remove(*cancellation.target)) return routes_->end(cancellation.target, errc::cancelled), true;
    }
  }
  return receiver_->cancel(cancellation) || routes_->cancel(cancellation);
}

void QueueRouter::close() {
  is_closed_ = true;
  for (const auto& [queue, gate] : gates())
    gate->open([this](const RequestPointer& request) { routes_->end(request, errc::closed); });
  receiver_->close();
}

}  // namespace peerq::spread
