#include "adapters/runtime/thread_pool.hpp"

#include <algorithm>
#include <condition_variable>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <system_error>
#include <thread>
#include <tuple>
#include <utility>
#include <vector>

#include "os/threads.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::runtime {

namespace {

/// A free worker is *searching* from when it is woken until it takes a task or sleeps. A thread that adds or
/// takes a task ensures that a worker is searching if work remains, and that one is free if there are timers.
/// The worker that went to sleep last is woken first, so that the others reach their idle timeout.
class ElasticPool final : public ThreadPool {
 public:
  ElasticPool(std::shared_ptr<Observer> observer, std::chrono::nanoseconds idle_time)
      : observer_(std::move(observer)), idle_time_(idle_time) {}
  ~ElasticPool() override { ElasticPool::stop(); }

  void post(Task task) override {
    add([&] { short_tasks_.emplace(immediately, std::move(task)); });
  }
  void post_blocking(Task task) override {
    add([&] { blocking_tasks_.emplace(immediately, std::move(task)); });
  }
  void post_after(std::chrono::nanoseconds delay, Task task) override {
    add([&] { timers_.emplace(Clock::now() + delay, std::move(task)); });
  }

  bool ensure_thread() override {
    Lock lock(mutex_);
    if (is_stopped_) return true;
    // The worker that runs this task starts its idle time again.
    const auto task = short_tasks_.emplace(immediately, [] {});
    try {
      dispatch(lock);
    } catch (const std::system_error&) {
      short_tasks_.erase(task);  // `dispatch` throws before it releases the lock
      return false;
    }
    return true;
  }

  void stop() override {
    std::unique_lock lock(mutex_);
    is_stopped_ = true;
    for (Worker* worker : sleeping_) worker->wake->notify_one();
    all_ended_.wait(lock, [this] { return workers_.empty(); });
    PEERQ_ASSERT(sleeping_.empty() && searching_ == 0 && running_short_ == 0);
    const auto dropped = std::tuple(std::exchange(short_tasks_, {}), std::exchange(blocking_tasks_, {}),
                                    std::exchange(timers_, {}));
    std::thread last = std::move(ended_);
    lock.unlock();
    if (last.joinable()) last.join();
  }

  std::size_t threads() const override {
    const std::lock_guard lock(mutex_);
    return workers_.size();
  }

 private:
  using Clock = std::chrono::steady_clock;
  using Lock = std::unique_lock<std::mutex>;
  /// Tasks with equal times stay in insertion order. All queues have this type, so that a due timer can move
  /// to the short tasks without an allocation, whose failure a worker could not report.
  using Tasks = std::multimap<Clock::time_point, Task>;
  static constexpr Clock::time_point immediately{};

  struct Worker {
    std::thread thread;
    /// Shared, because it is notified without the lock, and the worker may end meanwhile.
    std::shared_ptr<std::condition_variable> wake = std::make_shared<std::condition_variable>();
    bool is_woken = false;
    /// Valid while the worker sleeps.
    Clock::time_point wakes_at;
  };

  template <class Insert>
  void add(Insert insert) {
    Lock lock(mutex_);
    if (is_stopped_) return;
    insert();
    dispatch(lock);
  }

  void end_search() noexcept {
    PEERQ_ASSERT(searching_ > 0);
    --searching_;
  }

  bool can_run_short() const noexcept { return !short_tasks_.empty() && running_short_ < processors_; }

  /// Wakes or starts a worker if one is needed, and releases the lock.
  void dispatch(Lock& lock) {
    const auto covers_timer = [this](const Worker* worker) {
      return worker->wakes_at <= timers_.begin()->first;
    };
    const bool has_work = can_run_short() || !blocking_tasks_.empty();
    const bool is_needed = has_work || (!timers_.empty() && std::ranges::none_of(sleeping_, covers_timer));
    if (!is_needed || searching_ != 0 || is_stopped_) return lock.unlock();
    ++searching_;
    if (!sleeping_.empty()) return wake_worker(lock);
    const bool warns = !start_worker() && !std::exchange(has_warned_, true);
    lock.unlock();
    if (warns && observer_ != nullptr)
      observer_->log(LogLevel::warning, "the work of spread shards is delayed: cannot create more threads");
  }

  /// Unlocks first: on a busy machine the worker preempts this thread, and would block on the mutex.
  void wake_worker(Lock& lock) {
    sleeping_.back()->is_woken = true;
    const auto wake = sleeping_.back()->wake;
    sleeping_.pop_back();
    lock.unlock();
    wake->notify_one();
  }

  /// If no thread can be started, the work waits for a running one. Throws if there is none.
  bool start_worker() {
    try {
      sleeping_.reserve(workers_.size() + 1);
      std::list<Worker> added(1);
      added.front().thread = os::start_thread("peerq-shard", [this, worker = added.begin()] { run(worker); });
      workers_.splice(workers_.end(), added);
      return true;
    } catch (...) {
      end_search();
      if (workers_.empty()) throw;
      return false;
    }
  }

  void run(std::list<Worker>::iterator worker) {
    Lock lock(mutex_);
    for (auto idle_until = Clock::now() + idle_time_; !is_stopped_;) {
      const auto now = Clock::now();
      while (!timers_.empty() && timers_.begin()->first <= now) {
        auto timer = timers_.extract(timers_.begin());
        timer.key() = immediately;
        short_tasks_.insert(std::move(timer));
      }
      if (can_run_short() || !blocking_tasks_.empty()) {
        run_task(lock);
        idle_until = Clock::now() + idle_time_;
      } else if (now >= idle_until && (timers_.empty() || !sleeping_.empty())) {
        break;
      } else {
        sleep(lock, *worker, now >= idle_until ? Clock::time_point::max() : idle_until);
      }
    }
    end_search();
    // Each thread joins the one that ended before it, and `stop` joins the last.
    std::thread previous = std::exchange(ended_, std::move(worker->thread));
    workers_.erase(worker);
    all_ended_.notify_all();
    dispatch(lock);
    if (previous.joinable()) previous.join();
  }

  void run_task(Lock& lock) {
    const bool is_short = blocking_tasks_.empty();
    auto& tasks = is_short ? short_tasks_ : blocking_tasks_;
    Task task = std::move(tasks.extract(tasks.begin()).mapped());
    running_short_ += is_short ? 1 : 0;
    PEERQ_ASSERT(running_short_ <= processors_);
    end_search();
    dispatch(lock);
    task();
    task = {};
    lock.lock();
    ++searching_;
    running_short_ -= is_short ? 1 : 0;
  }

  void sleep(Lock& lock, Worker& worker, Clock::time_point until) {
    const auto covers_timer = [this](const Worker* other) {
      return other->wakes_at <= timers_.begin()->first;
    };
    if (!timers_.empty() &&
        (until == Clock::time_point::max() || std::ranges::none_of(sleeping_, covers_timer)))
      until = std::min(until, timers_.begin()->first);
    worker.wakes_at = until;
    worker.is_woken = false;
    PEERQ_ASSERT(sleeping_.size() < sleeping_.capacity());
    sleeping_.push_back(&worker);
    end_search();
    if (worker.wake->wait_until(lock, until, [&] { return worker.is_woken || is_stopped_; }) &&
        worker.is_woken)
      return;
    std::erase(sleeping_, &worker);
    ++searching_;
  }

  const std::shared_ptr<Observer> observer_;
  const std::chrono::nanoseconds idle_time_;
  const unsigned processors_ = std::max(std::thread::hardware_concurrency(), 1U);
  /// Guards the fields below.
  mutable std::mutex mutex_;
  Tasks short_tasks_;
  Tasks blocking_tasks_;
  Tasks timers_;
  /// Each worker is either sleeping, searching or running a task.
  std::list<Worker> workers_;
  /// Its capacity covers all workers, so that going to sleep never allocates.
  std::vector<Worker*> sleeping_;
  /// The number of searching workers. A worker is counted by the thread that wakes or starts it.
  unsigned searching_ = 0;
  /// The number of workers that are running a short task; at most `processors_`.
  unsigned running_short_ = 0;
  std::thread ended_;
  std::condition_variable all_ended_;
  bool is_stopped_ = false;
  bool has_warned_ = false;
};

}  // namespace

std::unique_ptr<ThreadPool> make_thread_pool(std::shared_ptr<Observer> observer,
                                             std::chrono::nanoseconds idle_time) {
  return std::make_unique<ElasticPool>(std::move(observer), idle_time);
}

}  // namespace peerq::runtime
