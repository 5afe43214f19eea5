#include "harness/sim/cluster_faults.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <memory>
#include <random>

#include "harness/sim/cluster_clients.hpp"

namespace peerq::test {

namespace {

/// The longest duration of a full disk or a pause.
constexpr std::uint64_t trouble_ms = 5'000;
constexpr Milliseconds calendar_jump = 1h;

}  // namespace

// Swarm

Swarm::Swarm(std::uint64_t seed) {
  std::mt19937_64 random(seed ^ 0x5eed'5a3a);
  const auto once_in = [&](std::uint64_t times) { return random() % times == 0; };
  if (once_in(2)) clock_error = 20s;
  forgets = once_in(3);
  pause_ms = 200 + random() % 4'000;
  for (std::uint8_t i = 0; i < static_cast<std::uint8_t>(Fault::count); ++i) {
    const Fault fault{i};
    const bool is_there = once_in(fault == Fault::power_cut_of_all ? 4 : 2);
    // This fault needs logs that are compacted quickly.
    if (is_there && (fault != Fault::exile || forgets)) faults.push_back(fault);
  }
  if (faults.empty()) faults.push_back(Fault::kill);
  upgrades = once_in(3);
  is_operated = once_in(2);
  if (once_in(2)) drift_thousandths = 10;
}

bool Swarm::has(Fault fault) const { return std::find(faults.begin(), faults.end(), fault) != faults.end(); }

Milliseconds Swarm::calendar_error() const { return has(Fault::calendar) ? calendar_jump : clock_error; }

// ClusterFaults

ClusterFaults::ClusterFaults(ClusterWorld& world, ClusterWatch& watch, ClusterMembers& members,
                             std::deque<ClusterPipeliner>& pipeliners, const Swarm& swarm)
    : world_(world),
      watch_(watch),
      members_(members),
      pipeliners_(pipeliners),
      drills_(world, watch, members, pipeliners),
      swarm_(swarm),
      random_(world.scheduler().seed() ^ 0xfa'0175) {}

/// Peers that join later run the new version: the old one could not read what is written by then.
void ClusterFaults::begin() {
  if (!swarm_.upgrades) return;
  for (const std::size_t peer : members_.here()) {
    if (peer % 2 != 0) continue;
    old_.insert(peer);
    world_.cluster().set_versions(peer, {.newest = engine::entry_version_floor});
  }
}

/// Peers that still run the old version must be able to read what the upgraded peer writes.
void ClusterFaults::upgrade(std::size_t peer) {
  if (old_.erase(peer) == 0) return;
  world_.cluster().set_versions(peer, {});
  if (!old_.empty()) world_.meet(Sometimes::peer_upgraded);
}

void ClusterFaults::disturb() {
  testkit::SimScheduler& scheduler = world_.scheduler();
  members_.tend();
  // Repairs are more frequent than faults.
  if (!scheduler.once_in(3)) {
    if (scheduler.once_in(2)) mend_links();
    return restart(members_.here()[scheduler.below(members_.here().size())]);
  }
  // The fault is to hit sends that are in flight, and its repair those that follow.
  for (ClusterPipeliner& one : pipeliners_) one.send_for(Milliseconds(500 + random_() % 2'000));
  scheduler.run_for(Milliseconds(random_() % 200));
  strike(swarm_.faults[scheduler.below(swarm_.faults.size())], victim());
}

/// Picks the leader half of the time, otherwise a random peer.
std::size_t ClusterFaults::victim() {
  const auto& here = members_.here();
  const auto leader = std::find_if(here.begin(), here.end(),
                                   [this](std::size_t peer) { return world_.cluster().serves(peer); });
  if (leader != here.end() && world_.scheduler().once_in(2)) return *leader;
  return here[world_.scheduler().below(here.size())];
}

void ClusterFaults::strike(Fault fault, std::size_t peer) {
  SimRig& cluster = world_.cluster();
  switch (fault) {
    case Fault::kill: return strike_down(peer, false);
    case Fault::power_cut: return strike_down(peer, true);
    case Fault::power_cut_of_all: return cut_power_of_all();
    case Fault::close: return close(peer);
    case Fault::cut_off: return cut_off(peer, true);
    case Fault::cut_off_one_way: return cut_off(peer, false);
    case Fault::slow_disk: return cluster.disk(peer).set_log_sync({1ms, 100ms});
    case Fault::bad_links: return cluster.set_links({.delay = {100us, 40ms}, .breaks = 500, .damages = 20});
    case Fault::repeats: return cluster.set_links({.delay = {100us, 10ms}, .breaks = 1'000, .repeats = 10});
    case Fault::partition: return partition();
    case Fault::full_disk: return fill_disk(peer);
    case Fault::pause: return pause(peer);
    case Fault::calendar: return set_calendar(peer);
    case Fault::exile: return exile(peer);
    case Fault::lost_disk: return members_.replace(peer);
    case Fault::new_peer: return members_.add();
    case Fault::removed_peer: return members_.remove(peer);
    case Fault::damage: return damage(peer);
    case Fault::brief_cut: return cut_leader_briefly();
    case Fault::slow_link: {
      // The peer gets at least 1 Mbit/s, and one client at least 20 kbit/s.
      const std::uint64_t doublings = world_.scheduler().below(6);
      cluster.set_client_rate(peer % remote_users.size(), 2'500U << doublings);
      return cluster.set_rate(peer, 125'000U << doublings);
    }
    case Fault::slow_catch_up:
      if (make_healthy()) drills_.catch_up_slowly();
      return;
    case Fault::failover:
      if (make_healthy()) drills_.fail_over(random_() % 2 == 0);
      return;
    case Fault::count: return;
  }
}

/// Crashes the peer, sometimes right after a message was dead-lettered.
void ClusterFaults::strike_down(std::size_t peer, bool power) {
  if (!world_.scheduler().once_in(3) || !await_dead_letter(peer)) return crash(peer, power);
  world_.meet(Sometimes::killed_after_dead_letter);
  die(peer, power);
}

/// Crashes at a random moment, possibly during a commit or checkpoint.
void ClusterFaults::crash(std::size_t peer, bool power) {
  testkit::SimScheduler& scheduler = world_.scheduler();
  const auto after = std::chrono::microseconds(scheduler.below(5'000));
  scheduler.after(after, [this, peer, power] { die(peer, power); });
  if (work_) work_();
  scheduler.run_for(after + 1us);
}

/// Cuts power peer by peer, or everywhere at once right after a send was acknowledged.
void ClusterFaults::cut_power_of_all() {
  const bool at_once = random_() % 3 != 0 && await_answer();
  for (const std::size_t peer : members_.here()) {
    if (at_once) {
      die(peer, true);
    } else {
      crash(peer, true);
    }
  }
  if (at_once) world_.meet(Sometimes::power_cut_after_answer);
}

/// Waits for a send to be acknowledged; false on timeout.
bool ClusterFaults::await_answer() {
  const auto& operations = world_.history().operations;
  std::size_t seen = operations.size();
  const auto is_answered = [&] {
    while (seen < operations.size()) {
      const history::Operation& one = operations[seen++];
      if (one.kind == history::Kind::send && one.outcome == history::Outcome::ok) return true;
    }
    return false;
  };
  return world_.cluster().run_until(is_answered, 3s);
}

/// False on timeout, or if the peer is not the active leader.
bool ClusterFaults::await_dead_letter(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  const auto count = [&] { return cluster.observer(peer).count(NodeEvent::message_dead_lettered); };
  const std::uint64_t before = count();
  return cluster.serves(peer) && world_.cluster().run_until([&] { return count() > before; }, 3s);
}

void ClusterFaults::die(std::size_t peer, bool power) {
  SimRig& cluster = world_.cluster();
  if (!cluster.runs(peer)) return;
  ++crashes_;
  watch_.note_death(peer);
  cluster.crash(peer, power);
}

void ClusterFaults::close(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  if (!cluster.runs(peer)) return;
  free_disk(peer);
  if (auto closed = cluster.close(peer, 3s); !closed && closed.error() != errc::timeout)
    world_.violation(fmt::format("peer {} does not close: {}", peer, closed.error().text()));
}

void ClusterFaults::cut_off(std::size_t peer, bool both_ways) {
  SimRig& cluster = world_.cluster();
  const bool silent = world_.scheduler().once_in(2);
  for (std::size_t i = 0; i < cluster.size(); ++i) {
    if (i == peer) continue;
    if (both_ways || silent) cluster.cut(peer, i);
    if (both_ways || !silent) cluster.cut(i, peer);
  }
}

/// Splits the peers into two sides; some peers may still reach both.
void ClusterFaults::partition() {
  std::array<std::vector<std::size_t>, 2> sides;
  for (const std::size_t peer : members_.here()) {
    if (!world_.scheduler().once_in(5)) sides.at(world_.scheduler().below(2)).push_back(peer);
  }
  for (const std::size_t one : sides[0]) {
    for (const std::size_t other : sides[1]) world_.cluster().cut_link(one, other);
  }
}

/// Isolates the leader several times, for about as long as it takes to step down, while clients keep sending.
void ClusterFaults::cut_leader_briefly() {
  mend_links();
  for (int cuts = 0; cuts < 4; ++cuts) {
    const auto leader = world_.cluster().leader(2s);
    if (!leader) return;
    for (ClusterPipeliner& one : pipeliners_) one.send_for(1s);
    world_.scheduler().run_for(Milliseconds(random_() % 300));
    cut_off(*leader, true);
    world_.scheduler().run_for(Milliseconds(500 + random_() % 700));
    if (!world_.cluster().serves(*leader)) world_.meet(Sometimes::leader_cut_briefly);
    mend_links();
  }
}

/// False if a change of members does not finish.
bool ClusterFaults::make_healthy() {
  heal();
  return members_.settle(SimRig::patience);
}

/// Fills the peer's disk temporarily; the other peers continue.
void ClusterFaults::fill_disk(std::size_t peer) {
  if (!world_.cluster().runs(peer)) return;
  world_.cluster().disk(peer).set_full(true);
  full_.insert(peer);
  const bool follows = !world_.cluster().serves(peer);
  const LogIndex last = watch_.log().last();
  world_.scheduler().after(Milliseconds(world_.scheduler().below(trouble_ms)), [this, peer, follows, last] {
    const bool others_went_on = follows && watch_.log().last() > last;
    if (full_.contains(peer) && others_went_on) world_.meet(Sometimes::disk_full_on_follower);
    free_disk(peer);
  });
}

void ClusterFaults::free_disk(std::size_t peer) {
  world_.cluster().disk(peer).set_full(false);
  full_.erase(peer);
}

/// Pauses the peer temporarily; the others may consider it dead.
void ClusterFaults::pause(std::size_t peer) {
  const bool led = world_.cluster().serves(peer);
  world_.cluster().set_paused(peer, true);
  world_.scheduler().after(Milliseconds(world_.scheduler().below(trouble_ms)), [this, peer, led] {
    SimRig& cluster = world_.cluster();
    const auto& here = members_.here();
    const bool is_replaced =
        led && cluster.is_paused(peer) && std::any_of(here.begin(), here.end(), [&](std::size_t other) {
          return other != peer && cluster.serves(other);
        });
    if (is_replaced) world_.meet(Sometimes::leader_replaced_while_paused);
    if (!led && cluster.is_paused(peer) && world_.serving()) world_.meet(Sometimes::follower_frozen);
    cluster.set_paused(peer, false);
  });
}

/// Sets a lasting wall clock error on this peer, or on all peers, as a faulty time server would.
void ClusterFaults::set_calendar(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  const auto range = static_cast<std::uint64_t>(calendar_jump.count());
  const auto drawn = static_cast<std::int64_t>(world_.scheduler().below(2 * range + 1));
  const bool all = random_() % 2 == 0;
  for (std::size_t one = 0; one < cluster.size(); ++one) {
    if (all || one == peer) cluster.set_calendar(one, Milliseconds(drawn) - calendar_jump);
  }
  if (all) world_.meet(Sometimes::calendars_of_all_set);
  if (cluster.serves(peer)) world_.meet(Sometimes::calendar_of_leader_set);
}

/// Isolates the peer until the others have compacted the entries it lacks. It then needs a snapshot, and if
/// it was the leader, its log ends with entries that no other peer has.
void ClusterFaults::exile(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  mend_links();
  for (const std::size_t other : members_.here()) restart(other);
  cut_off(peer, true);
  const auto is_forgotten = [&] {
    const auto own = cluster.disk(peer).log().state(data_shard);
    const auto& here = members_.here();
    return !own || std::any_of(here.begin(), here.end(), [&](std::size_t other) {
      return other != peer && cluster.serves(other) &&
             cluster.progress(other, data_shard).first > next(own->last);
    });
  };
  for (int i = 0; i < 60 && !is_forgotten(); ++i) world_.scheduler().run_for(500ms);
  mend_links();
}

/// Reports corruption in a shard of a peer other than the active leader. Waits for the rebuild before the
/// next fault, because losing a second replica meanwhile could lose the majority.
void ClusterFaults::damage(std::size_t peer) {
  SimRig& cluster = world_.cluster();
  if (!make_healthy() || !cluster.runs(peer) || cluster.serves(peer)) return;
  const auto times = [&] { return cluster.times(peer, NodeEvent::shard_rebuilt); };
  const std::uint64_t before = times();
  const ShardId shard = world_.scheduler().once_in(2) ? catalog_shard : data_shard;
  // Bypass the service, which would treat this as a report about data sent by the leader.
  cluster.local_node(peer).root()->stop_shard(shard, Error(errc::corrupt, simulated_damage));
  if (!cluster.run_until([&] { return times() > before; }))
    return world_.violation(fmt::format("a damaged shard of peer {} is not rebuilt", peer));
  world_.meet(Sometimes::shard_rebuilt);
}

void ClusterFaults::mend_links() {
  for (const std::size_t peer : members_.here()) watch_.note_return(peer);
  world_.cluster().heal();
}

void ClusterFaults::restart(std::size_t peer) {
  if (world_.cluster().runs(peer)) return;
  free_disk(peer);
  upgrade(peer);
  watch_.note_return(peer);
  watch_.start(peer);
}

void ClusterFaults::heal() {
  SimRig& cluster = world_.cluster();
  mend_links();
  cluster.set_links({});
  for (std::size_t client = 0; client < remote_users.size(); ++client) cluster.set_client_rate(client, 0);
  for (const std::size_t peer : members_.here()) {
    free_disk(peer);
    cluster.set_paused(peer, false);
    cluster.set_rate(peer, 0);
    cluster.disk(peer).set_log_sync(testkit::SimDiskOptions().log_sync);
    restart(peer);
  }
}

void ClusterFaults::heal_majority() {
  heal();
  const auto& here = members_.here();
  const std::size_t first = world_.scheduler().below(here.size());
  for (std::size_t i = 0; i < (here.size() - 1) / 2; ++i) die(here[(first + i) % here.size()], false);
}

}  // namespace peerq::test
