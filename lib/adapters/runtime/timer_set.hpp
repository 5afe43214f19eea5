#pragma once
// The timers of an executor; see `port::Executor::set_timer`.

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <unordered_map>
#include <utility>

#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::runtime {

/// Only `set` allocates. Tasks are destroyed outside the lock, because their destructors may set timers.
/// **Thread** any.
class TimerSet {
 public:
  void set(const void* owner, SteadyTime at, Task task) {
    Timers::node_type replaced;
    const std::lock_guard lock(mutex_);
    if (const auto found = keys_.find(owner); found != keys_.end()) {
      replaced = timers_.extract(found->second);
      keys_.erase(found);
    }
    if (task && !is_closed_) {
      const Key key{at, ++last_number_};
      if (owner != nullptr) keys_.emplace(owner, key);
      Timer& timer = timers_[key];
      timer = {owner, std::move(task)};
    }
    update_next();
  }

  /// The time of the earliest timer; never if there is none. The load is sequentially consistent.
  SteadyTime next() const noexcept { return next_.load(); }

  /// Removes the earliest timer if it is due. Otherwise the result is empty.
  Task take_due(SteadyTime now) noexcept {
    const std::lock_guard lock(mutex_);
    if (timers_.empty() || timers_.begin()->first.first > now) return {};
    Timer timer = std::move(timers_.extract(timers_.begin()).mapped());
    keys_.erase(timer.owner);
    update_next();
    return std::move(timer.task);
  }

  /// Destroys all tasks, including later ones.
  void close() noexcept {
    Timers dropped;
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
    dropped.swap(timers_);
    keys_.clear();
    update_next();
  }

 private:
  struct Timer {
    const void* owner = nullptr;
    Task task;
  };
  /// Timers for the same time run in the order in which they were set.
  using Key = std::pair<SteadyTime, std::uint64_t>;
  using Timers = std::map<Key, Timer>;

  void update_next() noexcept {
    next_.store(timers_.empty() ? SteadyTime::never() : timers_.begin()->first.first);
  }

  std::mutex mutex_;
  Timers timers_;
  std::unordered_map<const void*, Key> keys_;
  std::uint64_t last_number_ = 0;
  bool is_closed_ = false;
  std::atomic<SteadyTime> next_{SteadyTime::never()};
};

}  // namespace peerq::runtime
