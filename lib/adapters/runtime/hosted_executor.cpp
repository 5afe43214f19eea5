#include "runtime/hosted_executor.hpp"

#include <algorithm>
#include <atomic>
#include <memory>
#include <thread>
#include <utility>

#include "runtime/futex.hpp"
#include "runtime/lane_executor.hpp"
#include "runtime/system_clock.hpp"

namespace peerq::runtime {

namespace {

/// Runs one lane on the application's executor. The tasks posted there keep the strand alive, so it may
/// outlive the `HostedExecutor`.
class Strand : public LaneTasks, public std::enable_shared_from_this<Strand> {
 public:
  Strand(HostExecutor& host, port::Lane lane, std::function<void()> on_exception) noexcept
      : host_(host), lane_(lane), on_exception_(std::move(on_exception)) {}

  void post(Task task) {
    queue_.push(std::move(task));
    schedule();
  }

  void set_timer(const void* owner, SteadyTime at, Task task) {
    timers_.set(owner, at, std::move(task));
    if (at < asked_for_.load()) schedule();
  }

  void ask_to_stop() noexcept { stopping_.store(true); }

  /// Waits for the running task and destroys the pending ones. Call it after `request_stop`. An exception can
  /// make a task the last owner of its own executor, in which case it does not wait for itself.
  void finish() {
    for (;;) {
      std::uint32_t state = state_.load();
      if (state == running && !runs_caller()) {
        futex_wait(state_, running, SteadyTime::never());
      } else if (state_.compare_exchange_strong(state, ended)) {
        break;
      }
    }
    destroy_waiting();
  }

 private:
  static constexpr std::uint32_t idle = 0;
  /// A call of `run` has been posted to the application's executor.
  static constexpr std::uint32_t scheduled = 1;
  static constexpr std::uint32_t running = 2;
  static constexpr std::uint32_t ended = 3;
  /// The strand yields the application's thread after this many tasks.
  static constexpr int tasks_per_turn = 32;
  static constexpr std::chrono::nanoseconds longest_request = std::chrono::seconds(1);

  void schedule() {
    std::uint32_t expected = idle;
    if (state_.compare_exchange_strong(expected, scheduled)) hand_to_host();
  }

  void hand_to_host() {
    const auto turn = [self = shared_from_this()] { self->run(); };
    const bool is_taken = ask_host([&] {
      if (lane_ == port::Lane::core) {
        host_.post(turn);
      } else {
        host_.post_blocking(turn);
      }
    });
    if (!is_taken && lane_ == port::Lane::callback) turn();
  }

  template <class Ask>
  bool ask_host(Ask ask) {
    try {
      ask();
      return true;
    } catch (...) {
      if (!on_exception_) throw;
      on_exception_();
      return false;
    }
  }

  // As on a thread of our own, tasks must catch their exceptions.
  void run() noexcept {
    std::uint32_t expected = scheduled;
    if (!state_.compare_exchange_strong(expected, running)) return;
    runs_on_.store(std::this_thread::get_id());
    for (int i = 0; i < tasks_per_turn && !stopping_.load(); ++i) {
      if (!run_next()) break;
    }
    if (!stopping_.load()) ask_host_for_timer();
    runs_on_.store(std::thread::id());
    leave();
  }

  /// The application's timers cannot be cancelled. If an earlier one is pending, the next is requested when
  /// it fires. The delay is capped, because a long timer would keep the application's loop running after the
  /// node has closed.
  void ask_host_for_timer() {
    const SteadyTime next = timers_.next();
    if (asked_for_.load() <= next) return;
    const SteadyTime at = std::min(next, steady_now() + longest_request);
    asked_for_.store(at);
    const auto delay = std::max(at - steady_now(), std::chrono::nanoseconds(0));
    ask_host([&] { host_.post_after(delay, [self = shared_from_this(), at] { self->fired(at); }); });
  }

  /// A timer that was superseded by an earlier one leaves `host_timer_at_` unchanged.
  void fired(SteadyTime at) {
    asked_for_.compare_exchange_strong(at, SteadyTime::never());
    schedule();
  }

  void leave() {
    const bool more = queue_.has_taken();
    state_.store(idle);
    if (stopping_.load()) {
      futex_wake_all(state_);
    } else if (more || !queue_.empty() || asked_for_.load() > timers_.next()) {
      // A task or timer that arrived or fired during this turn could not schedule the next one.
      schedule();
    }
  }

  HostExecutor& host_;
  const port::Lane lane_;
  const std::function<void()> on_exception_;
  /// The time of the earliest timer requested from the application; never once that timer has fired.
  std::atomic<SteadyTime> asked_for_{SteadyTime::never()};
  /// Cycles through idle, scheduled and running. Only the thread that set `running` changes it again.
  std::atomic<std::uint32_t> state_{idle};
};

class HostedExecutor final : public LaneExecutor<Strand> {
 public:
  HostedExecutor(HostExecutor& host, const std::function<void()>& on_exception) {
    for (std::size_t i = 0; i < lanes_.size(); ++i)
      lanes_[i] = std::make_shared<Strand>(host, static_cast<port::Lane>(i), on_exception);
  }
  ~HostedExecutor() override { stop(); }

  void post(port::Lane lane, Task task) override {
    if (stopping_.load()) return;
    at(lane).post(std::move(task));
  }

 private:
  void finish_lanes() override {
    for (auto& lane : lanes_) lane->finish();
  }
};

}  // namespace

std::unique_ptr<port::Executor> make_hosted_executor(HostExecutor& host,
                                                     const std::function<void()>& on_exception) {
  return std::make_unique<HostedExecutor>(host, on_exception);
}

}  // namespace peerq::runtime
