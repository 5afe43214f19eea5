#include "adapters/runtime/thread_executor.hpp"

#include <array>
#include <atomic>
#include <new>
#include <system_error>
#include <thread>
#include <utility>

#include "adapters/runtime/futex.hpp"
#include "adapters/runtime/lane_executor.hpp"
#include "os/resource_limits.hpp"
#include "os/threads.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::runtime {

namespace {

/// Runs one lane on a dedicated thread, which sleeps while idle. Tasks are queued until the thread starts.
class LaneThread : public LaneTasks {
 public:
  explicit LaneThread(const char* name) noexcept : name_(name) {}

  void post(Task task) {
    queue_.push(std::move(task));
    wake_if(true);
  }

  void set_timer(const void* owner, SteadyTime at, Task task) {
    timers_.set(owner, at, std::move(task));
    // A thread that sleeps until an earlier time finds the new timer then.
    wake_if(at < wakes_at_.load());
  }

  /// Starts the thread, unless it has been started. **Errors** as for std::thread; the call may be retried.
  void start() {
    auto expected = State::idle;
    if (state_.load() != expected || !state_.compare_exchange_strong(expected, State::starting)) return;
    try {
      thread_ = os::start_thread(name_, [this] { run(); });
      set_state(State::started);
    } catch (...) {
      set_state(State::idle);
      throw;
    }
  }

  /// Runs the waiting tasks on the calling thread, unless the lane has a thread or is getting one.
  void run_on_caller() {
    do {
      auto expected = State::idle;
      if (!state_.compare_exchange_strong(expected, State::starting)) return;
      begin_running();
      while (!stopping_.load() && run_next()) {
      }
      end_running();
      set_state(State::idle);
    } while (!stopping_.load() && !queue_.empty());
  }

  /// Makes the thread exit after its current task.
  void request_stop() noexcept {
    stopping_.store(true);
    wake_if(true);
  }

  /// Call it after `request_stop`. It also prevents the thread from starting later.
  void join() {
    for (auto state = State::idle; !state_.compare_exchange_strong(state, State::ended);
         state = State::idle) {
      if (state == State::starting) {
        state_.wait(state);
        continue;
      }
      if (state == State::started) {
        PEERQ_ASSERT(thread_.get_id() != std::this_thread::get_id());
        thread_.join();
        state_.store(State::ended);
      }
      return;
    }
  }

 private:
  enum class State : std::uint32_t { idle, starting, started, ended };

  void set_state(State state) noexcept {
    state_.store(state);
    state_.notify_all();
  }

  void wake_if(bool needed) noexcept {
    if (sleeping_.load() != 1 || !needed) return;
    if (sleeping_.exchange(0) == 1) futex_wake_one(sleeping_);
  }

  void run() {
    begin_running();
    while (!stopping_.load()) {
      if (!run_next()) sleep();
    }
    end_running();
  }

  void sleep() noexcept {
    const SteadyTime until = timers_.next();
    wakes_at_.store(until);
    sleeping_.store(1);
    // Producers add their work and then read `sleeping_`. The reverse order here prevents a lost wake-up.
    if (queue_.empty() && timers_.next() >= until && !stopping_.load()) futex_wait(sleeping_, 1, until);
    sleeping_.store(0);
  }

  const char* const name_;
  std::atomic<std::uint32_t> sleeping_{0};
  std::atomic<SteadyTime> wakes_at_{SteadyTime::never()};
  /// Only the thread that changed it to `starting` may create `thread_` or run tasks in its place. `thread_`
  /// is joinable if it is `started`.
  std::atomic<State> state_{State::idle};
  std::thread thread_;
};

class ThreadExecutor final : public LaneExecutor<LaneThread> {
 public:
  explicit ThreadExecutor(std::shared_ptr<Observer> observer) : observer_(std::move(observer)) {
    constexpr std::array names{"peerq-core", "peerq-writer", "peerq-checkpt", "peerq-helper",
                               "peerq-callback"};
    for (std::size_t i = 0; i < lanes_.size(); ++i) lanes_[i] = std::make_shared<LaneThread>(names[i]);
  }
  ~ThreadExecutor() override { stop(); }

  /// **Errors** as std::thread.
  void start() {
    for (const auto lane : {port::Lane::core, port::Lane::writer, port::Lane::checkpoint}) at(lane).start();
  }

  void post(port::Lane lane, Task task) override {
    if (stopping_.load()) return;
    LaneThread& thread = at(lane);
    thread.post(std::move(task));
    if ((lane != port::Lane::helper && lane != port::Lane::callback) || start_lazily(thread)) return;
    try {
      at(port::Lane::checkpoint).post([&thread] { thread.run_on_caller(); });
    } catch (const std::bad_alloc&) {
      if (lane != port::Lane::callback) throw;
      thread.run_on_caller();
    }
  }

 private:
  void finish_lanes() override {
    for (auto& thread : lanes_) thread->join();
    for (auto& thread : lanes_) thread->destroy_pending();
  }

  /// Returns false if the thread cannot be created.
  bool start_lazily(LaneThread& thread) noexcept {
    try {
      const Result<void> started = os::catch_shortage([&thread]() -> Result<void> {
        thread.start();
        return {};
      });
      if (!started && observer_ != nullptr && !has_warned_.exchange(true))
        observer_->log(LogLevel::warning, "callbacks or reads may be delayed: " + started.error().detail);
      return started.has_value();
    } catch (const std::bad_alloc&) {
      return false;
    }
  }

  const std::shared_ptr<Observer> observer_;
  std::atomic<bool> has_warned_{false};
};

}  // namespace

Result<std::unique_ptr<port::Executor>> make_thread_executor(std::shared_ptr<Observer> observer) {
  auto executor = std::make_unique<ThreadExecutor>(std::move(observer));
  return os::catch_shortage([&]() -> Result<std::unique_ptr<port::Executor>> {
    executor->start();
    return std::unique_ptr<port::Executor>(std::move(executor));
  });
}

}  // namespace peerq::runtime
