#include "peerq/testkit/executor.hpp"

#include <algorithm>
#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq::testkit {

SimExecutor::SimExecutor(SimScheduler& scheduler, const SimExecutorOptions& options, const MachineTime& time)
    : scheduler_(scheduler), options_(options), time_(time) {
  scheduler_.executors_.push_back(this);
}

SimExecutor::~SimExecutor() {
  stop();
  for (const auto& lane : lanes_) PEERQ_ASSERT(!lane.running);
  std::erase(scheduler_.executors_, this);
}

void SimExecutor::post(port::Lane lane, Task task) {
  if (stopped_ && !stands_still()) return;
  auto& state = at(lane);
  state.tasks.push_back(std::move(task));
  if (state.tasks.size() == 1 && !state.running) begin_next(static_cast<std::size_t>(lane));
}

void SimExecutor::set_timer(const void* owner, SteadyTime at, Task task) {
  if (stopped_) return;
  // Destroyed last, because the destructor of its task may set timers.
  decltype(timers_)::node_type replaced;
  if (owner != nullptr) {
    const auto found = std::ranges::find_if(timers_, [&](const auto& t) { return t.second.owner == owner; });
    if (found != timers_.end()) replaced = timers_.extract(found);
  }
  if (!task) return;
  // Never at once: a timer that sets itself again must let time pass.
  at = std::max(time_.to_virtual(at), scheduler_.now() + scheduler_.draw(options_.delays.core));
  timers_.emplace(at, Timer{owner, std::move(task)});
}

void SimExecutor::wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) {
  const SteadyTime until = time_.to_virtual(deadline);
  while (word.load() == old) {
    // User code that outlives its process is answered when the tasks that hold its calls are destroyed.
    if (stopped_ && at(port::Lane::callback).running && running_lanes() == 1) drop_tasks();
    if (word.load() != old) return;
    if (stopped_ && until == SteadyTime::never()) return;  // other processes may go on for ever
    if (scheduler_.run_one({}, until)) continue;
    // Nothing that still runs could wake this caller, and no deadline will: a deadlock in what is simulated.
    PEERQ_ASSERT(until != SteadyTime::never() || stopped_);
    return;
  }
}

void SimExecutor::stop() {
  stopped_ = true;
  if (!stands_still()) drop_tasks();
}

/// With the last of them may go what a task that stands still on the stack has yet to see again.
void SimExecutor::drop_tasks() {
  for (auto& lane : lanes_) {
    if (lane.running) continue;
    // What the destructors of tasks post is destroyed at once, or by the next wait of a running callback.
    for (auto tasks = std::exchange(lane.tasks, {}); !tasks.empty();) tasks.pop_front();
  }
  std::exchange(timers_, {}).clear();
}

std::ptrdiff_t SimExecutor::running_lanes() const noexcept {
  return std::ranges::count_if(lanes_, &LaneState::running);
}

std::size_t SimExecutor::waiting() const noexcept {
  std::size_t sum = 0;
  for (const auto& lane : lanes_) sum += lane.tasks.size();
  return sum;
}

Duration SimExecutor::delay_of(std::size_t lane) const noexcept {
  const auto& delays = options_.delays;
  switch (static_cast<port::Lane>(lane)) {
    case port::Lane::core: return delays.core;
    case port::Lane::writer: return delays.writer;
    case port::Lane::checkpoint: return delays.checkpoint;
    case port::Lane::helper: return delays.helper;
    case port::Lane::callback: return delays.callback;
  }
  return {};
}

void SimExecutor::begin_next(std::size_t lane) {
  lanes_[lane].ready_at = scheduler_.now() + scheduler_.draw(delay_of(lane));
}

SteadyTime SimExecutor::ready_at(std::size_t lane) const noexcept {
  const auto& state = lanes_[lane];
  if (state.running || stopped_ || paused_) return SteadyTime::never();
  const SteadyTime task = state.tasks.empty() ? SteadyTime::never() : state.ready_at;
  return static_cast<port::Lane>(lane) == port::Lane::core ? std::min(task, next_timer()) : task;
}

SteadyTime SimExecutor::next_timer() const noexcept {
  return timers_.empty() ? SteadyTime::never() : timers_.begin()->first;
}

bool SimExecutor::timer_before_task() const noexcept {
  const auto& core = lanes_[static_cast<std::size_t>(port::Lane::core)];
  return next_timer() <= scheduler_.now() && (core.tasks.empty() || next_timer() <= core.ready_at);
}

void SimExecutor::run(std::size_t lane) {
  auto& state = lanes_[lane];
  Task task;
  if (static_cast<port::Lane>(lane) == port::Lane::core && timer_before_task()) {
    task = std::move(timers_.extract(timers_.begin()).mapped().task);
  } else {
    task = std::move(state.tasks.front());
    state.tasks.pop_front();
  }
  state.running = true;
  task();
  task = {};
  state.running = false;
  if (stopped_ && !stands_still()) return drop_tasks();
  if (!state.tasks.empty()) begin_next(lane);
}

}  // namespace peerq::testkit
