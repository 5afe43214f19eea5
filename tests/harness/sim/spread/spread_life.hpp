#pragma once
// One run of a simulated cluster whose queues are on spread shards. Clients work while faults strike and
// replicas move. Then everything is repaired, the shards must become whole, and the history is checked.
//
// The seed decides how many parts the queues have, where the dead-letter queue is, and whether the cluster
// begins with the previous version. In three runs of five, the queues begin shared or on few shards, and are
// spread while the clients work (`GrowthDrill`).
//
// Only one replica or peer is lost at a time. A run checks I1 to I6, I9, I10, I12, I18 to I22, one leader per
// term, and the order of pipelined sends. Within 60 simulated seconds of the repair, every shard must have a
// leader and all its replicas at the same entry, and no peer may keep any other replica. The logs are not
// replayed through the reference model.
//
// A run that spreads a queue also checks I7, that a repeated request gets its first result, that no part
// stores a send behind its seal, and that every queue reaches the last stage once it is empty.

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "harness/sim/cluster_life.hpp"
#include "harness/sim/spread/growth_drill.hpp"
#include "harness/sim/spread/progress_check.hpp"
#include "harness/sim/spread/session_producer.hpp"
#include "harness/sim/spread/shard_faults.hpp"
#include "harness/sim/spread/spread_clients.hpp"

namespace peerq::test {

/// The options of a cluster with spare machines. The seed decides whether its wall clocks have the error.
testkit::SimClusterOptions spread_cluster_options(std::uint64_t seed, std::size_t peers,
                                                  Milliseconds calendar_error);

/// As `ClusterLife`. **Thread** one.
class SpreadLife {
 public:
  /// `peers` is the number of initial members.
  SpreadLife(std::uint64_t seed, std::size_t peers);
  ~SpreadLife();
  SpreadLife(const SpreadLife&) = delete;
  SpreadLife& operator=(const SpreadLife&) = delete;

  /// Injects or repairs a fault this many times, up to a few seconds apart.
  void run(std::uint64_t steps);
  /// Repairs everything, lets the work end, and checks the result.
  void prove();

  const std::vector<std::string>& violations() const noexcept { return world_.violations(); }
  ClusterFacts facts() const;

 private:
  void start_and_upgrade();
  void create(const std::string& name, const QueueOptions& options);
  void create_queues(bool has_dead_letter_queue);
  void create_small_queue(const std::string& name, QueueOptions options, bool may_be_shared);
  history::DeduplicationWindow short_window() const;
  void start_clients();
  void await_end_of_work();
  void check();

  const bool spreads_later_;
  const testkit::SimClusterOptions options_;
  SimRig cluster_;
  ClusterWorld world_;
  ShardWatch watch_;
  ShardHolders holders_;
  ShardFaults faults_;
  LateCaller late_caller_;
  ProgressCheck progress_;
  /// One for each of `remote_users`.
  std::deque<Client> connections_;
  std::deque<ClusterPipeliner> pipeliners_;
  GrowthDrill growth_;
  std::vector<std::unique_ptr<ClusterClient>> clients_;
  /// Those of `clients_`.
  std::vector<SessionProducer*> session_producers_;
  /// Dead letters must cross from one shard to another.
  bool is_dead_letter_queue_apart_ = true;
};

}  // namespace peerq::test
