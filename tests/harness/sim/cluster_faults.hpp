#pragma once
// Fault injection for the machines and the network of a simulated cluster.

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

/// The configuration of a run, derived from its seed. It enables a random subset of the fault kinds, so that
/// a bug masked by one kind shows in other runs.
struct Swarm {
  explicit Swarm(std::uint64_t seed);

  bool has(Fault fault) const;
  /// The largest wall clock error.
  Milliseconds calendar_error() const;

  std::vector<Fault> faults;
  /// The longest pause between two faults.
  std::uint64_t pause_ms = 0;
  /// The largest initial wall clock error.
  Milliseconds clock_error{0};
  /// Logs retain few entries, so a peer that was away for a while needs a snapshot.
  bool forgets = false;
  /// Some peers start with the previous version and upgrade when they restart.
  bool upgrades = false;
  /// Whether the operator workload runs.
  bool is_operated = false;
  /// The largest drift of monotonic clocks, in either direction.
  std::int64_t drift_thousandths = 0;
};

class ClusterFaults {
 public:
  ClusterFaults(ClusterWorld& world, ClusterWatch& watch, ClusterMembers& members,
                std::deque<ClusterPipeliner>& pipeliners, const Swarm& swarm);
  ClusterFaults(const ClusterFaults&) = delete;
  ClusterFaults& operator=(const ClusterFaults&) = delete;

  /// Runs `work` just before each crash, so that the crash may interrupt it.
  void disturb_work(std::function<void()> work) { work_ = std::move(work); }

  /// Call before the first peer starts.
  void begin();
  /// Injects or repairs a fault.
  void disturb();
  /// Restarts all peers and ends all faults except wall clock errors.
  void heal();
  /// As `heal`, then kills as many peers as possible while keeping a majority.
  void heal_majority();
  /// Isolates the peer in both directions, or in one chosen at random.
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
  /// A separate generator, so that its draws do not affect the scheduler's random sequence.
  std::mt19937_64 random_;
  std::function<void()> work_;
  /// Peers whose disk is full.
  std::set<std::size_t> full_;
  /// Peers that run the older version.
  std::set<std::size_t> old_;
  std::uint64_t crashes_ = 0;
};

}  // namespace peerq::test
