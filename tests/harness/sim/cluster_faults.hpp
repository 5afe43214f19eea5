#pragma once
// What happens to the machines of a simulated cluster and to the network between them.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <random>
#include <set>
#include <utility>
#include <vector>

#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_drills.hpp"
#include "harness/sim/cluster_members.hpp"
#include "harness/sim/cluster_watch.hpp"

namespace peerq::test {

enum class Fault : std::uint8_t {
  kill,
  power_cut,
  power_cut_of_all,
  close,
  cut_off,
  cut_off_one_way,
  slow_disk,
  bad_links,
  full_disk,
  pause,
  calendar,
  exile,
  lost_disk,
  new_peer,
  removed_peer,
  damage,
  partition,
  repeats,
  brief_cut,
  slow_link,
  slow_catch_up,
  failover,
  count
};

/// What a life is like, decided by its seed: a random part of all kinds of faults, so that what one of them
/// would hide shows in others.
struct Swarm {
  explicit Swarm(std::uint64_t seed);

  bool has(Fault fault) const;
  /// How far a calendar may be off.
  Milliseconds calendar_error() const;

  std::vector<Fault> faults;
  /// Between two faults, at most.
  std::uint64_t pause_ms = 0;
  /// The calendars are up to so much off from the beginning.
  Milliseconds clock_error{0};
  /// Logs keep little, so that who was away for a while needs a state.
  bool forgets = false;
  /// Some peers begin with the version before this one, and have this one when they start again.
  bool upgrades = false;
  /// Somebody operates its queues meanwhile.
  bool is_operated = false;
  /// Monotonic clocks go up to so much too fast or too slow.
  std::int64_t drift_thousandths = 0;
};

class ClusterFaults {
 public:
  ClusterFaults(ClusterWorld& world, ClusterWatch& watch, ClusterMembers& members,
                std::deque<ClusterPipeliner>& pipeliners, const Swarm& swarm);
  ClusterFaults(const ClusterFaults&) = delete;
  ClusterFaults& operator=(const ClusterFaults&) = delete;

  /// Does `work` whenever a peer is about to die, which may be in the middle of it.
  void disturb_work(std::function<void()> work) { work_ = std::move(work); }

  /// Before the first peer starts.
  void begin();
  /// Something breaks, or is mended.
  void disturb();
  /// Everybody is there, and all is well but the calendars.
  void heal();
  /// The same, but as many as can be spared are dead.
  void heal_majority();
  /// From all others; or only what it says gets to nobody, or what it hears.
  void cut_off(std::size_t peer, bool both_ways);

  std::uint64_t crashes() const noexcept { return crashes_; }

 private:
  std::size_t victim();
  void strike(Fault fault, std::size_t peer);
  void strike_down(std::size_t peer, bool power);
  void crash(std::size_t peer, bool power);
  void cut_power_of_all();
  bool await_dead_letter(std::size_t peer);
  bool await_answer();
  void die(std::size_t peer, bool power);
  void close(std::size_t peer);
  void partition();
  void cut_leader_briefly();
  bool make_healthy();
  void fill_disk(std::size_t peer);
  void free_disk(std::size_t peer);
  void pause(std::size_t peer);
  void set_calendar(std::size_t peer);
  void exile(std::size_t peer);
  void damage(std::size_t peer);
  void mend_links();
  void restart(std::size_t peer);
  void upgrade(std::size_t peer);

  ClusterWorld& world_;
  ClusterWatch& watch_;
  ClusterMembers& members_;
  std::deque<ClusterPipeliner>& pipeliners_;
  ClusterDrills drills_;
  const Swarm& swarm_;
  /// Of its own, so that all else that a seed decides stays as it was before there was this.
  std::mt19937_64 random_;
  std::function<void()> work_;
  /// Whose disk is full.
  std::set<std::size_t> full_;
  /// Who is of the older version.
  std::set<std::size_t> old_;
  std::uint64_t crashes_ = 0;
};

}  // namespace peerq::test
