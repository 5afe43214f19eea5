#pragma once
// Runs a cluster under faults with continuous client load, then heals it, waits for all work to end and
// checks the invariants (I1-I16).
//
// Workload: cluster_clients, cluster_pipeliner, cluster_repeater, and cluster_operator for the rest of the
// API. Faults: cluster_faults, cluster_drills, cluster_members. Checks while it runs: cluster_watch,
// cluster_consensus, cluster_log. Checks at the end: cluster_checks.
//
// It also checks the order of pipelined sends around every fault, and the time to fail over and to catch up
// on a slow link. Half of the runs exercise the administrative API.

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_faults.hpp"
#include "harness/sim/cluster_members.hpp"
#include "harness/sim/cluster_operator.hpp"
#include "harness/sim/cluster_pipeliner.hpp"
#include "harness/sim/cluster_repeater.hpp"
#include "harness/sim/cluster_watch.hpp"
#include "harness/sim/rig.hpp"
#include "harness/sim/sometimes.hpp"

namespace peerq::test {

/// The statistics of one run; plain data, so that it can be passed between processes.
struct ClusterFacts {
  std::uint64_t acknowledged = 0;
  std::uint64_t deliveries = 0;
  std::uint64_t crashes = 0;
  /// Changes of the active leader.
  std::uint64_t leaders = 0;
  std::uint64_t checkpoints = 0;
  std::uint64_t violations = 0;
  /// Snapshots that peers received because the entries they lacked were compacted.
  std::uint64_t states = 0;
  /// Virtual time, summed over all peers.
  std::uint64_t node_seconds = 0;
  /// The tasks and events that the scheduler has run.
  std::uint64_t steps = 0;
  Met met{};
  Tallies tallies{};

  /// Adds the leaders, snapshots and checkpoints of all peers.
  void count_peer_events(const SimRig& cluster);
  /// Adds the statistics of another run.
  void add(const ClusterFacts& other);
  friend bool operator==(const ClusterFacts&, const ClusterFacts&) = default;
};

/// One simulation run, determined by its seed. **Thread** one.
class ClusterLife {
 public:
  /// `peers` is the number of initial members.
  ClusterLife(std::uint64_t seed, std::size_t peers);
  ~ClusterLife();
  ClusterLife(const ClusterLife&) = delete;
  ClusterLife& operator=(const ClusterLife&) = delete;

  /// Injects or repairs a fault this many times, up to a few seconds apart.
  void run(std::uint64_t steps);
  /// Heals all faults, lets the work end and runs the final checks.
  void prove();

  const std::vector<std::string>& violations() const noexcept { return world_.violations(); }
  ClusterFacts facts() const;

 private:
  static testkit::SimClusterOptions options_for(std::uint64_t seed, std::size_t peers, const Swarm& swarm);
  history::DeduplicationWindow window() const;
  void settle_in();
  void make_queues(Node& node);
  void connect_clients(Node& node);

  // The steps of `prove`.
  void see_majority_serve();
  void see_first_commit();
  void see_work_end();
  bool has_caught_up();
  void see_equal_logs();
  void check();

  const std::uint64_t seed_;
  const std::size_t founders_;
  const Swarm swarm_;
  SimRig cluster_;
  ClusterWorld world_;
  ClusterWatch watch_;
  ClusterMembers members_;
  /// One for each of `remote_users`.
  std::deque<Client> clients_;
  std::deque<ClusterPipeliner> pipeliners_;
  ClusterFaults faults_;
  std::vector<std::unique_ptr<ClusterProducer>> producers_;
  std::vector<std::unique_ptr<ClusterConsumer>> consumers_;
  std::unique_ptr<ClusterRepeater> repeater_;
  /// Present only in some runs.
  std::optional<ClusterOperator> operator_;
};

}  // namespace peerq::test
