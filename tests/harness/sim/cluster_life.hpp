#pragma once
// A cluster that lives through what may happen to its peers, with clients that go on all the time; then
// peace, in which everything has to end, and the proof that it kept all its promises (I1-I16).
//
// Workload: cluster_clients, cluster_pipeliner, cluster_repeater, and cluster_operator for the rest of the
// API. Faults: cluster_faults, cluster_drills, cluster_members. Checks while it runs: cluster_watch,
// cluster_consensus, cluster_log. Checks at the end: cluster_checks.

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
#include "harness/sim/sometimes.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

/// What one life came to; plain, so that it passes from a process that lived it.
struct ClusterFacts {
  std::uint64_t acknowledged = 0;
  std::uint64_t deliveries = 0;
  std::uint64_t crashes = 0;
  /// Changes of who serves.
  std::uint64_t leaders = 0;
  std::uint64_t checkpoints = 0;
  std::uint64_t violations = 0;
  /// That peers got from others, as the logs did not hold what they lacked.
  std::uint64_t states = 0;
  /// Virtual, of all peers together.
  std::uint64_t node_seconds = 0;
  /// The tasks and events that the scheduler has run.
  std::uint64_t steps = 0;
  Met met{};
  Tallies tallies{};

  /// Takes in another life.
  void add(const ClusterFacts& other);
  friend bool operator==(const ClusterFacts&, const ClusterFacts&) = default;
};

/// One life, decided by its seed. **Thread** one.
class ClusterLife {
 public:
  /// With so many peers at first.
  ClusterLife(std::uint64_t seed, std::size_t peers);
  ~ClusterLife();
  ClusterLife(const ClusterLife&) = delete;
  ClusterLife& operator=(const ClusterLife&) = delete;

  /// So many times something breaks or is mended; up to a few seconds lie between.
  void run(std::uint64_t steps);
  /// Heals everything and waits for its end; then the rest is final.
  void prove();

  const std::vector<std::string>& violations() const noexcept { return world_.violations(); }
  ClusterFacts facts() const;

 private:
  static testkit::SimClusterOptions options_for(std::uint64_t seed, std::size_t peers, const Swarm& swarm);
  history::DeduplicationWindow window() const;
  void settle_in();
  void make_queues(Node& node);
  void connect_clients(Node& node);

  // The end.
  void see_majority_serve();
  void see_first_commit();
  void see_work_end();
  bool has_caught_up();
  void see_equal_logs();
  void check();

  const std::uint64_t seed_;
  const std::size_t founders_;
  const Swarm swarm_;
  testkit::SimCluster cluster_;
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
  /// Of some lives.
  std::optional<ClusterOperator> operator_;
};

}  // namespace peerq::test
