#include "testkit/sim_replicas.hpp"

#include <utility>

#include "adapters/storage/shards/replica_directories.hpp"

namespace peerq::testkit {

SimReplicas::SimReplicas(SimScheduler& scheduler, const SimClusterOptions& options, const MachineTime& time,
                         std::shared_ptr<port::Entropy> entropy)
    : scheduler_(scheduler),
      disk_options_(options.disk),
      executor_options_(options.executor),
      memory_budget_(options.node.memory_budget),
      time_(time),
      entropy_(std::move(entropy)) {}

detail::SpreadDependencies SimReplicas::start_process() {
  is_running_ = true;
  is_paused_ = false;
  return {.stores = shared_from_this(),
          .store_options = {.directory = "simulated", .memory_budget = memory_budget_},
          .make_executor = [self = shared_from_this()] { return self->make_executor(); }};
}

void SimReplicas::end_process(bool loses_power) {
  is_running_ = false;
  for (const auto& [name, disk] : disks_) {
    if (loses_power) {
      disk->cut_power();
    } else {
      disk->kill();
    }
  }
  // A copy, because the destructors of dropped tasks run code of the process.
  for (const auto& executor : std::vector(executors_)) executor->stop();
}

void SimReplicas::set_paused(bool paused) {
  is_paused_ = paused;
  for (const auto& executor : executors_) executor->set_paused(paused);
}

std::shared_ptr<SimExecutor> SimReplicas::make_executor() {
  auto executor = std::make_shared<SimExecutor>(scheduler_, executor_options_, time_);
  executor->set_paused(is_paused_);
  if (!is_running_) executor->stop();
  executors_.push_back(executor);
  return executor;
}

std::vector<port::ReplicaName> SimReplicas::names() const {
  std::vector<port::ReplicaName> out;
  for (const auto& [name, disk] : disks_) out.push_back(name);
  return out;
}

SimDisk* SimReplicas::disk(port::ReplicaName name) const {
  const auto found = disks_.find(name);
  return found != disks_.end() ? found->second.get() : nullptr;
}

Result<std::unique_ptr<port::Store>> SimReplicas::open(port::ReplicaName name, port::StoreOptions options) {
  if (!is_running_) return errc::node_failed;
  options.directory = storage::replica_path(name);
  if (auto kept = storage::check_not_lost(created_.contains(name), disks_.contains(name), options.directory);
      !kept)
    return std::move(kept).error();
  created_.insert(name);
  auto& own = disks_[name];
  if (own == nullptr) own = std::make_unique<SimDisk>(scheduler_, disk_options_);
  return own->open(options, *entropy_);
}

/// The tables are not searched for their greatest number: in a simulation, the replica's id skips enough.
Result<void> SimReplicas::inherit(port::ReplicaName name, ReplicaId origin, port::StoreOptions options,
                                  const port::EpochWrites& begin) {
  if (!is_running_) return errc::node_failed;
  if (created_.contains(name)) return {};
  if (origin == ReplicaId()) disks_.try_emplace(name, std::make_unique<SimDisk>(scheduler_, disk_options_));
  const port::ReplicaName former = disks_.contains(name) ? name : port::ReplicaName{name.shard, origin};
  if (!disks_.contains(former)) return Error(errc::corrupt, storage::replica_path(former) + " is missing");
  options.opens_damaged = false;
  auto store = disks_.at(former)->open(options, *entropy_);
  if (!store) return std::move(store).error();
  port::Log& log = (*store)->log();
  const auto state = log.state(data_shard);
  if (!state) return state.error();
  const port::StateMachine& machine = (*store)->queues(data_shard);
  const auto writes = begin({*state, machine.applied(), machine.stamps()}, log);
  if (!writes) return writes.error();
  if (auto written = log.commit(*writes); !written) return written;
  store->reset();
  auto disk = disks_.extract(former);
  disk.mapped()->set_identity(*options.identity);
  disk.key() = name;
  disks_.insert(std::move(disk));
  return {};
}

Result<void> SimReplicas::remove(port::ReplicaName name) {
  if (!is_running_) return errc::node_failed;
  disks_.erase(name);
  return {};
}

}  // namespace peerq::testkit
