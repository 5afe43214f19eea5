#pragma once
// The Executor port of one simulated process.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <atomic>
#include <cstddef>
#include <deque>
#include <map>

#include "peerq/port/executor.hpp"
#include "peerq/testkit/scheduler.hpp"

namespace peerq::testkit {

/// How long a task waits in each executor queue (lane), in virtual time. The core delay must not be 0,
/// because a task that reposts itself has to let time advance.
struct LaneDelays {
  Duration core{Microseconds(1), Microseconds(10)};
  Duration writer{Microseconds(1), Microseconds(50)};
  Duration checkpoint{Microseconds(10), Microseconds(1'000)};
  Duration helper{Microseconds(10), Microseconds(300)};
  Duration callback{Microseconds(1), Microseconds(100)};
};

struct SimExecutorOptions {
  LaneDelays delays{};
  /// Whether blocking callers run core and writer steps themselves, as they do on real threads.
  bool callers_may_run = false;
};

/// Runs executor queues (lanes) in virtual time. Stopping the executor simulates killing the process: none of
/// its tasks runs again.
///
/// `wait` runs other tasks on the caller's stack until `word` changes. If no task is left that could change
/// it, the deadlock aborts the process. A lane does not run while one of its tasks is blocked in `wait`.
/// **Thread** the simulation's thread only.
class SimExecutor final : public port::Executor {
 public:
  /// Times passed to this executor are readings of a machine clock with the offset and drift of `time`.
  explicit SimExecutor(SimScheduler& scheduler, const SimExecutorOptions& options = {},
                       const MachineTime& time = {});
  ~SimExecutor() override;
  SimExecutor(const SimExecutor&) = delete;
  SimExecutor& operator=(const SimExecutor&) = delete;

  void post(port::Lane lane, Task task) override;
  void set_timer(const void* owner, SteadyTime at, Task task) override;
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override;
  void wake(std::atomic<std::uint32_t>&) override {}
  /// A task that outlives its process must not reach the disk.
  bool callers_may_run() const noexcept override {
    return options_.callers_may_run && !(stopped_ && stands_still());
  }
  void stop() override;

  /// Freezes or resumes the process, like SIGSTOP and SIGCONT. Posted tasks wait; tasks already running
  /// finish.
  void set_paused(bool paused) noexcept { paused_ = paused; }
  bool paused() const noexcept { return paused_; }

  /// Returns the number of queued tasks, excluding timers.
  std::size_t waiting() const noexcept;
  bool stopped() const noexcept { return stopped_; }

 private:
  friend class SimScheduler;
  static constexpr std::size_t lane_count = 5;

  struct LaneState {
    std::deque<Task> tasks;
    /// When the first task may run.
    SteadyTime ready_at;
    /// One of its tasks is on the stack.
    bool running = false;
  };

  struct Timer {
    const void* owner = nullptr;
    Task task;
  };

  LaneState& at(port::Lane lane) noexcept { return lanes_[static_cast<std::size_t>(lane)]; }
  Duration delay_of(std::size_t lane) const noexcept;
  void begin_next(std::size_t lane);
  void run(std::size_t lane);
  void drop_tasks();
  /// Returns whether a task is on the stack, blocked in `wait` or by a disk.
  bool stands_still() const noexcept { return running_lanes() != 0; }
  std::ptrdiff_t running_lanes() const noexcept;
  SteadyTime next_timer() const noexcept;
  bool timer_before_task() const noexcept;
  SteadyTime ready_at(std::size_t lane) const noexcept;

  SimScheduler& scheduler_;
  SimExecutorOptions options_;
  MachineTime time_;
  std::array<LaneState, lane_count> lanes_;
  /// In virtual time, like all times stored here.
  std::multimap<SteadyTime, Timer> timers_;
  bool stopped_ = false;
  bool paused_ = false;
};

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
