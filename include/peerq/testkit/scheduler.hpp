#pragma once
// Runs a whole simulation on the calling thread, in virtual time, in an order determined by a seed.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <utility>
#include <vector>

#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/testkit/clock.hpp"

namespace peerq::testkit {

class SimExecutor;

/// An inclusive range of virtual durations.
struct Duration {
  Microseconds min{0};
  Microseconds max{0};
};

/// The event loop of a simulation. Executor queues (lanes) that are ready at the same virtual time run in
/// random order. When nothing is ready, time jumps to the next task or event.
///
/// **Thread** one thread only.
class SimScheduler {
 public:
  explicit SimScheduler(std::uint64_t seed);
  ~SimScheduler();
  SimScheduler(const SimScheduler&) = delete;
  SimScheduler& operator=(const SimScheduler&) = delete;

  std::uint64_t seed() const noexcept { return seed_; }
  SimClock& clock() noexcept { return *clock_; }
  const std::shared_ptr<SimClock>& shared_clock() const noexcept { return clock_; }
  SteadyTime now() const noexcept { return clock_->steady(); }

  /// Schedules `event`, such as a fault, a check or a user's action. It may cut the power or move clocks, but
  /// must not block.
  void at(SteadyTime time, Task event);
  void after(std::chrono::nanoseconds delay, Task event) { at(now() + delay, std::move(event)); }

  /// Calls `look` after each task and event, even while another task is blocked. It must not change the
  /// simulation.
  void look_after_steps(std::function<void()> look) { look_ = std::move(look); }

  /// Advances virtual time by `duration`, running everything that falls due.
  void run_for(std::chrono::nanoseconds duration) { run_until_idle(now() + duration); }
  /// Runs until no task, timer or event is left. Returns false if it reaches `give_up` first.
  bool run_until_idle(SteadyTime give_up);
  /// Runs until `reached()`, which is checked after every step. Returns false at `give_up`, or if nothing is
  /// left to run.
  bool run_until(const std::function<bool()>& reached, SteadyTime give_up);

  /// Returns a random number in [0, end).
  std::uint64_t below(std::uint64_t end) { return end == 0 ? 0 : random_() % end; }
  std::chrono::nanoseconds draw(Duration range);
  /// Returns true with probability 1 / `times`, or false if `times` is 0.
  bool once_in(std::uint64_t times) { return times != 0 && below(times) == 0; }

  /// Returns the number of tasks and events that have run.
  std::uint64_t steps() const noexcept { return steps_; }

 private:
  friend class SimExecutor;
  friend class SimDisk;

  /// A bit mask of the lanes that may run.
  using Lanes = unsigned;
  static constexpr Lanes all_lanes = ~0U;
  /// Returns the lanes of a process that may run while its task on `lane` is blocked: those that never wait
  /// for that task.
  static Lanes lanes_below(port::Lane lane) noexcept;
  /// The same for other processes: all lanes except user code, which may wait for anything.
  static Lanes lanes_elsewhere() noexcept;
  /// The lanes that may run now, in `process` and in all other processes.
  struct Allowed {
    Lanes here = all_lanes;
    Lanes elsewhere = all_lanes;
    const SimExecutor* process = nullptr;

    Lanes of(const SimExecutor* one) const noexcept { return one == process ? here : elsewhere; }
  };

  struct Choice {
    SimExecutor* executor;
    port::Lane lane;
  };
  struct Event {
    SteadyTime time;
    /// Keeps events with equal times in order.
    std::uint64_t number;
    friend auto operator<=>(const Event&, const Event&) = default;
  };

  /// Runs one task or event that is ready by `limit`, advancing time to it. If there is none, advances time
  /// to `limit` and returns false.
  bool run_one(const Allowed& allowed, SteadyTime limit);
  bool run_ready(const Allowed& allowed);
  bool run_event();
  SteadyTime next_time(const Allowed& allowed) const;
  void pause(port::Lane lane, std::chrono::nanoseconds duration);

  std::uint64_t seed_;
  std::mt19937_64 random_;
  std::shared_ptr<SimClock> clock_ = std::make_shared<SimClock>();
  std::vector<SimExecutor*> executors_;
  /// The executor whose task is on top of the stack.
  const SimExecutor* running_ = nullptr;
  std::vector<Choice> choices_;
  std::map<Event, Task> events_;
  std::uint64_t events_made_ = 0;
  std::uint64_t steps_ = 0;
  std::function<void()> look_;
};

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
