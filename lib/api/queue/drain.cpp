// The wait polls the queue's counters, so it keeps no state at a server that a failover could lose.
//
// The parts of a spread queue answer at different moments, and one reading can miss a job that passes from
// one part to another. So a reading without work is followed by a confirmed one. A message cannot enter a
// part or leave it without raising a total there. If both readings are equal, then no part has changed in
// between, and all were without work when the second began.

#include "api/queue/drain.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "api/deadline.hpp"
#include "call/completion.hpp"
#include "call/retries.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/queue_counters.hpp"

namespace peerq::detail {

namespace {

/// Between these bounds, the pause between two readings is a tenth of the time that the wait has taken.
constexpr std::chrono::nanoseconds drain_pause_min = Milliseconds(1);
constexpr std::chrono::nanoseconds drain_pause_max = Milliseconds(100);

thread_local QueueId queue_of_running_handler;

/// Duplicates are left out, because they bring no work.
bool have_equal_counters(engine::QueueRow a, const engine::QueueRow& b) {
  a.duplicates = b.duplicates;
  const auto is_equal = [&](const auto& counter) { return a.*counter.field == b.*counter.field; };
  return std::ranges::all_of(queue_counters<engine::QueueRow>, is_equal);
}

std::string describe_remaining_work(const engine::QueueStats& facts) {
  const engine::QueueRow& row = facts.counters;
  std::string text = fmt::format("it has {} ready, {} delayed, {} in flight and {} moving", row.ready,
                                 row.delayed, row.in_flight, row.moving);
  if (facts.paused) text += ", and is paused";
  if (facts.window_closed) text += ", and its delivery window is closed";
  if (row.paused_groups != 0) text += fmt::format("; paused groups: {}", row.paused_groups);
  return text;
}

bool is_drain_outage(const NodeState& state, const Error& error) {
  // A server can outlive its node while it restarts.
  if (error == errc::closed) return state.identity() == nullptr && !state.ended();
  return node::is_unanswered(error) || error == errc::unreachable;
}

bool handlers_of_queue_need_caller(const QueueHandle& queue) {
  return std::ranges::any_of(queue.node->consumers(), [&queue](const auto& weak) {
    const auto consumer = weak.lock();
    return consumer != nullptr && consumer->needs_caller_to_drain(queue.id);
  });
}

/// Wakes the waiting thread. It is shared with the queries, which can outlive the wait. **Thread** any.
struct DrainSignal {
  void raise() {
    ++changes;
    executor->wake(changes);
  }

  std::shared_ptr<port::Executor> executor;
  std::atomic<std::uint32_t> changes{0};
  std::atomic<bool> is_answered{false};
};

/// One call of `wait_until_empty`. **Thread** the caller's.
class DrainWait {
 public:
  DrainWait(const QueueHandle& queue, const DrainOptions& options, ConsumerProbe consumer)
      : queue_(queue),
        stop_(options.stop),
        consumer_(std::move(consumer)),
        deadline_(deadline_after(began_, options.timeout.value_or(Milliseconds::max()))) {
    signal_->executor = queue.node->core().environment().executor;
  }

  Result<Drained> run() {
    const std::stop_callback on_stop(stop_, [this] { signal_->raise(); });
    for (SteadyTime next = began_; sleep_until(next);) {
      const bool is_last = consumer_stopped_at_.has_value();
      if (const auto drained = confirm_empty()) return *drained;
      if (is_last && error_ == errc::ok) error_ = consumer_was_stopped();
      next = now() + std::clamp((now() - began_) / 10, drain_pause_min, drain_pause_max);
    }
    PEERQ_ASSERT(error_ != errc::ok);
    return error_;
  }

 private:
  SteadyTime now() const { return queue_.node->core().clock().steady(); }

  /// Returns nothing if the queue has work, or could not be read.
  std::optional<Drained> confirm_empty() {
    const auto first = query(node::ReadStats{});
    if (!first) return std::nullopt;
    const engine::QueueRow& row = first->counters;
    if (has_work(row)) {
      note_work(*first);
      return std::nullopt;
    }
    obstacle_ = "it seemed empty, but that has not been confirmed";
    const auto second = query(node::ReadStats{.is_confirmed = true});
    if (!second || !have_equal_counters(row, second->counters)) return std::nullopt;
    return Drained{.parked = row.parked + row.ready};
  }

  /// The ready messages of a parked group are not work: like parked ones, they wait for an operator (S45).
  bool has_work(const engine::QueueRow& row) {
    if (row.delayed + row.in_flight + row.moving != 0) return true;
    if (row.ready == 0) return false;
    return row.parked_groups == 0 || row.held != row.ready || !are_in_parked_groups(row.ready);
  }

  /// It lists all groups, because during a handover a group that is parked in its old part also holds up its
  /// messages in the new one (S86).
  bool are_in_parked_groups(std::uint64_t ready) {
    std::uint64_t found = 0;
    for (std::optional<std::string> after = ""; after && found < ready;) {
      auto page = query(node::ListGroups{.after = *after, .max = limits::page_max});
      if (!page) return false;
      for (const engine::GroupInfo& group : page->groups) {
        if (!group.parked && group.ready != 0) return false;
        found += group.ready;
      }
      after = std::move(page->next);
    }
    return found == ready;
  }

  void note_work(const engine::QueueStats& facts) {
    obstacle_ = describe_remaining_work(facts);
    const engine::QueueRow& row = facts.counters;
    const bool is_idle = row.ready != 0 && row.in_flight == 0;
    const bool is_paused = facts.paused || (row.paused_groups != 0 && row.held == row.ready);
    if (is_idle && is_paused && !std::exchange(has_warned_of_pause_, true)) warn_of_obstacle();
  }

  void warn_of_obstacle() const {
    queue_.node->warn(fmt::format("waiting for queue \"{}\" to be empty, but {}", queue_.name, obstacle_));
  }

  /// Returns nothing if there is no answer.
  template <node::IsQuery Query>
  std::optional<node::ResultOf<Query>> query(Query asked) {
    const auto request = make_query(queue_, std::move(asked));
    if (!await_answer(request)) return std::nullopt;
    return std::move(request->result);
  }

  /// Returns whether the query has succeeded. It does not use a blocking call, which could not be left while
  /// its entry waits for a majority.
  bool await_answer(const node::RequestPointer& request) {
    request->on_done = [signal = signal_](node::Request&) {
      signal->is_answered = true;
      signal->raise();
    };
    queue_.node->submit(request, queue_.timeout, RunOn::any_thread);
    if (!sleep_until(SteadyTime::never())) {
      queue_.node->cancel(request);
      return false;
    }
    if (request->error == errc::ok) return true;
    if (is_drain_outage(*queue_.node, request->error)) {
      obstacle_ = "it could not be read: " + request->error.text();
      if (!std::exchange(has_warned_of_outage_, true)) warn_of_obstacle();
    } else {
      error_ = request->error;
    }
    return false;
  }

  /// The answer to a query ends the sleep early. Returns false if the wait must end with `error_`.
  bool sleep_until(SteadyTime until) {
    const SteadyTime overdue_at = now() + std::chrono::seconds(1);
    while (error_ == errc::ok) {
      const std::uint32_t seen = signal_->changes;
      if (signal_->is_answered.exchange(false)) return true;
      if (until == SteadyTime::never() && now() >= overdue_at) obstacle_ = no_answer;
      error_ = check_interrupted();
      if (error_ != errc::ok) break;
      if (now() >= until) return true;
      signal_->executor->wait(signal_->changes, seen, std::min({until, deadline_, now() + drain_pause_max}));
    }
    return false;
  }

  Error check_interrupted() {
    if (consumer_) {
      const Result<bool> is_running = consumer_();
      if (!is_running) return is_running.error();
      if (!*is_running && !consumer_stopped_at_) consumer_stopped_at_ = now();
    }
    if (queue_.node->ended()) return errc::closed;
    if (stop_.stop_requested()) return errc::cancelled;
    if (consumer_stopped_at_ && now() >= *consumer_stopped_at_ + limits::settlement_patience)
      return consumer_was_stopped();
    if (now() < deadline_) return {};
    return {errc::timeout,
            fmt::format("queue \"{}\" was not found empty in time: {}", queue_.name, obstacle_)};
  }

  Error consumer_was_stopped() const {
    return {errc::cancelled, fmt::format("the consumer was stopped before queue \"{}\" was found empty: {}",
                                         queue_.name, obstacle_)};
  }

  static constexpr const char* no_answer = "its server or one of its parts has not answered";

  const QueueHandle& queue_;
  const std::stop_token stop_;
  const ConsumerProbe consumer_;
  const SteadyTime began_ = now();
  const SteadyTime deadline_;
  const std::shared_ptr<DrainSignal> signal_ = std::make_shared<DrainSignal>();
  /// A stopped consumer may have finished the work, so the queue is read once more after this time.
  std::optional<SteadyTime> consumer_stopped_at_;
  /// Why the last reading did not end the wait.
  std::string obstacle_ = no_answer;
  /// Once it is set, no further query is made.
  Error error_;
  bool has_warned_of_pause_ = false;
  bool has_warned_of_outage_ = false;
};

}  // namespace

HandledQueue::HandledQueue(const Queue& queue) noexcept
    : outer_(std::exchange(queue_of_running_handler, Access::handle(queue)->id)) {}

HandledQueue::~HandledQueue() { queue_of_running_handler = outer_; }

Result<Drained> wait_until_empty(const Queue& queue, const DrainOptions& options, ConsumerProbe consumer) {
  const QueueHandle& handle = *Access::handle(queue);
  if (Error error = check_timeout(options.timeout); error != errc::ok) return error;
  if (handle.node->is_stranded()) return errc::forked;
  if (handle.id != QueueId() && handle.id == queue_of_running_handler) {
    return Error(
        errc::invalid_argument,
        fmt::format("a handler of queue \"{}\" cannot wait until it is empty: it would wait for itself",
                    handle.name));
  }
  if (handlers_of_queue_need_caller(handle)) {
    return Error(errc::invalid_argument,
                 fmt::format("cannot wait until queue \"{}\" is empty: the executor of its consumer's "
                             "handlers needs the calling thread, or has stopped; if `executor` is a "
                             "thread pool, set `executor_kind` to ExecutorKind::pool",
                             handle.name));
  }
  const port::Executor& executor = handle.node->core().executor();
  if (executor.runs_caller() || node::completes_here(executor)) {
    return Error(
        errc::invalid_argument,
        "a completion handler cannot wait until a queue is empty: it would hold up the other handlers");
  }
  return DrainWait(handle, options, std::move(consumer)).run();
}

}  // namespace peerq::detail

namespace peerq {

Result<Drained> Queue::wait_until_empty(const DrainOptions& options) const {
  const os::CancellationDisabled no_cancellation;
  return detail::wait_until_empty(*this, options);
}

}  // namespace peerq
