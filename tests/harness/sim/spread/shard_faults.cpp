#include "harness/sim/spread/shard_faults.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>

namespace peerq::test {

ShardFaults::ShardFaults(ClusterWorld& world, ShardWatch& watch, ShardHolders& holders)
    : world_(world), watch_(watch), holders_(holders) {
  for (std::uint8_t i = 0; i < static_cast<std::uint8_t>(Kind::count); ++i) {
    if (world_.scheduler().once_in(Kind{i} == Kind::power_cut_of_all ? 4 : 2)) kinds_.push_back(Kind{i});
  }
  // Replicas move in nearly every run. Three peers can neither remove nor drain one until another has joined.
  constexpr std::array causes_of_moves{Kind::lost_replica, Kind::lost_peer, Kind::removed_peer,
                                       Kind::drained_peer};
  kinds_.push_back(Kind::new_peer);
  kinds_.insert(kinds_.end(), 2, causes_of_moves.at(world_.scheduler().below(causes_of_moves.size())));
  world_.cluster().drop_messages([this](std::size_t from, std::size_t to, const port::PeerEnvelope& word) {
    return is_lost(from, to, word);
  });
}

bool ShardFaults::is_lost(std::size_t from, std::size_t to, const port::PeerEnvelope& word) const {
  const auto lasts = [this](const auto& ends, auto key) {
    const auto found = ends.find(key);
    return found != ends.end() && world_.scheduler().now() < found->second;
  };
  if (word.receiver != ReplicaId()) return lasts(silent_until_, word.shard);
  return lasts(stale_until_, from) || lasts(stale_until_, to);
}

/// The end of a fault that passes by itself.
SteadyTime ShardFaults::draw_end() { return world_.scheduler().now() + world_.scheduler().draw({500ms, 8s}); }

std::size_t ShardFaults::draw_peer() {
  return holders_.peers()[world_.scheduler().below(holders_.peers().size())];
}

void ShardFaults::disturb() {
  testkit::SimScheduler& scheduler = world_.scheduler();
  holders_.poll();
  if (scheduler.once_in(2)) {
    const Kind kind = kinds_[scheduler.below(kinds_.size())];
    return strike(kind, draw_peer());
  }
  if (!scheduler.once_in(3)) heal_links();
  for (const std::size_t peer : holders_.peers()) {
    if (scheduler.once_in(3)) continue;
    repair_disks(peer);
    holders_.start(peer);
  }
}

/// Half of the peers that crash restart at once, so that these faults do not add up to a long outage.
void ShardFaults::strike_at(std::size_t peer) {
  constexpr std::array kinds{Kind::kill,  Kind::kill,    Kind::power_cut,
                             Kind::pause, Kind::cut_off, Kind::stale_root};
  testkit::SimScheduler& scheduler = world_.scheduler();
  scheduler.run_for(scheduler.draw({0us, 3ms}));
  strike(kinds.at(scheduler.below(kinds.size())), peer);
  if (world_.cluster().runs(peer) || scheduler.once_in(2)) return;
  repair_disks(peer);
  holders_.start(peer);
}

void ShardFaults::strike(Kind kind, std::size_t peer) {
  switch (kind) {
    case Kind::kill: return crash(peer, false);
    case Kind::power_cut: return crash(peer, true);
    case Kind::power_cut_of_all:
      for (const std::size_t one : holders_.peers()) crash(one, true);
      return;
    case Kind::close: return close(peer);
    case Kind::pause: return pause(peer);
    case Kind::cut_off:
      for (std::size_t other = 0; other < world_.cluster().size(); ++other) {
        if (other != peer) cut(peer, other);
      }
      return;
    case Kind::partition: return partition();
    case Kind::bad_links:
      return world_.cluster().set_links({.delay = {100us, 20ms}, .breaks = 2'000, .damages = 20});
    case Kind::slow_disks:
      for (testkit::SimDisk* disk : world_.cluster().disks(peer)) disk->set_log_sync({1ms, 30ms});
      return;
    case Kind::full_disks:
      for (testkit::SimDisk* disk : world_.cluster().disks(peer)) disk->set_full(true);
      full_peers_.insert(peer);
      return;
    case Kind::stale_root: stale_until_[peer] = draw_end(); return;
    case Kind::silent_shard: return silence_shard();
    case Kind::damaged_replica: return damage_replica(peer);
    case Kind::lost_replica: return lose_replica(peer);
    case Kind::lost_peer: return holders_.lose_peer(peer);
    case Kind::new_peer: return holders_.add();
    case Kind::removed_peer: return holders_.remove(peer);
    case Kind::drained_peer: return holders_.drain(peer);
    case Kind::count: return;
  }
}

/// From an event, so that it can hit a commit or a checkpoint.
void ShardFaults::crash(std::size_t peer, bool loses_power) {
  SimRig& cluster = world_.cluster();
  if (!cluster.runs(peer)) return;
  ++crashes_;
  const auto delay = world_.scheduler().draw({0us, 5ms});
  world_.scheduler().after(delay, [&cluster, peer, loses_power] { cluster.crash(peer, loses_power); });
  world_.scheduler().run_for(delay + 1us);
}

void ShardFaults::close(std::size_t peer) {
  if (!world_.cluster().runs(peer)) return;
  repair_disks(peer);
  if (auto closed = world_.cluster().close(peer, 3s); !closed && closed.error() != errc::timeout)
    world_.violation(fmt::format("peer {} does not close: {}", peer + 1, closed.error().text()));
}

void ShardFaults::pause(std::size_t peer) {
  world_.cluster().set_paused(peer, true);
  world_.scheduler().at(draw_end(), [this, peer] { world_.cluster().set_paused(peer, false); });
}

void ShardFaults::cut(std::size_t one, std::size_t other) {
  world_.cluster().cut_link(one, other);
  cuts_.insert({{one, other}, {other, one}});
}

void ShardFaults::heal_links() {
  world_.cluster().heal();
  cuts_.clear();
}

std::vector<std::size_t> ShardFaults::spared_peers() const {
  std::vector<std::size_t> running = holders_.peers();
  std::erase_if(running, [this](std::size_t peer) { return !world_.cluster().runs(peer); });
  std::vector<std::size_t> connected = running;
  const auto cuts_of = [&](std::size_t peer) {
    return std::ranges::count_if(connected, [&](std::size_t other) { return cuts_.contains({peer, other}); });
  };
  while (std::ranges::any_of(connected, cuts_of))
    connected.erase(std::ranges::max_element(connected, {}, cuts_of));
  const auto reaches_some = [&](std::size_t peer) {
    return cuts_of(peer) != 0 && cuts_of(peer) != std::ssize(connected);
  };
  if (std::ranges::any_of(running, reaches_some)) return {};
  std::erase_if(connected, [this](std::size_t peer) {
    return full_peers_.contains(peer) || world_.cluster().is_paused(peer);
  });
  return connected;
}

/// Some peers may reach both sides.
void ShardFaults::partition() {
  std::array<std::vector<std::size_t>, 2> sides;
  for (const std::size_t peer : holders_.peers()) {
    if (!world_.scheduler().once_in(5)) sides.at(world_.scheduler().below(2)).push_back(peer);
  }
  for (const std::size_t one : sides[0]) {
    for (const std::size_t other : sides[1]) cut(one, other);
  }
}

void ShardFaults::silence_shard() {
  const auto& shards = watch_.map().shards;
  if (shards.empty()) return;
  const ShardId shard = shards[world_.scheduler().below(shards.size())].id;
  silent_until_[shard] = draw_end();
}

/// No other fault strikes until the replica is rebuilt, because a second one could be one too many.
void ShardFaults::damage_replica(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  testkit::SimScheduler& scheduler = world_.scheduler();
  if (!holders_.is_settled()) return;
  heal();
  scheduler.run_for(1s);
  const auto replicas = cluster.replicas(peer);
  if (replicas.empty()) return;
  const port::ReplicaName name = replicas[scheduler.below(replicas.size())];
  const engine::ShardPlace* const place = watch_.map().find(name.shard);
  const auto replica = local_node_of(cluster, peer)->find(name.shard).runner;
  if (place == nullptr || place->is_moving() || replica == nullptr || replica->serves_queues()) return;
  const auto rebuilds = [&] { return cluster.times(peer, NodeEvent::shard_rebuilt); };
  const std::uint64_t before = rebuilds();
  replica->stop_shard(data_shard, Error(errc::corrupt, simulated_damage));
  const auto is_over = [&] { return rebuilds() > before || cluster.replica_disk(peer, name) == nullptr; };
  if (!cluster.run_until(is_over))
    return world_.violation(
        fmt::format("I17: replica {} is not rebuilt{}", name.replica.value, watch_.describe()));
  if (rebuilds() > before) world_.meet(Sometimes::replica_rebuilt);
}

/// Half of the time the shard's leader learns of the replacement late, and keeps addressing the lost replica.
void ShardFaults::lose_replica(std::size_t peer) {
  repair_disks(peer);
  const auto shard = holders_.lose_replica(peer);
  const auto leader = shard ? watch_.leader_of(*shard) : std::nullopt;
  if (leader && world_.scheduler().once_in(2)) stale_until_[*leader] = draw_end();
}

void ShardFaults::repair_disks(std::size_t peer) {
  full_peers_.erase(peer);
  for (testkit::SimDisk* disk : world_.cluster().disks(peer)) {
    disk->set_full(false);
    disk->set_log_sync(testkit::SimDiskOptions().log_sync);
  }
}

void ShardFaults::heal() {
  heal_links();
  world_.cluster().set_links({});
  stale_until_.clear();
  silent_until_.clear();
  for (const std::size_t peer : holders_.peers()) {
    repair_disks(peer);
    world_.cluster().set_paused(peer, false);
    holders_.start(peer);
  }
}

}  // namespace peerq::test
