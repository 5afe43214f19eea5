#pragma once
// A simulated machine, on which one seed determines everything.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <memory>

#include "peerq/testkit/clock_records.hpp"
#include "peerq/testkit/disk.hpp"
#include "peerq/testkit/entropy.hpp"
#include "peerq/testkit/executor.hpp"
#include "peerq/testkit/observer.hpp"
#include "peerq/testkit/scheduler.hpp"

namespace peerq::testkit {

struct SimulationOptions {
  std::uint64_t seed = 1;
  SimDiskOptions disk{};
  SimExecutorOptions executor{};
};

/// The clock, executor, entropy and disk of one simulated machine, which runs one process at a time.
///
/// A process starts with `boot` and ends with `cut_power`, `kill` or a clean close. Destroy all objects of
/// the old process after it ends and before the next `boot`.
/// **Thread** one thread only.
class Simulation {
 public:
  explicit Simulation(const SimulationOptions& options = {})
      : options_(options),
        scheduler_(options.seed),
        disk_(scheduler_, options.disk),
        entropy_(std::make_shared<SeededEntropy>(options.seed ^ 0x5eed)),
        observer_(std::make_shared<RecordingObserver>()) {
    boot();
  }
  Simulation(const Simulation&) = delete;
  Simulation& operator=(const Simulation&) = delete;

  SimScheduler& scheduler() noexcept { return scheduler_; }
  SimDisk& disk() noexcept { return disk_; }
  const std::shared_ptr<SimClock>& clock() const noexcept { return scheduler_.shared_clock(); }
  const std::shared_ptr<SimExecutor>& executor() const noexcept { return executor_; }
  const std::shared_ptr<SeededEntropy>& entropy() const noexcept { return entropy_; }
  const std::shared_ptr<RecordingObserver>& observer() const noexcept { return observer_; }
  const std::shared_ptr<SimClockRecords>& clock_records() const noexcept { return clock_records_; }

  /// Starts a new process. No task of the previous one runs again.
  void boot() {
    if (executor_ != nullptr) executor_->stop();
    executor_ = std::make_shared<SimExecutor>(scheduler_, options_.executor);
  }
  /// Cuts the machine's power now, and it starts again at once. No task of the process runs again.
  void cut_power() {
    disk_.cut_power();
    clock_records_->reboot(scheduler_.now());
    executor_->stop();
  }
  /// Kills the process now.
  void kill() {
    disk_.kill();
    executor_->stop();
  }

  void run_for(std::chrono::nanoseconds duration) { scheduler_.run_for(duration); }

 private:
  SimulationOptions options_;
  SimScheduler scheduler_;
  SimDisk disk_;
  std::shared_ptr<SeededEntropy> entropy_;
  std::shared_ptr<RecordingObserver> observer_;
  std::shared_ptr<SimExecutor> executor_;
  std::shared_ptr<SimClockRecords> clock_records_ = std::make_shared<SimClockRecords>();
};

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
