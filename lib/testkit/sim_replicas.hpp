#pragma once
// What the replicas of spread shards need of one simulated machine: their disks, which outlive a process, and
// their executors, which do not.

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "api/open/node_dependencies.hpp"
#include "peerq/port/replica_stores.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::testkit {

/// **Thread** the simulation's one.
class SimReplicas final : public port::ReplicaStores, public std::enable_shared_from_this<SimReplicas> {
 public:
  SimReplicas(SimScheduler& scheduler, const SimClusterOptions& options, const MachineTime& time,
              std::shared_ptr<port::Entropy> entropy);

  /// Returns the dependencies of a new process. No task of the previous one may be on the stack.
  detail::SpreadDependencies start_process();
  /// Stops the executors and disconnects the stores.
  void end_process(bool loses_power);
  /// Call it once no task of the ended process is on the stack.
  void release_executors() { executors_.clear(); }
  void set_paused(bool paused);

  std::vector<port::ReplicaName> names() const;
  /// Null if there is none.
  SimDisk* disk(port::ReplicaName name) const;
  void lose(port::ReplicaName name) { disks_.erase(name); }

  Result<std::unique_ptr<port::Store>> open(port::ReplicaName name, port::StoreOptions options) override;
  Result<void> inherit(port::ReplicaName name, ReplicaId origin, port::StoreOptions options,
                       const port::EpochWrites& begin) override;
  Result<void> remove(port::ReplicaName name) override;
  Result<std::vector<port::ReplicaName>> list() override { return names(); }

 private:
  std::shared_ptr<SimExecutor> make_executor();

  SimScheduler& scheduler_;
  const SimDiskOptions disk_options_;
  const SimExecutorOptions executor_options_;
  const std::size_t memory_budget_;
  const MachineTime time_;
  const std::shared_ptr<port::Entropy> entropy_;
  std::map<port::ReplicaName, std::unique_ptr<SimDisk>> disks_;
  /// Includes the replicas that were deleted or lost.
  std::set<port::ReplicaName> created_;
  /// Includes the stopped ones, because a replica's last owner may be a task of its own executor.
  std::vector<std::shared_ptr<SimExecutor>> executors_;
  /// A task that was blocked when its process ended still returns. It must then change nothing.
  bool is_running_ = false;
  bool is_paused_ = false;
};

}  // namespace peerq::testkit
