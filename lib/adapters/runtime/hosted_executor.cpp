#include "adapters/runtime/hosted_executor.hpp"

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>

#include "adapters/runtime/futex.hpp"
#include "adapters/runtime/lane_executor.hpp"
#include "adapters/runtime/system_clock.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/result.hpp"

namespace peerq::runtime {

namespace {

/// Runs one lane on the application's executor. The tasks posted there keep the strand alive, so it may
/// outlive the `HostedExecutor`.
class Strand : public LaneTasks, public std::enable_shared_from_this<Strand> {
 public:
  Strand(HostExecutor& host, port::Lane lane, std::function<void()> on_exception,
         std::shared_ptr<port::HostClosing> closing, std::shared_ptr<HostLoop> loop) noexcept
      : host_(host),
        lane_(lane),
        on_exception_(std::move(on_exception)),
        closing_(std::move(closing)),
        loop_(std::move(loop)) {}

  void post(Task task) {
    queue_.push(std::move(task));
    schedule();
  }

  void set_timer(const void* owner, SteadyTime at, Task task) {
    timers_.set(owner, at, std::move(task));
    if (at < host_timer_at_.load()) schedule();
  }

  /// Takes the next turn on the calling thread, if one is due.
  void run_if_due() {
    if (timers_.next() <= steady_now()) schedule();
    run();
  }

  void request_stop() noexcept { stopping_.store(true); }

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
    destroy_pending();
  }

 private:
  static constexpr std::uint32_t idle = 0;
  /// A call of `run` has been posted to the application's executor.
  static constexpr std::uint32_t scheduled = 1;
  static constexpr std::uint32_t running = 2;
  static constexpr std::uint32_t ended = 3;
  /// The strand yields the application's thread after this many tasks.
  static constexpr int tasks_per_turn = 32;
  static constexpr std::chrono::nanoseconds host_timer_max = std::chrono::seconds(1);

  /// A task for the application's executor: the strand's next turn, or its timer for the time `at`. If the
  /// application destroys it unused, the strand must not wait for it for ever.
  class HostTask {
   public:
    explicit HostTask(std::shared_ptr<Strand> strand, SteadyTime at = SteadyTime::never()) noexcept
        : strand_(std::move(strand)), at_(at) {}
    HostTask(HostTask&&) noexcept = default;
    HostTask& operator=(HostTask&&) = delete;
    ~HostTask() {
      // If the post itself throws, `call_host` reports that exception.
      if (strand_ == nullptr || std::uncaught_exceptions() != 0 || !strand_->can_report_loss()) return;
      if (strand_->closing_->has_begun.load()) {
        strand_->record_loss(at_);
      } else if (at_ == SteadyTime::never()) {
        strand_->report_lost_turn();
      } else if (!strand_->runs_caller()) {
        strand_->on_host_timer(at_);  // the turn that this posts finds out whether the executor is gone
      }
    }

    void operator()() {
      const auto strand = std::move(strand_);
      if (strand->lane_ == port::Lane::core) strand->loop_->last_thread.store(std::this_thread::get_id());
      if (at_ == SteadyTime::never()) return strand->run();
      strand->on_host_timer(at_);
    }

   private:
    std::shared_ptr<Strand> strand_;
    SteadyTime at_;
  };

  bool can_report_loss() const noexcept { return !stopping_.load() && on_exception_; }

  void report_lost_turn() noexcept {
    call_host(throw_lost_task);
    if (lane_ == port::Lane::callback) run();
  }

  /// The application may hold its executor's lock, so this runs nothing that could post. The next turn asks
  /// for a lost timer again, and the next post reports a lost turn.
  void record_loss(SteadyTime at) noexcept {
    if (at != SteadyTime::never()) {
      host_timer_at_.compare_exchange_strong(at, SteadyTime::never());
      return;
    }
    closing_->has_lost_task.store(true);
    std::uint32_t expected = scheduled;
    state_.compare_exchange_strong(expected, idle);
  }

  void schedule() {
    std::uint32_t expected = idle;
    if (state_.compare_exchange_strong(expected, scheduled)) post_to_host();
  }

  void post_to_host() {
    const auto self = shared_from_this();
    const bool is_posted = call_host([&] {
      if (lane_ == port::Lane::core) {
        host_.post(HostTask(self));
      } else {
        host_.post_blocking(HostTask(self));
      }
    });
    if (!is_posted && lane_ == port::Lane::callback) run();
  }

  template <class Call>
  bool call_host(Call call) {
    try {
      if (closing_->has_lost_task.load()) throw_lost_task();
      call();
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
    begin_running();
    for (int i = 0; i < tasks_per_turn && !stopping_.load(); ++i) {
      if (!run_next()) break;
    }
    if (!stopping_.load()) request_host_timer();
    end_running();
    end_turn();
  }

  /// The application's timers cannot be cancelled. If an earlier one is pending, the next is requested when
  /// it fires. The delay is capped, because a long timer would keep the application's loop running after the
  /// node has closed.
  void request_host_timer() {
    const SteadyTime next = timers_.next();
    if (host_timer_at_.load() <= next) return;
    const SteadyTime at = std::min(next, steady_now() + host_timer_max);
    host_timer_at_.store(at);
    const auto delay = std::max(at - steady_now(), std::chrono::nanoseconds(0));
    call_host([&] { host_.post_after(delay, HostTask(shared_from_this(), at)); });
  }

  /// A timer that was superseded by an earlier one leaves `host_timer_at_` unchanged.
  void on_host_timer(SteadyTime at) {
    host_timer_at_.compare_exchange_strong(at, SteadyTime::never());
    schedule();
  }

  void end_turn() {
    const bool more = queue_.has_ready();
    const std::uint32_t previous = state_.exchange(idle);
    PEERQ_ASSERT(previous == running || previous == ended);
    if (stopping_.load()) {
      futex_wake_all(state_);
    } else if (more || !queue_.empty() || host_timer_at_.load() > timers_.next()) {
      // A task or timer that arrived or fired during this turn could not schedule the next one.
      schedule();
    }
  }

  HostExecutor& host_;
  const port::Lane lane_;
  const std::function<void()> on_exception_;
  const std::shared_ptr<port::HostClosing> closing_;
  const std::shared_ptr<HostLoop> loop_;
  /// The time of the earliest timer requested from the application; never once that timer has fired.
  std::atomic<SteadyTime> host_timer_at_{SteadyTime::never()};
  /// Cycles through idle, scheduled and running. Only the thread that set `running` changes it again.
  std::atomic<std::uint32_t> state_{idle};
};

class HostedExecutor final : public LaneExecutor<Strand> {
 public:
  HostedExecutor(HostExecutor& host, const std::function<void()>& on_exception,
                 const std::shared_ptr<port::HostClosing>& closing, std::shared_ptr<HostLoop> loop)
      : loop_(std::move(loop)) {
    for (std::size_t i = 0; i < lanes_.size(); ++i)
      lanes_[i] = std::make_shared<Strand>(host, static_cast<port::Lane>(i), on_exception, closing, loop_);
    const std::lock_guard lock(loop_->mutex);
    std::erase_if(loop_->lanes, [](const auto& lane) { return lane.expired(); });
    loop_->lanes.push_back(at(port::Lane::core).weak_from_this());
  }
  ~HostedExecutor() override { stop(); }

  void post(port::Lane lane, Task task) override {
    if (stopping_.load()) return;
    at(lane).post(std::move(task));
  }

  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override {
    constexpr auto loop_poll = std::chrono::milliseconds(2);
    while (may_be_on_loop() && !runs_caller()) {
      LaneExecutor::wait(word, old, std::min(deadline, steady_now() + loop_poll));
      if (word.load() != old || steady_now() >= deadline || stopping_.load()) return;
      run_core_lanes();
    }
    LaneExecutor::wait(word, old, deadline);
  }

 private:
  bool may_be_on_loop() const noexcept {
    const std::thread::id last = loop_->last_thread.load();
    return last == std::this_thread::get_id() || last == std::thread::id();
  }

  /// Without the lock, because a task may add a lane.
  void run_core_lanes() {
    for (std::size_t i = 0;; ++i) {
      std::unique_lock lock(loop_->mutex);
      if (i >= loop_->lanes.size()) return;
      const auto lane = std::static_pointer_cast<Strand>(loop_->lanes[i].lock());
      lock.unlock();
      if (lane != nullptr) lane->run_if_due();
    }
  }

  void finish_lanes() override {
    for (auto& lane : lanes_) lane->finish();
  }

  const std::shared_ptr<HostLoop> loop_;
};

}  // namespace

std::unique_ptr<port::Executor> make_hosted_executor(HostExecutor& host,
                                                     const std::function<void()>& on_exception,
                                                     const std::shared_ptr<port::HostClosing>& closing,
                                                     const std::shared_ptr<HostLoop>& loop) {
  return std::make_unique<HostedExecutor>(host, on_exception, closing, loop);
}

void throw_lost_task() {
  detail::throw_bad_result(
      {errc::closed, "its executor or Asio context was destroyed; close the node or client first"});
}

}  // namespace peerq::runtime
