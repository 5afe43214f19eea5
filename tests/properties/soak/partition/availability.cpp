#include "availability.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <iterator>
#include <stdexcept>
#include <string>
#include <utility>

#include "bounds.hpp"
#include "harness/history/recorder.hpp"

namespace peerq::partition {

namespace {

using namespace std::chrono_literals;

/// How long each rate is measured.
constexpr Duration rate_time = 5s;

Window measure(const std::function<void()>& work) {
  const std::int64_t from_us = history::monotonic_us();
  work();
  return {from_us, history::monotonic_us()};
}

Window measure_rates() {
  return measure([] { pause_for(rate_time); });
}

/// The first seconds are left out, in which the peers connect for their shards and the files grow.
Window measure_undisturbed() {
  pause_for(2s);
  return measure_rates();
}

/// For the streams that have not been excused so far.
void expect_rates(Trial& trial, Window undisturbed, Window disturbed) {
  std::vector<Stream> streams = trial.clients.streams();
  std::erase_if(streams, [&](const Stream& one) { return trial.clients.excused().contains(one.producer); });
  trial.checks.emplace_back([&trial, streams, undisturbed, disturbed](const history::History& history) {
    check_rates(history, streams, undisturbed, disturbed, trial.result);
  });
}

/// It holds until the end of the trial.
void expect_no_failure(Trial& trial, std::int64_t from_us) {
  trial.checks.emplace_back([&trial, from_us](const history::History& history) {
    check_no_failure(history, from_us, trial.clients.excused(), trial.result);
  });
}

/// Proves that the right streams were excused.
void expect_excused_to_stop(Trial& trial, Window window) {
  if (trial.clients.excused().empty()) throw std::runtime_error("no stream depends on the lost shards");
  trial.checks.emplace_back([&trial, window](const history::History& history) {
    for (const std::uint32_t producer : trial.clients.excused()) {
      if (count_acknowledged(history, producer, window) != 0)
        trial.result.violations.push_back(fmt::format("no effect: producer {} kept sending", producer));
    }
  });
}

std::vector<std::pair<Host, Host>> pairs_of(const Hosts& servers) {
  std::vector<std::pair<Host, Host>> pairs;
  for (auto one = servers.begin(); one != servers.end(); ++one) {
    for (auto other = std::next(one); other != servers.end(); ++other) pairs.emplace_back(*one, *other);
  }
  return pairs;
}

/// Two random servers that are together the majority of exactly two shards.
Hosts majority_of_two_shards(Trial& trial, const ShardLayout& layout) {
  std::vector<Hosts> candidates;
  for (const auto& pair : pairs_of(trial.cluster.members())) {
    const auto has_both = [&](const auto& shard) {
      return shard.second.contains(pair.first) && shard.second.contains(pair.second);
    };
    if (std::ranges::count_if(layout.spread, has_both) == 2) candidates.push_back({pair.first, pair.second});
  }
  if (layout.spread.size() != 10 || candidates.empty())
    throw std::runtime_error("the cluster has no two servers that would stop two of ten shards");
  return candidates[trial.random.below(candidates.size())];
}

/// `stop` takes the servers out of service.
Hosts lose_two_shards(Trial& trial, const std::function<void(const Hosts&)>& stop) {
  const Window undisturbed = measure_undisturbed();
  const ShardLayout layout = trial.cluster.layout();
  Hosts lost = majority_of_two_shards(trial, layout);
  trial.result.add_note(fmt::format("servers {},{}", *lost.begin() + 1, *lost.rbegin() + 1));
  const Window first_seconds = measure([&] {
    stop(lost);
    trial.clients.excuse_unreachable(layout, 3s);
  });
  const Window disturbed = measure_rates();
  expect_rates(trial, undisturbed, disturbed);
  expect_no_failure(trial, first_seconds.from_us + std::chrono::microseconds(3s).count());
  expect_excused_to_stop(trial, disturbed);
  return lost;
}

void two_shards_killed(Trial& trial) {
  const auto kill = [&](const Hosts& servers) {
    for (const Host server : servers) trial.cluster.kill(server);
  };
  for (const Host server : lose_two_shards(trial, kill)) trial.cluster.start(server);
}

void two_shards_unplugged(Trial& trial) {
  lose_two_shards(trial, [&](const Hosts& servers) { trial.network.isolate(servers); });
}

/// Restarts two clients at these servers, and the third at another one. A client that has left a server
/// during an earlier fault would not go back.
void move_clients(Trial& trial, Host first, Host second) {
  Host third = 0;
  while (third == first || third == second) ++third;
  trial.clients.stop();
  trial.clients.start({first, second, third});
}

void repair(Trial& trial) {
  trial.network.heal();
  const std::int64_t repaired_us = history::monotonic_us();
  trial.cluster.await_settled();
  wait_until("every client sends again", [&] { return trial.clients.have_sent_since(repaired_us); });
}

/// Each cut lasts until a new client at each of its ends has sent to every shard, and for longer than the
/// root needs to find a better leader. A new client's first call to a shard needs the root, and may wait for
/// that.
void every_link(Trial& trial) {
  expect_no_failure(trial, 0);
  const auto links = pairs_of(trial.cluster.members());
  std::int64_t new_client_us = 0;
  for (std::pair<Host, Host> link : links) {
    if (trial.random.chance(1, 2)) std::swap(link.first, link.second);
    trial.cluster.make_leader(leader);
    move_clients(trial, link.first, link.second);
    trial.network.cut({link.first}, {link.second});
    const auto end = std::chrono::steady_clock::now() + 7s;
    for (const Host server : {link.first, link.second}) {
      const Window run = measure([&] { trial.clients.send_once(server); });
      new_client_us = std::max(new_client_us, run.until_us - run.from_us);
    }
    pause_for(std::chrono::duration_cast<Duration>(end - std::chrono::steady_clock::now()));
    repair(trial);
  }
  trial.result.add_note(fmt::format("links {} new_client_ms {}", links.size(), new_client_us / 1000));
}

/// The root's leader, which also leads a third of the spread shards, has the bad disk.
void degrade_disk(Trial& trial, const std::function<void(bool)>& set_degraded,
                  const std::function<bool(const PeerStatus&)>& is_reported) {
  const Window undisturbed = measure_undisturbed();
  set_degraded(true);
  pause_for(10s);
  const Window disturbed = measure_rates();
  expect_rates(trial, undisturbed, disturbed);
  expect_no_failure(trial, disturbed.from_us);
  if (!holds_within(5s, [&] { return is_reported(trial.cluster.report_about(leader, follower)); }))
    trial.result.violations.emplace_back("no effect: the status does not show the degraded disk");
  set_degraded(false);
}

void slow_leader_disk(Trial& trial) {
  degrade_disk(
      trial, [&](bool is_slow) { trial.cluster.set_slow_disk(leader, is_slow); },
      [](const PeerStatus& peer) { return peer.is_disk_slow; });
}

void full_leader_disk(Trial& trial) {
  degrade_disk(
      trial,
      [&](bool is_full) {
        if (is_full) {
          trial.small_disk->fill();
        } else {
          trial.small_disk->make_room();
        }
      },
      [](const PeerStatus& peer) { return peer.problem == PeerProblem::disk_full; });
}

/// Each zone is lost twice, with the root's leader and the servers of two clients in it.
void every_zone(Trial& trial) {
  for (Host first = 0; first < trial.cluster.members().size(); first += servers_per_zone) {
    const Hosts zone{first, first + 1};
    const auto prepare = [&] {
      trial.cluster.make_leader(trial.cluster.layout().root_voters.contains(first) ? first : first + 1);
      move_clients(trial, first, first + 1);
    };
    prepare();
    trial.network.isolate(zone);
    pause_for(fault_time);
    repair(trial);

    prepare();
    for (const Host server : zone) trial.cluster.kill(server);
    pause_for(fault_time);
    for (const Host server : zone) trial.cluster.start(server);
    for (const Host server : zone) trial.cluster.await_ready(server);
    repair(trial);
  }
}

/// What an orchestrator does with a cluster. It waits only for readiness probes and for `cluster leave`.
void grow_and_shrink(Trial& trial) {
  Cluster& cluster = trial.cluster;
  const Hosts added{3, 4};
  expect_no_failure(trial, 0);
  for (const Host server : added) cluster.start(server);
  for (const Host server : added) cluster.await_ready(server);
  // Otherwise the new servers might have no replicas yet that the later steps could disturb.
  cluster.await_settled();

  const Host wiped = trial.random.below(3);
  trial.result.add_note(fmt::format("wiped {}", wiped + 1));
  cluster.wipe(wiped);
  cluster.start(wiped);
  cluster.await_ready(wiped);

  for (const Host server : Hosts(cluster.members())) {
    cluster.stop(server);
    cluster.start(server);
    cluster.await_ready(server);
  }
  cluster.leave(added);
}

}  // namespace

std::vector<Fault> availability_faults() {
  const Load measured{.blocks = true, .pause = 50ms};
  const Load light{.blocks = true, .pause = 100ms};
  const ClusterShape three{.servers = 3, .scheme = "tls"};
  const ClusterShape five{.servers = 5, .scheme = "tls"};
  const ClusterShape zoned{.servers = 6, .scheme = "tls", .auto_join = true, .has_zones = true};
  const ClusterShape growing{.servers = 3, .scheme = "tls", .spares = 2, .auto_join = true};
  return {
      {.name = "two_shards_killed", .inject = two_shards_killed, .shape = five, .load = measured},
      {.name = "two_shards_unplugged", .inject = two_shards_unplugged, .shape = five, .load = measured},
      {.name = "every_link_of_three", .inject = every_link, .shape = three, .load = light},
      {.name = "every_link_of_five", .inject = every_link, .shape = five, .load = light},
      {.name = "slow_leader_disk", .inject = slow_leader_disk, .shape = three, .load = measured},
      {.name = "full_leader_disk",
       .inject = full_leader_disk,
       .small_disk = leader,
       .shape = three,
       .load = measured},
      {.name = "every_zone", .inject = every_zone, .shape = zoned, .load = light},
      {.name = "grow_and_shrink", .inject = grow_and_shrink, .shape = growing, .load = measured},
  };
}

}  // namespace peerq::partition
