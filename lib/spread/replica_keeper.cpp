#include "spread/replica_keeper.hpp"

#include <fmt/format.h>

#include <chrono>
#include <cstddef>
#include <utility>

#include "call/certain_task.hpp"
#include "spread/replica_executor.hpp"

namespace peerq::spread {
namespace {

constexpr auto keeper_retry_pause = std::chrono::seconds(2);
constexpr auto stop_poll = std::chrono::milliseconds(10);
/// How many failed replicas of one shard a peer reports as lost until it is restarted.
constexpr std::size_t failed_replicas_max = 3;
/// Stands for the listing of the stores in `busy_`.
constexpr ShardId listing = catalog_shard;

std::string text_of(port::ReplicaName name) {
  return fmt::format("replica {} of shard {}", name.replica.value, name.shard.value);
}

/// Whether a store that has left the map still counts for a recovery from a survivor. The survivor's is
/// renamed by the replica that takes over. The others are all there is to salvage if that fails, so they stay
/// until the planner adds a replica, which it does only to a shard that has a leader.
bool is_kept_for_recovery(const engine::ShardPlace& place, ReplicaId replica) {
  const engine::ReplicaPlace* const origin = place.origin();
  if (origin == nullptr || origin->id == ReplicaId()) return false;
  return origin->id == replica ||
         (place.replicas.size() == 1 && place.replicas[0].id == place.founders.back().id);
}

}  // namespace

ReplicaKeeper::ReplicaKeeper(const Dependencies& dependencies, std::shared_ptr<ShardRoutes> routes,
                             std::shared_ptr<ReplicaSet> replicas)
    : dependencies_(dependencies),
      routes_(std::move(routes)),
      replicas_(std::move(replicas)),
      timers_(routes_->timers()) {
  dependencies_.make_client = nullptr;
}

/// Runs `work` on the helper lane and then `then` with its result here, unless the keeper is stopped first.
/// **Thread** any.
template <class Work, class Then>
void ReplicaKeeper::offload(Work work, Then then) {
  ++offloaded_;  // before `is_stopped_` is read, so that `quiet` cannot miss work that starts
  auto task = [self = shared_from_this(), work = std::make_unique<Work>(std::move(work)),
               then = std::move(then)](bool is_dropped) mutable {
    if (!is_dropped && !self->is_stopped_) {
      self->timers_.executor().post(port::Lane::core,
                                    [self, then = std::move(then), result = (*work)()]() mutable {
                                      if (!self->is_stopped_) then(std::move(result));
                                    });
    }
    work.reset();
    if (--self->offloaded_ == 0) self->dependencies_.core->executor().wake(self->offloaded_);
  };
  timers_.executor().post(port::Lane::helper, node::CertainTask(std::move(task)));
}

bool ReplicaKeeper::quiet(SteadyTime deadline) {
  for (std::uint32_t seen = offloaded_; seen != 0; seen = offloaded_) {
    if (timers_.now() >= deadline) return false;
    dependencies_.core->executor().wait(offloaded_, seen, deadline);
  }
  return true;
}

void ReplicaKeeper::poll() {
  const auto catalog = dependencies_.core->board()->get(catalog_shard);
  const engine::ShardMap& map = *catalog->catalog->shards;
  if (is_stopped_) return;
  for (const engine::ShardPlace& place : map.shards) poll_shard(place);
  if (catalog->role.is_stopped()) return;  // a corrupt catalog does not prove that anything has left the map
  for (const RunningReplica& replica : replicas_->all()) {
    const engine::ShardPlace* const place = map.find(replica.name.shard);
    const engine::ReplicaPlace* const own = place != nullptr ? place->on(dependencies_.self) : nullptr;
    const bool is_wanted = own != nullptr && own->id == replica.name.replica;
    if (!is_wanted && busy_.insert(replica.name.shard).second) stop_replica(replica);
  }
  remove_stores(map);
}

void ReplicaKeeper::poll_shard(const engine::ShardPlace& place) {
  const engine::ReplicaPlace* const own = place.on(dependencies_.self);
  if (own == nullptr || busy_.contains(place.id)) return;
  const port::ReplicaName name{place.id, own->id};
  if (const RunningReplica running = replicas_->find(place.id); running.node != nullptr) {
    if (running.name == name) poll_running(place, *own, *running.node);
    return;
  }
  const auto failure = failures_.find(name);
  if (failure == failures_.end()) return start(place, name);
  if (failure->second.error != errc::corrupt) {
    poll_after(keeper_retry_pause);
    if (timers_.now() >= failure->second.retry_at) start(place, name);
  } else if (!own->is_lost && dependencies_.network != nullptr) {
    report({.verb = engine::ShardVerb::lose, .shard = place.id, .replica = own->id});
  }
}

void ReplicaKeeper::poll_running(const engine::ShardPlace& place, const engine::ReplicaPlace& own,
                                 node::LocalNode& replica) {
  if (replica.board()->get(data_shard)->role.is_beyond_repair) {
    if (!own.is_lost && admit_replacement({place.id, own.id}))
      report({.verb = engine::ShardVerb::lose, .shard = place.id, .replica = own.id});
  } else if (own.is_lost && own.stage == engine::ReplicaStage::member) {
    // It has opened again. `keep` would also end a move, so that has to finish first.
    report({.verb = engine::ShardVerb::keep, .shard = place.id, .version = place.version, .replica = own.id});
  }
}

/// Records the failure, and returns whether to report it. The new replica may be placed on this peer again,
/// so without a limit a broken disk would have the shard copied for ever.
bool ReplicaKeeper::admit_replacement(port::ReplicaName name) {
  std::set<ReplicaId>& failed = failed_replicas_[name.shard];
  const bool is_new = failed.insert(name.replica).second;
  const bool is_admitted = failed.size() <= failed_replicas_max;
  if (is_new) {
    const char* const outcome = is_admitted ? " has failed; reporting it as lost"
                                            : " has failed like its predecessors and is not replaced; "
                                              "check the disk, then restart or replace this peer";
    dependencies_.core->observer().log(LogLevel::error, text_of(name) + outcome);
  }
  return is_admitted;
}

/// Submits the change unless an earlier one may be in flight. Later polls repeat it until the map shows it.
void ReplicaKeeper::report(const engine::ChangeShards& change) {
  poll_after(keeper_retry_pause);
  SteadyTime& deadline = report_deadlines_[change.shard];
  if (timers_.now() < deadline) return;
  deadline = timers_.now() + keeper_retry_pause;
  const auto request = node::make_command(change);
  request->deadline = deadline;
  request->is_background = true;
  routes_->submit(request);
}

/// The store is opened first, so that requests are held only while the node reads its log.
void ReplicaKeeper::start(const engine::ShardPlace& place, port::ReplicaName name) {
  const auto route = routes_->route_to(name.shard);
  if (route == nullptr) return;
  busy_.insert(name.shard);
  stored_.insert(name);
  const auto opened = [this, name, route](Result<std::shared_ptr<port::Store>> store) {
    route->pause([self = shared_from_this(), name, route, store = std::move(store)]() mutable {
      self->offload(
          [self, name, route, store = std::move(store)]() mutable {
            Error error = store ? self->run(name, std::move(*store), route) : store.error();
            route->resume(error);
            return error;
          },
          [self, name](const Error& error) { self->started(name, error); });
    });
  };
  offload([this, place, name] { return dependencies_.open_store(place, name.replica); }, opened);
}

/// **Thread** the helper lane.
Error ReplicaKeeper::run(port::ReplicaName name, std::shared_ptr<port::Store> store,
                         const std::shared_ptr<ShardRoute>& route) {
  RunningReplica replica{name, nullptr, nullptr};
  if (dependencies_.network != nullptr)
    replica.network = std::make_shared<ReplicaNetwork>(dependencies_.network, name);
  const auto executor = std::make_shared<ReplicaExecutor>(dependencies_.make_executor(),
                                                          dependencies_.core->environment().executor);
  auto made = dependencies_.make_node({.replica = std::make_shared<node::SpreadReplica>(node::SpreadReplica{
                                           name.shard, dependencies_.self, dependencies_.core->board()}),
                                       .store = std::move(store),
                                       .executor = executor,
                                       .network = replica.network});
  if (!made) return std::move(made).error();
  replica.node = std::move(*made);
  replica.node->set_front(front_);
  if (replica.network != nullptr) replica.node->set_forwarder(route);
  watch_for_failure(*replica.node->board());
  route->set_replica(replica.node);
  auto recovered = replica.node->recover();
  if (recovered) return replicas_->add(replica), Error();
  route->set_replica(nullptr);
  executor->stop();
  replica.node->shut();
  return std::move(recovered).error();
}

/// The delay lets a process that exits after a failed write keep its replica, unless another event polls
/// first.
/// **Thread** the helper lane, before the replica starts.
void ReplicaKeeper::watch_for_failure(node::StatusBoard& board) {
  board.observe([weak = weak_from_this(), &board] {
    if (!board.get(data_shard)->role.is_beyond_repair) return;
    if (const auto keeper = weak.lock()) {
      keeper->timers_.after(keeper_retry_pause, while_alive(*keeper, &ReplicaKeeper::poll));
    }
  });
}

void ReplicaKeeper::started(port::ReplicaName name, const Error& error) {
  if (error == errc::ok) {
    failures_.erase(name);
    // It may have missed a change of the root before it was in the set.
    replicas_->find(name.shard).node->flush({});
    return job_ended(name.shard);
  }
  Failure& failure = failures_[name];
  if (failure.error.code != error.code && error != errc::cancelled)
    dependencies_.core->observer().log(LogLevel::error, "cannot open " + text_of(name) + ": " + error.text());
  failure = {error, timers_.now() + keeper_retry_pause};
  job_ended(name.shard);
}

/// Its Raft group has dropped it, so it has nothing to hand over or to write.
void ReplicaKeeper::stop_replica(const RunningReplica& replica) {
  const auto route = routes_->route_to(replica.name.shard);
  if (route == nullptr) return await_stopped(replica);
  route->pause([self = shared_from_this(), route, replica] {
    route->set_replica(nullptr);
    route->resume();
    self->timers_.executor().post(port::Lane::core, [self, replica] { self->await_stopped(replica); });
  });
}

void ReplicaKeeper::await_stopped(const RunningReplica& replica) {
  replica.node->abandon();
  if (!replica.node->quiet(timers_.now()))
    return void(timers_.after(
        stop_poll, while_alive(*this, [replica](ReplicaKeeper& self) { self.await_stopped(replica); })));
  const auto release = [this, replica] {
    replica.node->executor().stop();
    replica.node->shut();
    replicas_->erase(replica.name.shard);
    return replica.name.shard;
  };
  offload(release, [this](ShardId shard) { job_ended(shard); });
}

void ReplicaKeeper::remove_stores(const engine::ShardMap& map) {
  if (!is_listed_) {
    if (!busy_.insert(listing).second) return;
    return offload([this] { return dependencies_.stores->list(); },
                   [this](const Result<std::vector<port::ReplicaName>>& names) {
                     if (!names) return busy_.erase(listing), poll_after(keeper_retry_pause);
                     stored_.insert(names->begin(), names->end());
                     is_listed_ = true;
                     job_ended(listing);
                   });
  }
  std::erase_if(stored_, [&](port::ReplicaName name) {
    const engine::ShardPlace* const place = map.find(name.shard);
    const bool has_left =
        name.replica <= map.last_replica && (place == nullptr || place->find(name.replica) == nullptr);
    const bool is_kept = place != nullptr && is_kept_for_recovery(*place, name.replica);
    if (!has_left || is_kept || replicas_->find(name.shard).name == name || !busy_.insert(name.shard).second)
      return false;
    failures_.erase(name);
    offload([this, name] { return dependencies_.stores->remove(name); },
            [this, name](const Result<void>& removed) {
              dependencies_.core->observer().log(
                  removed ? LogLevel::info : LogLevel::warning,
                  removed ? "deleted " + text_of(name)
                          : "cannot delete " + text_of(name) + ": " + removed.error().text());
              job_ended(name.shard);
            });
    return true;
  });
}

void ReplicaKeeper::job_ended(ShardId shard) {
  busy_.erase(shard);
  poll();
}

void ReplicaKeeper::poll_after(std::chrono::nanoseconds delay) {
  if (std::exchange(is_poll_due_, true)) return;
  timers_.after(delay, while_alive(*this, [](ReplicaKeeper& self) {
                  self.is_poll_due_ = false;
                  self.poll();
                }));
}

}  // namespace peerq::spread
