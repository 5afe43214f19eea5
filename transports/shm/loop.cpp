#include "loop.hpp"

#include <sched.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <system_error>

#include "os/descriptors.hpp"
#include "os/threads.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::shm {

namespace {

/// Limits how many busy connections are polled speculatively.
constexpr std::size_t spinning_max = 4;
/// How often a busy loop polls its descriptors and timers.
constexpr auto events_interval = std::chrono::microseconds(50);

os::Descriptor checked(int descriptor) {
  if (descriptor < 0) throw std::system_error(errno, std::generic_category(), "peerq: shm transport");
  return os::Descriptor(descriptor);
}

epoll_event make_epoll_event(int descriptor, std::uint32_t generation, std::uint32_t events) noexcept {
  return {events, {.u64 = std::uint64_t{generation} << 32 | static_cast<std::uint32_t>(descriptor)}};
}

}  // namespace

Loop::Loop() : spin_policy_(std::thread::hardware_concurrency() > 1) {
  try {
    open_descriptors();
  } catch (const std::system_error&) {
    // `start` tries again, and its caller can report the failure.
  }
}

void Loop::open_descriptors() {
  os::reserve_standard_descriptors();
  os::Descriptor poll = checked(::epoll_create1(EPOLL_CLOEXEC));
  os::Descriptor wake = checked(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  // Edge-triggered, so each write causes an event and the counter never has to be read.
  epoll_event event = make_epoll_event(wake.number(), 0, EPOLLIN | EPOLLET);
  if (::epoll_ctl(poll.number(), EPOLL_CTL_ADD, wake.number(), &event) != 0) checked(-1);
  epoll_ = std::move(poll);
  event_ = std::move(wake);
}

void Loop::start() {
  const std::lock_guard lock(mutex_);
  if (thread_.joinable()) return;
  if (!epoll_) open_descriptors();
  thread_ = os::start_thread("peerq-shm", [this] { run(); });
}

void Loop::stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
    if (!thread_.joinable()) return;
  }
  wake();
  thread_.join();
}

void Loop::post_or_throw(Task task) {
  {
    const std::lock_guard lock(mutex_);
    if (is_stopped_) return;
    tasks_.push_back(std::move(task));
  }
  wake();
}

void Loop::wake() noexcept {
  has_tasks_.store(true);
  const std::uint64_t one = 1;
  if (is_sleeping_.load() && is_sleeping_.exchange(false))
    static_cast<void>(::write(event_.number(), &one, sizeof one));
}

bool Loop::watch(std::shared_ptr<Source> source, int descriptor, std::uint32_t events) {
  ++generation_;
  epoll_event event = make_epoll_event(descriptor, generation_, events);
  watched_[descriptor] = {std::move(source), generation_};  // first, because it may throw
  if (::epoll_ctl(epoll_.number(), EPOLL_CTL_ADD, descriptor, &event) == 0) return true;
  watched_.erase(descriptor);
  return false;
}

void Loop::set_events(int descriptor, std::uint32_t events) {
  epoll_event event = make_epoll_event(descriptor, watched_.at(descriptor).generation, events);
  ::epoll_ctl(epoll_.number(), EPOLL_CTL_MOD, descriptor, &event);
}

void Loop::mute(int descriptor) { ::epoll_ctl(epoll_.number(), EPOLL_CTL_DEL, descriptor, nullptr); }

void Loop::unwatch(int descriptor) {
  if (watched_.erase(descriptor) != 0) ::epoll_ctl(epoll_.number(), EPOLL_CTL_DEL, descriptor, nullptr);
}

void Loop::set_timer(const std::shared_ptr<Source>& source, Clock::time_point at) {
  const auto timer = timers_.emplace(at, source);  // first, because it may throw
  clear_timer(*source);
  source->timer_ = timer;
}

void Loop::clear_timer(Source& source) {
  if (source.timer_) timers_.erase(*std::exchange(source.timer_, std::nullopt));
}

void Loop::mark_busy(std::shared_ptr<Source> source) {
  if (source->is_busy_) return;
  busy_.push_back(std::move(source));
  busy_.back()->is_busy_ = true;
}

void Loop::run() {
  for (bool is_running = true; is_running;) {
    try {
      is_running = run_once();
    } catch (...) {
      must_end_connections_.store(true);
    }
  }
}

/// Returns false when the loop has stopped.
bool Loop::run_once() {
  bool has_worked = run_tasks();
  if (must_end_connections_.load() && must_end_connections_.exchange(false)) end_connections();
  if (is_stopping_.load() && stop_all()) return false;
  has_worked |= poll_busy();
  const auto now = Clock::now();
  if (has_worked) {
    spin_policy_.record_work(now);
    if (now - polled_at_ > events_interval) poll_events(0);
  } else if (!busy_.empty() && spin_policy_.should_spin(now)) {
    ::sched_yield();  // the remote process may be waiting for this processor
  } else if (try_sleep_all()) {
    sleep();
  }
  return true;
}

/// Each source removes itself. If one throws, the next turn continues.
void Loop::end_connections() {
  const auto next = [this]() -> std::shared_ptr<Source> {
    for (const auto& [descriptor, watched] : watched_) {
      if (!watched.source->is_listener()) return watched.source;
    }
    for (const auto& [at, source] : timers_) {
      if (!source->is_listener()) return source;
    }
    return nullptr;
  };
  while (const auto source = next()) source->on_stop();
}

bool Loop::run_tasks() {
  if (!has_tasks_.load()) return false;
  std::vector<Task> tasks;
  {
    const std::lock_guard lock(mutex_);
    tasks.swap(tasks_);
    has_tasks_.store(false);
  }
  for (Task& task : tasks) {
    try {
      task();
    } catch (...) {
      must_end_connections_.store(true);
    }
  }
  return true;
}

bool Loop::stop_all() {
  // A handler's `on_end` may post tasks and even dial.
  while (!watched_.empty() || !timers_.empty()) {
    const auto source = watched_.empty() ? timers_.begin()->second : watched_.begin()->second.source;
    source->on_stop();
  }
  busy_.clear();
  const std::lock_guard lock(mutex_);
  is_stopped_ = tasks_.empty();
  return is_stopped_;
}

bool Loop::poll_busy() {
  bool has_worked = false;
  for (std::size_t i = 0; i < busy_.size();) {
    Source& source = *busy_[i];
    PEERQ_ASSERT(source.is_busy_);
    const bool has_more = source.poll();
    has_worked |= has_more;
    if (has_more || busy_.size() <= spinning_max || !source.try_sleep()) {
      ++i;
    } else {
      source.is_busy_ = false;
      std::swap(busy_[i], busy_.back());
      busy_.pop_back();
    }
  }
  return has_worked;
}

bool Loop::try_sleep_all() {
  std::erase_if(busy_, [](const auto& source) {
    if (!source->try_sleep()) return false;
    source->is_busy_ = false;
    return true;
  });
  return busy_.empty();
}

void Loop::sleep() {
  is_sleeping_.store(true);
  int timeout_ms = -1;
  if (!timers_.empty()) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(timers_.begin()->first - Clock::now());
    timeout_ms = static_cast<int>(std::clamp<std::int64_t>(left.count(), 0, 60'000));
  }
  poll_events(has_tasks_.load() ? 0 : timeout_ms);
  is_sleeping_.store(false);
}

void Loop::poll_events(int timeout_ms) {
  std::array<epoll_event, 64> events;
  const int count = ::epoll_wait(epoll_.number(), events.data(), static_cast<int>(events.size()), timeout_ms);
  PEERQ_ASSERT(count >= 0 || errno == EINTR);
  for (int i = 0; i < count; ++i) {
    const auto descriptor = static_cast<int>(events[i].data.u64 & 0xffffffff);
    const auto found = watched_.find(descriptor);
    if (found == watched_.end() || found->second.generation != events[i].data.u64 >> 32) continue;
    const std::shared_ptr<Source> source = found->second.source;
    source->on_event(descriptor, events[i].events);
  }
  polled_at_ = Clock::now();
  while (!timers_.empty() && timers_.begin()->first <= polled_at_) {
    const std::shared_ptr<Source> source = timers_.begin()->second;
    clear_timer(*source);
    source->on_timer();
  }
}

}  // namespace peerq::shm
