#pragma once
// One step of a node: takes what has arrived, polls every component in a fixed order, and arms the timer. It
// is the only place that carries an effect from one component to another that does not know it.

#include <map>
#include <vector>

#include "node/disk/table_collector.hpp"
#include "node/routing/router.hpp"
#include "node/shutdown.hpp"
#include "shard/message_mover.hpp"

namespace peerq::node {

/// The components of a node. Each refers only to those above it.
struct Components {
  Components(Stepper& stepper, NodeResources&& resources, std::vector<ShardParts>&& shard_parts,
             ReopenShard reopen);

  Context context;
  LogWriter writer;
  Strand strand;
  StorageMonitor storage;
  const ShardServices services;
  AccessControl access;
  ChangeGuard guard;
  ShardSet shards;
  Placement placement;
  MessageMover mover;
  ScheduleResolver resolver;
  QueueConfigurator configurator;
  CatalogHost catalog;
  ClusterManager cluster;
  GroupCommit commit;
  Checkpointer checkpointer;
  TableCollector collector;
  SendSequencer sequencer;
  SessionKeeper sessions;
  Admission admission;
  Router router;
  Shutdown shutdown;
};

/// **Thread** the strand.
class StepLoop {
 public:
  explicit StepLoop(Components& node) noexcept : node_(node) {}

  /// Continues what was begun before this run. The shards must be recovered.
  void start();
  /// See `Stepper::step`.
  void step(bool executor_stopped);
  /// Accepts a jump of the wall clock (S64).
  void confirm_clock();

 private:
  void take_mail();
  void expire();
  void poll_cluster();
  void poll_clock();
  void make_progress();
  bool pump(ShardRunner& shard);
  bool apply(ShardRunner& shard);
  void entry_applied(const Replica& replica, port::EntryType type);
  void update_role(ShardRunner& shard);
  void resume_as_leader();
  void resume_as_home();
  void arm_timer();
  void shut_down();

  Components& node_;
  std::multimap<SteadyTime, RequestPointer> timers_;
  /// The store is released.
  bool is_shut_ = false;
};

}  // namespace peerq::node
