#include "faults.hpp"

#include <fmt/format.h>
#include <signal.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>

#include "availability.hpp"
#include "harness/history/recorder.hpp"

namespace peerq::partition {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t kibibyte = 1024;
constexpr std::size_t mebibyte = 1024 * kibibyte;

Hosts without(Hosts hosts, const Hosts& removed) {
  for (const Host host : removed) hosts.erase(host);
  return hosts;
}

Hosts other_servers(const Trial& trial, const Hosts& servers) {
  return without(trial.cluster.members(), servers);
}

/// The largest minority that contains the leader but not the follower.
Hosts leader_minority(const Trial& trial) {
  return trial.cluster.members().size() == 5 ? Hosts{leader, 4} : Hosts{leader};
}

/// For a cut that can leave some shards without a majority. All other work must continue.
void split_network(Trial& trial, const std::function<void()>& cut) {
  const ShardLayout layout = trial.cluster.layout();
  cut();
  trial.clients.excuse_unreachable(layout, fault_time);
}

void cut_from_servers(Trial& trial, Host server) {
  trial.network.cut({server}, other_servers(trial, {server}));
  pause_for(fault_time);
}

void leader_cut_with_clients(Trial& trial) {
  Hosts side = leader_minority(trial);
  side.merge(trial.clients.at_leader());
  split_network(trial, [&] { trial.network.isolate(side); });
}

void unplug(Trial& trial, Host server) {
  trial.network.isolate({server});
  pause_for(fault_time);
}

/// The leader returns while the sends that it had accepted are still undecided.
void short_cuts(Trial& trial) {
  for (int cut = 0; cut < 3; ++cut) {
    trial.cluster.make_leader(leader);
    const std::int64_t led_us = history::monotonic_us();
    wait_until("every client sends again", [&] { return trial.clients.have_sent_since(led_us); });
    trial.network.cut({leader}, other_servers(trial, {leader}));
    pause_for(1300ms);
    trial.network.heal();
  }
}

void leader_inbound_loss(Trial& trial) {
  trial.network.drop(other_servers(trial, {leader}), {leader});
  pause_for(fault_time);
}

void leader_outbound_loss(Trial& trial) {
  trial.network.drop({leader}, other_servers(trial, {leader}));
  pause_for(fault_time);
}

/// Two halves that only the third server connects. The leader keeps a majority through it.
void bridge(Trial& trial) {
  const Hosts half = leader_minority(trial);
  split_network(trial, [&] { trial.network.cut(half, without(other_servers(trial, half), {2})); });
}

/// Only the links of the last server remain. Of five servers, it alone can lead.
void star(Trial& trial) {
  const Hosts rim = other_servers(trial, {*trial.cluster.members().rbegin()});
  split_network(trial, [&] { trial.network.drop(rim, rim); });
}

/// The leader's cable goes out and in, for times on both sides of the election timeout.
void flapping(Trial& trial) {
  for (int flap = 0; flap < 6; ++flap) {
    trial.network.isolate({leader});
    pause_for(Duration(100 + trial.random.below(600)));
    trial.network.heal();
    pause_for(Duration(50 + trial.random.below(300)));
  }
}

void packet_loss(Trial& trial) {
  trial.network.drop(trial.network.all(), trial.network.all(), 5);
  pause_for(fault_time);
}

/// The server thaws only after later sends have succeeded elsewhere. Its sockets then still hold earlier
/// sends, of which some have timed out.
void freeze(Trial& trial, Host server) {
  trial.processes.signal(server, SIGSTOP);
  pause_for(fault_time - 100ms);
  const std::int64_t late_us = history::monotonic_us();
  pause_for(100ms);
  holds_within(20s, [&] { return trial.clients.have_sent_since(late_us); });
  trial.processes.signal(server, SIGCONT);
}

void limit_both_ways(Trial& trial, const Hosts& hosts, unsigned megabits) {
  for (const Host host : hosts) {
    trial.network.limit_downlink(host, megabits);
    trial.network.limit_uplink(host, megabits);
  }
}

void slow_links(Trial& trial) {
  limit_both_ways(trial, trial.network.all(), 10);
  trial.clients.send_bulk(follower, 48 / trial.cluster.members().size(), 64 * kibibyte);
  pause_for(1s);
}

void catch_up(Trial& trial) {
  constexpr std::size_t backlog = 40 * mebibyte;
  constexpr std::size_t body_size = 256 * kibibyte;
  trial.cluster.stop(follower);
  trial.clients.send_bulk(leader, backlog / body_size, body_size);
  // The leader trims its log at its next checkpoint, after which the follower needs a snapshot.
  pause_for(Duration(trial.random.below(2) * 5000));
  limit_both_ways(trial, {follower}, 20);

  const std::uint64_t bytes_before = trial.network.received_bytes(follower);
  const auto received = [&] { return trial.network.received_bytes(follower) - bytes_before; };
  const std::int64_t started_us = history::monotonic_us();
  trial.cluster.start(follower);
  // First the backlog, then what was sent while the backlog was transferred.
  for (int round = 0; round < 2; ++round) {
    const std::uint64_t target = trial.cluster.latest_applied();
    wait_until("the follower has caught up",
               [&] { return trial.cluster.applied_by(follower) >= target || received() > 2 * backlog; });
  }
  const std::uint64_t bytes = received();
  trial.result.add_note(fmt::format("received_mib {:.1f} catch_up_ms {}",
                                    static_cast<double>(bytes) / mebibyte,
                                    (history::monotonic_us() - started_us) / 1000));
  if (bytes > 2 * backlog)
    trial.result.violations.emplace_back("catch-up: a follower 40 MiB behind received more than 80 MiB");
}

/// Sends 16 MiB messages to the leader and through a follower. They must cause no election.
void send_large_messages(Trial& trial, std::size_t count_each) {
  const std::uint64_t term = trial.cluster.latest_term();
  for (const Host server : {leader, follower}) trial.clients.send_bulk(server, count_each, 16 * mebibyte);
  // The slowest follower may still be receiving the last message.
  const std::uint64_t target = trial.cluster.latest_applied();
  for (const Host server : trial.cluster.members())
    wait_until("every server has the messages", [&] { return trial.cluster.applied_by(server) >= target; });
  if (const std::uint64_t last_term = trial.cluster.latest_term(); last_term != term) {
    trial.result.violations.push_back(
        fmt::format("election: 16 MiB messages raised the term from {} to {}", term, last_term));
  }
}

/// Each server receives at 100 Mbit/s, so the leader can send to all followers at that rate at once.
void large_messages(Trial& trial) {
  for (const Host server : trial.cluster.members()) trial.network.limit_downlink(server, 100);
  send_large_messages(trial, 1);
}

/// The followers' copies share the leader's uplink. Sends behind the message in the log cannot commit before
/// it does, so the time that the copies need on the wire is added to the limit on gaps.
void large_messages_uplink(Trial& trial) {
  constexpr unsigned megabits = 100;
  const std::size_t copies = trial.cluster.members().size() - 1;
  trial.extra_gap = Duration(copies * 16 * mebibyte * 8 / (megabits * 1000));
  trial.result.add_note(fmt::format("gap_limit_ms {}", (gap_limit + trial.extra_gap).count()));
  limit_both_ways(trial, trial.cluster.members(), megabits);
  send_large_messages(trial, 1);
}

void large_messages_gigabit(Trial& trial) {
  limit_both_ways(trial, trial.cluster.members(), 1000);
  send_large_messages(trial, 2);
}

void kill_all(Trial& trial) {
  trial.clients.lose_majority();
  for (const Host server : trial.cluster.members()) trial.processes.signal(server, SIGKILL);
  for (const Host server : trial.cluster.members()) trial.cluster.kill(server);
  pause_for(Duration(trial.random.below(2000)));
  for (const Host server : trial.cluster.members()) trial.cluster.start(server);
}

void rolling_restart(Trial& trial) {
  for (const Host server : trial.cluster.members()) {
    trial.cluster.stop(server);
    pause_for(Duration(trial.random.below(300)));
    const std::uint64_t target = trial.cluster.latest_applied();
    trial.cluster.start(server);
    wait_until("the restarted server has caught up",
               [&] { return trial.cluster.applied_by(server) > target; });
  }
}

void full_disk(Trial& trial) {
  trial.small_disk->fill();
  // More than the free pages in the follower's files can take.
  trial.clients.send_bulk(leader, 64, 256 * kibibyte);
  const std::uint64_t target = trial.cluster.latest_applied();
  pause_for(fault_time);
  if (trial.cluster.applied_by(follower) >= target)
    trial.result.violations.emplace_back("no effect: the follower kept up although its disk was full");
  trial.small_disk->make_room();
}

/// The majority replaces the leader that is cut off from it. That server still runs after the repair.
void membership_change(Trial& trial) {
  Hosts others = other_servers(trial, {leader});
  others.insert(trial.cluster.spare());
  trial.network.cut({leader}, others);
  trial.cluster.replace(leader, follower);
  pause_for(fault_time - 1s);
  trial.network.heal();
  pause_for(1s);
}

void kill_and_restart(Trial& trial, Host server) {
  trial.cluster.kill(server);
  pause_for(Duration(trial.random.below(2000)));
  trial.cluster.start(server);
}

using ServerFault = void (*)(Trial&, Host);

/// Hits a random one of the servers shortly after a replica has begun to move.
void disturb_move(Trial& trial, const Hosts& servers, ServerFault fault) {
  const Host server =
      *std::next(servers.begin(), static_cast<std::ptrdiff_t>(trial.random.below(servers.size())));
  trial.result.add_note(fmt::format("server {}", server + 1));
  trial.cluster.await_move();
  pause_for(Duration(trial.random.below(300)));
  fault(trial, server);
}

void add_server(Trial& trial, ServerFault fault) {
  trial.cluster.add_spare(false);
  disturb_move(trial, trial.cluster.members(), fault);
}

/// A voter is added first, so that the root tolerates a fault throughout. The leader or a follower leaves.
void remove_server(Trial& trial, ServerFault fault, bool may_hit_leaving) {
  trial.cluster.add_spare(true);
  trial.cluster.await_settled();
  const Hosts before = trial.cluster.members();
  trial.cluster.remove(trial.random.chance(1, 2) ? leader : 2);
  disturb_move(trial, may_hit_leaving ? before : trial.cluster.members(), fault);
}

std::vector<Fault> list_faults() {
  std::vector<Fault> faults{
      {"leader_cut", [](Trial& trial) { cut_from_servers(trial, leader); }},
      {"follower_cut", [](Trial& trial) { cut_from_servers(trial, follower); }},
      {"leader_cut_with_clients", leader_cut_with_clients},
      {"leader_unplugged", [](Trial& trial) { unplug(trial, leader); }},
      {"short_cuts", short_cuts},
      {"leader_inbound_loss", leader_inbound_loss},
      {"leader_outbound_loss", leader_outbound_loss},
      {"bridge", bridge},
      {"star", star},
      {"flapping", flapping},
      {"packet_loss", packet_loss},
      {"frozen_leader", [](Trial& trial) { freeze(trial, leader); }},
      {"frozen_follower", [](Trial& trial) { freeze(trial, follower); }},
      {"slow_links", slow_links},
      {"catch_up", catch_up},
      {"large_messages", large_messages},
      {"large_messages_uplink", large_messages_uplink},
      {"large_messages_gigabit", large_messages_gigabit},
      {"kill_all", kill_all},
      {"rolling_restart", rolling_restart},
      {"full_disk", full_disk, follower},
      {"membership_change", membership_change},
      {"add_and_kill", [](Trial& trial) { add_server(trial, kill_and_restart); }},
      {"add_and_unplug", [](Trial& trial) { add_server(trial, unplug); }},
      // A server that is removed while it is down refuses to start.
      {"remove_and_kill", [](Trial& trial) { remove_server(trial, kill_and_restart, false); }},
      {"remove_and_unplug", [](Trial& trial) { remove_server(trial, unplug, true); }},
  };
  std::ranges::move(availability_faults(), std::back_inserter(faults));
  return faults;
}

}  // namespace

const std::vector<Fault>& all_faults() {
  static const std::vector<Fault> faults = list_faults();
  return faults;
}

}  // namespace peerq::partition
