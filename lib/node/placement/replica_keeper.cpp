#include "node/placement/replica_keeper.hpp"

#include <fmt/format.h>

#include <chrono>
#include <cstddef>
#include <utility>

#include "call/tasks.hpp"

namespace peerq::placement {
namespace {

constexpr auto keeper_retry_pause = std::chrono::seconds(2);
constexpr auto stop_poll = std::chrono::milliseconds(10);
/// A peer reports at most this many failed replicas of one shard as lost. A restart resets the count.
constexpr std::size_t failed_replicas_max = 3;
/// `busy_` contains this key while the keeper lists the stores on the disk. No spread shard has this id.
constexpr ShardId listing = catalog_shard;

std::string text_of(port::ReplicaName name) {
  return fmt::format("replica {} of shard {}", name.replica.value, name.shard.value);
}

/// Returns whether the store of a replica must be kept although the replica has left the map. That is the
/// case during a recovery, which drops all replicas of a shard and starts one new replica with the data of a
/// survivor:
/// - The survivor's store is kept, because the new replica renames it and takes it over.
/// - The other stores are kept in case the takeover fails, because they would then be the only data left.
///   They are deleted once the planner adds a second replica, which shows that the shard has a leader again.
bool is_kept_for_recovery(const engine::ShardPlace& place, ReplicaId replica) {
  const engine::ReplicaPlace* const origin = place.origin();
  if (origin == nullptr || origin->id == ReplicaId()) return false;
  return origin->id == replica ||
         (place.replicas.size() == 1 && place.replicas[0].id == place.founders.back().id);
}

}  // namespace

/// Runs `work` on the helper lane, and then calls `then` with the result on the core lane. Once the keeper is
/// stopped, neither function is started.
/// **Thread** any.
template <class Work, class Then>
void ReplicaKeeper::offload(Work work, Then then) {
  // Count the task before it reads `is_stopped_`, so that `quiet` cannot miss work that is about to start.
  ++offloaded_;
  auto task = [self = shared_from_this(), work = std::make_unique<Work>(std::move(work)),
               then = std::move(then)](bool is_dropped) mutable {
    if (!is_dropped && !self->is_stopped_) {
      self->executor_->post(port::Lane::core, [self, then = std::move(then), result = (*work)()]() mutable {
        if (!self->is_stopped_) then(std::move(result));
      });
    }
    work.reset();
    if (--self->offloaded_ == 0) self->node_.environment().executor->wake(self->offloaded_);
  };
  executor_->post(port::Lane::helper, node::CertainTask(std::move(task)));
}

bool ReplicaKeeper::quiet(SteadyTime deadline) {
  for (std::uint32_t seen = offloaded_; seen != 0; seen = offloaded_) {
    if (router_->now() >= deadline) return false;
    node_.environment().executor->wait(offloaded_, seen, deadline);
  }
  return true;
}

void ReplicaKeeper::poll() {
  const auto catalog = node_.root()->board()->get(catalog_shard);
  const engine::ShardMap& map = *catalog->catalog->shards;
  if (is_stopped_) return;
  for (const engine::ShardPlace& place : map.shards) poll_shard(place, catalog->role.covers_state);
  // Do not stop or delete any replica if the catalog is corrupt, because its shard map cannot be trusted
  // then.
  if (catalog->role.is_stopped()) return;
  for (const node::RunningReplica& replica : node_.replicas()) {
    const engine::ShardPlace* const place = map.find(replica.name.shard);
    const engine::ReplicaPlace* const own = place != nullptr ? place->on(node_.self()) : nullptr;
    const bool is_wanted = own != nullptr && own->id == replica.name.replica;
    if (!is_wanted && busy_.insert(replica.name.shard).second) stop_replica(replica);
  }
  remove_stores(map);
}

/// Starts this peer's replica of the shard if it is not running, and reports the replica if it is lost.
///
/// After a crash, the catalog restarts from its last checkpoint. Until it has caught up (`is_map_restored`),
/// its map may list replicas that this peer had already deleted on purpose. A replica whose files are missing
/// is therefore not reported as lost before then.
void ReplicaKeeper::poll_shard(const engine::ShardPlace& place, bool is_map_restored) {
  const engine::ReplicaPlace* const own = place.on(node_.self());
  if (own == nullptr || busy_.contains(place.id)) return;
  const port::ReplicaName name{place.id, own->id};
  if (const node::RunningReplica running = node_.find(place.id); running.runner != nullptr) {
    if (running.name == name) poll_running(place, *own, *running.runner);
    return;
  }
  const auto failure = failures_.find(name);
  if (failure == failures_.end()) return start(place, name);
  const Error& error = failure->second.error;
  if (error == errc::corrupt && !is_map_restored) return;
  if (error != errc::cancelled && !std::exchange(failure->second.is_logged, true))
    observer_.log(LogLevel::error, "cannot open " + text_of(name) + ": " + error.text());
  if (error != errc::corrupt) {
    poll_after(keeper_retry_pause);
    if (router_->now() >= failure->second.retry_at) start(place, name);
  } else if (!own->is_lost && node_.is_clustered()) {
    report({.verb = engine::ShardVerb::lose, .shard = place.id, .replica = own->id});
  }
}

void ReplicaKeeper::poll_running(const engine::ShardPlace& place, const engine::ReplicaPlace& own,
                                 node::StoreRunner& replica) {
  if (replica.board()->get(data_shard)->role.is_beyond_repair) {
    if (!own.is_lost && admit_replacement({place.id, own.id}))
      report({.verb = engine::ShardVerb::lose, .shard = place.id, .replica = own.id});
  } else if (own.is_lost && own.stage == engine::ReplicaStage::member) {
    // The replica was reported as lost but has opened again, so take the report back. This is not done while
    // the replica is joining or leaving, because `ShardVerb::keep` would also cancel that move.
    report({.verb = engine::ShardVerb::keep, .shard = place.id, .version = place.version, .replica = own.id});
  }
}

/// Records that a running replica has failed, and returns whether to report it as lost. The number of reports
/// is limited, because the replacement may be placed on this peer again, and a broken disk would then cause
/// the shard to be copied for ever.
bool ReplicaKeeper::admit_replacement(port::ReplicaName name) {
  std::set<ReplicaId>& failed = failed_replicas_[name.shard];
  const bool is_new = failed.insert(name.replica).second;
  const bool is_admitted = failed.size() <= failed_replicas_max;
  if (is_new) {
    const char* const outcome = is_admitted ? " has failed; reporting it as lost"
                                            : " has failed like its predecessors and is not replaced; "
                                              "check the disk, then restart or replace this peer";
    observer_.log(LogLevel::error, text_of(name) + outcome);
  }
  return is_admitted;
}

/// Submits the change to the catalog, unless an earlier report for the same shard may still be in flight.
/// Later polls repeat the report until the map shows the change.
void ReplicaKeeper::report(const engine::ChangeShards& change) {
  poll_after(keeper_retry_pause);
  SteadyTime& deadline = report_deadlines_[change.shard];
  if (router_->now() < deadline) return;
  deadline = router_->now() + keeper_retry_pause;
  const auto request = node::make_command(change);
  request->deadline = deadline;
  request->is_background = true;
  router_->send(request);
}

/// Starts a replica. The shard's route must hold requests back while the replica reads its log. To keep that
/// pause short, the store is opened before the route is paused.
void ReplicaKeeper::start(const engine::ShardPlace& place, port::ReplicaName name) {
  const auto route = router_->route_to(name.shard);
  if (route == nullptr) return;
  const bool was_idle = busy_.insert(name.shard).second;
  PEERQ_ASSERT(was_idle && node_.find(name.shard).runner == nullptr);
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
  offload([this, place, name] { return factory_.open_store(place, name.replica); }, opened);
}

/// **Thread** the helper lane.
Error ReplicaKeeper::run(port::ReplicaName name, std::shared_ptr<port::Store> store,
                         const std::shared_ptr<routing::ShardRoute>& route) {
  const auto replica = factory_.make_replica(name, std::move(store));
  if (!replica) return replica.error();
  if (node_.is_clustered()) replica->runner->set_forwarder(route);
  watch_for_failure(*replica->runner->board());
  route->set_replica(replica->runner);
  auto started = node_.start(*replica);
  if (started) return {};
  route->set_replica(nullptr);
  node_.shut(*replica);
  return std::move(started).error();
}

/// Arranges for a poll if the replica fails beyond repair, so that the keeper reports the replica as lost.
/// The poll is delayed, so that no report is made if the process exits right after a failed write.
/// **Thread** the helper lane, before the replica starts.
void ReplicaKeeper::watch_for_failure(node::StatusBoard& board) {
  board.observe([weak = weak_from_this(), &board] {
    if (!board.get(data_shard)->role.is_beyond_repair) return;
    if (const auto keeper = weak.lock()) {
      keeper->executor_->set_timer(nullptr, keeper->router_->now() + keeper_retry_pause,
                                   node::while_alive(*keeper, &ReplicaKeeper::poll));
    }
  });
}

void ReplicaKeeper::started(port::ReplicaName name, const Error& error) {
  if (error == errc::ok) {
    failures_.erase(name);
    return job_ended(name.shard);
  }
  Failure& failure = failures_[name];
  failure = {error, router_->now() + keeper_retry_pause,
             failure.is_logged && failure.error.code == error.code};
  job_ended(name.shard);
}

/// Stops a replica that has left the map. Its Raft group has already dropped it, so it has no leadership to
/// transfer and nothing to write.
void ReplicaKeeper::stop_replica(const node::RunningReplica& replica) {
  const auto route = router_->route_to(replica.name.shard);
  if (route == nullptr) return await_stopped(replica);
  route->pause([self = shared_from_this(), route, replica] {
    route->set_replica(nullptr);
    route->resume();
    self->executor_->post(port::Lane::core, [self, replica] { self->await_stopped(replica); });
  });
}

void ReplicaKeeper::await_stopped(const node::RunningReplica& replica) {
  replica.runner->abandon();
  if (!replica.runner->quiet(router_->now()))
    return executor_->set_timer(
        nullptr, router_->now() + stop_poll,
        node::while_alive(*this, [replica](ReplicaKeeper& self) { self.await_stopped(replica); }));
  const auto release = [this, replica] {
    node_.shut(replica);
    return replica.name.shard;
  };
  offload(release, [this](ShardId shard) { job_ended(shard); });
}

void ReplicaKeeper::remove_stores(const engine::ShardMap& map) {
  if (!is_listed_) {
    if (!busy_.insert(listing).second) return;
    return offload([this] { return factory_.stores->list(); },
                   [this](const Result<std::vector<port::ReplicaName>>& names) {
                     if (!names) {
                       busy_.erase(listing);
                       return poll_after(keeper_retry_pause);
                     }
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
    if (!has_left || is_kept || node_.find(name.shard).name == name || !busy_.insert(name.shard).second)
      return false;
    failures_.erase(name);
    offload([this, name] { return factory_.stores->remove(name); },
            [this, name](const Result<void>& removed) {
              observer_.log(removed ? LogLevel::info : LogLevel::warning,
                            removed ? "deleted " + text_of(name)
                                    : "cannot delete " + text_of(name) + ": " + removed.error().text());
              job_ended(name.shard);
            });
    return true;
  });
}

void ReplicaKeeper::job_ended(ShardId shard) {
  PEERQ_ASSERT(busy_.contains(shard));
  busy_.erase(shard);
  poll();
}

void ReplicaKeeper::poll_after(std::chrono::nanoseconds delay) {
  if (std::exchange(is_poll_due_, true)) return;
  executor_->set_timer(this, router_->now() + delay, node::while_alive(*this, [](ReplicaKeeper& self) {
                         self.is_poll_due_ = false;
                         self.poll();
                       }));
}

}  // namespace peerq::placement
