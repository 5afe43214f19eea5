#include "routing/shard_routes.hpp"

#include <atomic>
#include <chrono>
#include <utility>

namespace peerq::spread {
namespace {

/// A replica that has found no leader in this time may be cut off from it, and the others are asked.
constexpr auto first_leader_time = std::chrono::seconds(5);

}  // namespace

struct ShardRoutes::Split {
  Split(RequestPointer own, Requests all, Join joining)
      : whole(std::move(own)), parts(std::move(all)), join(std::move(joining)), open(parts.size()) {}

  const RequestPointer whole;
  const Requests parts;
  Join join;
  std::atomic<std::size_t> open;
};

ShardRoutes::ShardRoutes(Dependencies dependencies, std::shared_ptr<Timers> timers)
    : dependencies_(std::move(dependencies)),
      board_(dependencies_.core->board()),
      timers_(std::move(timers)) {}

std::shared_ptr<ShardRoute> ShardRoutes::route_to(ShardId shard) {
  std::unique_lock lock(mutex_);
  if (const auto found = routes_.find(shard); found != routes_.end()) return found->second;
  const auto map = catalog()->shards;
  const engine::ShardPlace* const place = map->find(shard);
  if (place == nullptr || is_stopped_) return nullptr;
  auto route = std::make_shared<ShardRoute>(dependencies_, shard, timers_);
  if (dependencies_.known != nullptr) {
    timers_->after(first_leader_time, [weak = std::weak_ptr(route)] {
      if (const auto alive = weak.lock()) alive->stop_awaiting_leader();
    });
  }
  routes_[shard] = route;
  lock.unlock();
  route->update(*place);
  return route;
}

void ShardRoutes::submit(RequestPointer request, Caller caller) {
  const ShardId shard = request->spread_shard;
  if (shard == ShardId()) return dependencies_.root->submit(std::move(request));
  if (const auto route = route_to(shard)) return route->submit(std::move(request), caller);
  std::unique_lock lock(mutex_);
  const errc code = is_stopped_ ? errc::closed : errc::no_quorum;
  lock.unlock();
  end(request, catalog()->has_deleted(request->queue) && engine::is_spread(request->queue)
                   ? errc::queue_deleted
                   : code);
}

void ShardRoutes::fan_out(const RequestPointer& whole, Requests parts, Join join) {
  if (parts.empty()) return join(parts);
  const auto split = std::make_shared<Split>(whole, std::move(parts), std::move(join));
  for (const RequestPointer& part : split->parts) {
    part->inline_done = true;
    part->on_done = [self = shared_from_this(), split](node::Request&) {
      if (split->open.fetch_sub(1) != 1) return;
      {
        const std::lock_guard lock(self->splits_mutex_);
        self->splits_.erase(split->whole.get());
      }
      std::exchange(split->join, {})(split->parts);
    };
  }
  {
    const std::lock_guard lock(splits_mutex_);
    splits_[whole.get()] = split;
  }
  for (const RequestPointer& part : split->parts) {
    if (whole->cancelled) part->cancelled = true;
    submit(part, Caller::network);  // so that the shards work in parallel
  }
}

bool ShardRoutes::cancel(const node::Cancellation& cancellation) {
  std::unique_lock lock(splits_mutex_);
  const auto found = splits_.find(cancellation.target.get());
  const auto split = found != splits_.end() ? found->second : nullptr;
  lock.unlock();
  if (split != nullptr) {
    cancellation.target->cancelled = true;
    for (const RequestPointer& part : split->parts) cancel_part({part, cancellation.may_ask_again});
  } else if (cancellation.target->spread_shard.load() != ShardId()) {
    cancel_part(cancellation);
  } else {
    return false;
  }
  return true;
}

void ShardRoutes::cancel_part(const node::Cancellation& cancellation) {
  const ShardId shard = cancellation.target->spread_shard;
  if (shard == ShardId()) return dependencies_.root->cancel(cancellation);
  if (const auto route = route_to(shard)) route->cancel(cancellation);
}

void ShardRoutes::update() {
  std::unique_lock lock(mutex_);
  const auto map = catalog()->shards;
  const auto routes = routes_;
  if (!is_stopped_)
    std::erase_if(routes_, [&map](const auto& one) { return map->find(one.first) == nullptr; });
  lock.unlock();
  for (const auto& [shard, route] : routes) {
    const engine::ShardPlace* const place = map->find(shard);
    place != nullptr ? route->update(*place) : route->shut();
  }
}

std::vector<std::shared_ptr<ShardRoute>> ShardRoutes::stop() {
  const std::lock_guard lock(mutex_);
  is_stopped_ = true;
  dependencies_.make_client = nullptr;  // it owns the transports
  std::vector<std::shared_ptr<ShardRoute>> all;
  for (const auto& [shard, route] : routes_) all.push_back(route);
  return all;
}

}  // namespace peerq::spread
