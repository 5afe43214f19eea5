#include "harness/sim/cluster_drills.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace peerq::test {

namespace {

constexpr std::uint64_t backlog_message_bytes = 64 * 1024;
/// 10 Mbit/s.
constexpr std::uint64_t slowest_rate = 1'250'000;
/// More than the clients cause to be sent to one peer meanwhile.
constexpr std::uint64_t workload_bytes_per_second = 100'000;
/// For a restarted peer to be connected and found behind.
constexpr auto reconnect_time = 2s;
constexpr auto failover_time = 3s;

}  // namespace

/// The leader, once all members have applied its log; none on timeout or if it lost leadership.
std::optional<std::size_t> ClusterDrills::settled_leader() {
  SimRig& cluster = world_.cluster();
  world_.scheduler().run_for(reconnect_time);
  const auto leader = cluster.leader();
  if (!leader) return std::nullopt;
  const LogIndex last = cluster.progress(*leader, data_shard).last;
  const auto has_applied = [&](std::size_t peer) {
    return cluster.runs(peer) && cluster.progress(peer, data_shard).applied >= last;
  };
  const auto all_have = [&] {
    return std::all_of(members_.here().begin(), members_.here().end(), has_applied);
  };
  const bool is_settled = world_.cluster().run_until(all_have, 10s);
  return is_settled && cluster.serves(*leader) ? leader : std::nullopt;
}

bool ClusterDrills::fill_backlog(std::size_t leader, std::uint64_t bytes) {
  const auto queue = world_.queue(leader, backlog, 10s);
  const std::string body(backlog_message_bytes, 'b');
  for (std::uint64_t sent = 0; sent < bytes; sent += body.size()) {
    if (!queue->send(body)) return false;
  }
  return true;
}

void ClusterDrills::catch_up_slowly() {
  SimRig& cluster = world_.cluster();
  testkit::SimScheduler& scheduler = world_.scheduler();
  const auto leader = std::exchange(has_caught_up_, true) ? std::nullopt : settled_leader();
  if (!leader) return;
  std::vector<std::size_t> followers = members_.here();
  std::erase(followers, *leader);
  const std::size_t follower = followers[scheduler.below(followers.size())];
  const std::uint64_t missed = (24 + scheduler.below(40)) * backlog_message_bytes;
  const std::uint64_t needed = missed + cluster.store(*leader)->usage().state_bytes;
  cluster.kill(follower);
  const bool is_filled = fill_backlog(*leader, missed);

  const std::uint64_t rate = slowest_rate << scheduler.below(3);
  const LogIndex goal = cluster.progress(*leader, data_shard).applied;
  const std::uint64_t received_before = cluster.received_bytes(follower);
  const std::uint64_t states_before = cluster.times(follower, NodeEvent::state_received);
  const SteadyTime begun = scheduler.now();
  const Milliseconds time_max = reconnect_time + Milliseconds(2 * needed * 1'000 / rate);
  cluster.set_rate(follower, rate);
  watch_.start(follower);
  if (!cluster.runs(follower)) return;
  const bool is_in_time = scheduler.run_until(
      [&] { return cluster.progress(follower, data_shard).applied >= goal; }, begun + time_max);
  cluster.set_rate(follower, 0);

  const auto ms = static_cast<std::uint64_t>((scheduler.now() - begun) / 1ms);
  const std::uint64_t received = cluster.received_bytes(follower) - received_before;
  if (!is_in_time || received > 2 * needed + workload_bytes_per_second * ms / 1'000) {
    return world_.violation(
        fmt::format("peer {} needs {} bytes at {} bytes/s, and has {} after {} ms and {} bytes", follower,
                    needed, rate, is_in_time ? "caught up only" : "not caught up", ms, received));
  }
  const bool got_state = cluster.times(follower, NodeEvent::state_received) > states_before;
  if (is_filled)
    world_.meet(got_state ? Sometimes::slow_catch_up_by_snapshot : Sometimes::slow_catch_up_by_log);
  (void)world_.queue(*leader, backlog, 10s)->purge();  // only to save time
}

/// Waits until each pipeliner has a new send acknowledged; false on timeout.
bool ClusterDrills::await_pipeliners(Milliseconds within) {
  testkit::SimScheduler& scheduler = world_.scheduler();
  const SteadyTime begun = scheduler.now();
  const auto is_served = [&](const ClusterPipeliner& one) { return one.newest_acknowledged() >= begun; };
  while (!std::all_of(pipeliners_.begin(), pipeliners_.end(), is_served)) {
    if (scheduler.now() >= begun + within) return false;
    for (ClusterPipeliner& one : pipeliners_) one.send_for(500ms);
    scheduler.run_for(20ms);
  }
  return true;
}

void ClusterDrills::fail_over(bool freezes) {
  SimRig& cluster = world_.cluster();
  testkit::SimScheduler& scheduler = world_.scheduler();
  const auto leader = settled_leader();
  if (!leader) return;
  if (!await_pipeliners(30s)) return world_.violation("a client is not served by a healthy cluster");
  if (!cluster.serves(*leader)) return;
  if (freezes) {
    cluster.set_paused(*leader, true);
  } else {
    cluster.isolate(*leader);
  }
  const auto is_replaced = [&] {
    return std::any_of(members_.here().begin(), members_.here().end(),
                       [&](std::size_t peer) { return peer != *leader && cluster.serves(peer); });
  };
  for (ClusterPipeliner& one : pipeliners_) one.send_for(2s);
  if (scheduler.run_until(is_replaced, scheduler.now() + 10s)) {
    if (!await_pipeliners(failover_time)) {
      world_.violation(fmt::format("peer {} was {} and replaced, and a client is not served within 3 s",
                                   *leader, freezes ? "frozen" : "cut off"));
    }
    world_.meet(freezes ? Sometimes::clients_left_frozen_leader : Sometimes::clients_left_isolated_leader);
  }
  cluster.set_paused(*leader, false);
  watch_.note_return(*leader);
  cluster.heal();
}

}  // namespace peerq::test
