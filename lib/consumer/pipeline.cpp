#include "consumer/pipeline.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <unordered_set>
#include <utility>

#include "api/queue/drain.hpp"
#include "api/queue/known_options.hpp"
#include "api/queue/receive.hpp"
#include "api/queue/settle.hpp"
#include "call/batches.hpp"
#include "consumer/crashing_jobs.hpp"
#include "consumer/failed_jobs.hpp"
#include "consumer/pending.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

/// The pause after a failed receive.
constexpr auto receive_retry = std::chrono::milliseconds(100);
/// Receives that one thread begins in a row. They can complete inside the call, and the thread is borrowed.
constexpr int receives_per_turn = 8;
/// A message that must run alone is released at most this often to make way for running handlers.
constexpr std::uint32_t lone_releases_max = 3;
/// How long an executor may take to run its first task, before a warning.
constexpr auto first_task_patience = std::chrono::seconds(5);

/// Blocks until the verdict's future, and any that this one yields, is ready.
Verdict final_verdict(const Verdict& pending) {
  try {
    Verdict verdict = pending.pending->await();
    if (verdict.pending != nullptr) verdict = final_verdict(verdict);
    if (!verdict.outcome && !verdict.exception) verdict.outcome = pending.outcome;
    return verdict;
  } catch (...) {
    return {.exception = std::current_exception()};
  }
}

}  // namespace

/// One run of a coroutine. If it is destroyed unfinished, with its executor, the message is released.
class ConsumerPipeline::CoroutineCall {
 public:
  CoroutineCall(std::shared_ptr<ConsumerPipeline> pipeline, std::shared_ptr<HandlerRunner> runner,
                HeldPtr held)
      : pipeline_(std::move(pipeline)), runner_(std::move(runner)), held_(std::move(held)) {}
  ~CoroutineCall() { finish({.outcome = release}); }
  CoroutineCall(const CoroutineCall&) = delete;
  CoroutineCall& operator=(const CoroutineCall&) = delete;

  void finish(const Verdict& verdict) {
    const auto held = std::exchange(held_, nullptr);
    if (held == nullptr) return;
    if (verdict.pending != nullptr) return pipeline_->await_future(held, verdict, runner_);
    pipeline_->finished(held, verdict, runner_);
  }

 private:
  const std::shared_ptr<ConsumerPipeline> pipeline_;
  std::shared_ptr<HandlerRunner> runner_;
  HeldPtr held_;
};

/// Stops without an allocation. The leases of the messages expire.
void ConsumerPipeline::give_up() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = activity_.has_given_up = true;
    if (status_.code == errc::ok) status_ = errc::node_failed;
  }
  with_.threads->stop();
  node().contain([this] { advance(); });
}

ConsumerPipeline::ConsumerPipeline(PipelineDependencies dependencies, std::shared_ptr<HandlerRunner> runner)
    : with_(std::move(dependencies)),
      is_interruptible_(runner->is_interruptible()),
      runner_(std::move(runner)),
      intake_(with_.queue, with_.options, node().core().clock().wall()) {}

void ConsumerPipeline::start() {
  const auto on_lost = [weak = weak_from_this()](const HeldPtr& held) {
    if (const auto self = weak.lock()) self->contain([&] { self->lose(held); });
  };
  bool needs_options = false;
  {
    const std::lock_guard lock(mutex_);
    leases_ = std::make_shared<LeaseKeeper>(with_.queue, with_.options.extend, on_lost);
    needs_options = intake_.should_read_options(node().core().clock());
    intake_.set_paused(needs_options);
  }
  if (needs_options) {
    read_options(true);
  } else {
    advance();
  }
}

/// Under the lock. No allocation separates the updates of these counters, so this holds after an exception
/// too.
void ConsumerPipeline::assert_counters() const noexcept {
  PEERQ_ASSERT(activity_.handlers <= with_.options.concurrency);
  PEERQ_ASSERT(scheduled_ <= with_.options.concurrency);
  PEERQ_ASSERT(settling_ <= activity_.requests);
  PEERQ_ASSERT(leaving_ <= settling_ && leaving_ <= held_.size());
  PEERQ_ASSERT(hold_.unsent() <= leaving_);
}

void ConsumerPipeline::advance() {
  std::unique_lock lock(mutex_);
  advance(lock);
}

/// Called after every change of state: starts whatever has become possible. Unlocks.
void ConsumerPipeline::advance(std::unique_lock<std::mutex>& lock) {
  assert_counters();
  if (stopping_) return advance_stop(lock);
  const std::size_t tasks = std::max(startable(), scheduled_) - scheduled_;
  scheduled_ += tasks;
  std::optional<PlannedReceive> receive = begin_receive();
  HeldList deletes = take_due_deletes(receive.has_value());
  lock.unlock();
  try {
    for (std::size_t i = 0; i < tasks; ++i) post_handler_task();
  } catch (...) {
    give_up();  // the receive is counted, and will never end
    throw;
  }
  if (receive) return receive_more(std::move(receive), std::move(deletes));
  if (!deletes.empty()) contain([&] { send_deletes(std::move(deletes)); });
}

void ConsumerPipeline::post_handler_task() {
  if (!with_.options.executor) return with_.threads->post([self = shared_from_this()] { self->run_next(); });
  run_on_callback_lane(node(),
                       [self = shared_from_this()] { self->contain([&self] { self->call_executor(); }); });
}

bool ConsumerPipeline::probe_executor() {
  {
    const std::lock_guard lock(mutex_);
    if (stopping_ || std::exchange(has_probed_, true)) return false;
    if (scheduled_ != 0) return true;
    scheduled_ = 1;
  }
  contain([this] { post_handler_task(); });
  return true;
}

// Receiving

/// If the read fails, the receives report why.
void ConsumerPipeline::read_options(bool is_first) {
  read_queue_options(with_.queue, [weak = weak_from_this(), is_first](const Result<QueueOptions>& options) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    if (options) {
      const std::lock_guard lock(self->mutex_);
      self->intake_.window().set_options(*options);
    }
    if (is_first) {
      self->resume_receiving();
    } else {
      self->advance();
    }
  });
}

/// Under the lock. Counts the next receive, if one may begin. The caller must then pass it to `receive_more`.
[[gnu::flatten]] std::optional<PlannedReceive> ConsumerPipeline::begin_receive() {
  if (receiving_ || stopping_) return std::nullopt;
  const std::size_t occupied = occupancy();
  if (occupied >= intake_.wanted()) return std::nullopt;
  // Unless a message is waiting for it, each handler that has ended gets a receive of its own.
  const std::size_t receives_max =
      node().core().standing_receives() + (order_.ready() <= scheduled_ ? leaving_ : 0);
  const std::size_t groups = order_.groups() - std::min(order_.groups(), leaving_);
  auto receive = intake_.begin_receive(occupied, groups, receives_max);
  receiving_ = receive.has_value();
  if (receiving_) ++activity_.requests;
  return receive;
}

/// Submits the receive, and those that become possible meanwhile. Each shares an entry with the deletes that
/// were waiting.
void ConsumerPipeline::receive_more(std::optional<PlannedReceive> receive, HeldList deletes) {
  for (int begun = 1; receive; ++begun) {
    auto answer = [pending = Pending(*this), plan = *receive](Result<std::vector<Delivery>>&& result,
                                                              bool is_message_corrupt) mutable {
      pending.end([&](ConsumerPipeline& self) {
        if (result) return self.received(plan, std::move(*result));
        const bool is_final = ends_consumer(result.error().code) && !is_message_corrupt;
        self.receive_failed(plan.options, result.error(), is_final);
      });
    };
    std::optional<node::SubmitBatch> batch;
    if (!deletes.empty() && !node::SubmitBatch::is_open()) batch.emplace();
    if (!deletes.empty()) contain([&] { send_deletes(std::exchange(deletes, {})); });
    receive_for_consumer(with_.queue, receive->options, std::move(answer));
    if (batch) batch->end();
    std::unique_lock lock(mutex_);
    receiving_ = false;
    if (begun == receives_per_turn) {
      lock.unlock();
      return node().core().executor().post(port::Lane::core,
                                           [self = shared_from_this()] { self->advance(); });
    }
    receive = begin_receive();
    if (receive) deletes = take_due_deletes(true);
  }
}

void ConsumerPipeline::received(const PlannedReceive& plan, std::vector<Delivery> deliveries) {
  std::unique_lock lock(mutex_);
  PEERQ_ASSERT(activity_.requests > 0);
  --activity_.requests;
  intake_.end_receive(plan.options);
  intake_.note_arrival(plan.options, deliveries, held_);
  const SteadyTime now = window_time();
  const AheadTerms terms{.mark = plan.mark, .until = now + ReceiveWindow::hold_max};
  SteadyTime check_at = SteadyTime::never();
  const Held* last_ahead = nullptr;
  const ReceiveWindow& window = intake_.window();
  const std::size_t concurrency = with_.options.concurrency;
  const std::size_t free_handlers = concurrency - std::min(concurrency, occupancy());
  for (std::size_t i = 0; i < deliveries.size(); ++i) {
    auto held = std::make_shared<Held>(std::move(deliveries[i]));
    if (is_interruptible_) held->stop = std::stop_source();
    held->runs_alone = intake_.must_run_alone(held->delivery);
    held->since = now;
    const bool is_overtaken = i >= plan.ahead_from && window.is_overtaken(held->delivery, plan.mark);
    if (window.adapts() && (i >= free_handlers || is_overtaken)) {
      held->ahead = terms;
      last_ahead = held.get();
    }
    held_.insert(held);
    order_.add(held);
    check_at = std::min(check_at, leases_->watch(held));
  }
  const SteadyTime hold_until = last_ahead != nullptr ? hold_.claim_timer(terms.until) : SteadyTime::never();
  const bool needs_options = !stopping_ && intake_.should_read_options(node().core().clock());
  const bool has_surplus = intake_.has_surplus(occupancy());
  const bool is_late = is_outdated(last_ahead, now);
  const bool sets_timer = std::min(check_at, hold_until) != SteadyTime::never();
  if (!stopping_ && !has_surplus && !is_late && !needs_options && !sets_timer) return advance(lock);

  HeldList unwanted;
  std::stop_source cancellation(std::nostopstate);
  if (stopping_) {
    unwanted = begin_release(order_.drop_waiting(0));
  } else if (has_surplus) {
    unwanted = begin_release(drop_surplus());
    cancellation = intake_.take_cancellation();
  } else if (is_late) {
    unwanted = close_window();
  }
  lock.unlock();
  cancellation.request_stop();
  release_all(unwanted);
  leases_->arm(check_at);
  arm_hold_timer(hold_until);
  if (needs_options) read_options(false);
  advance();
}

/// Under the lock: the messages that count against the intake's capacity. Isolation does not wait for a
/// handler that has lost its lease, because it may never end.
std::size_t ConsumerPipeline::occupancy() const {
  if (!intake_.is_isolating() || activity_.handlers == with_.options.concurrency)
    return held_.size() - leaving_;
  return static_cast<std::size_t>(
             std::ranges::count_if(held_, [](const HeldPtr& held) { return !held->lost; })) -
         leaving_;
}

/// Under the lock. Removes the messages for which no handler is free.
ConsumerPipeline::HeldList ConsumerPipeline::drop_surplus() {
  if (!intake_.is_isolating()) {
    const auto has_begun = [](const HeldPtr& held) { return held->begun; };
    const auto begun = static_cast<std::size_t>(std::ranges::count_if(held_, has_begun)) - leaving_;
    const std::size_t concurrency = with_.options.concurrency;
    return order_.drop_waiting(concurrency - std::min(concurrency, begun));
  }
  const HeldPtr lone = order_.promote_lone();
  if (lone == nullptr) return order_.drop_waiting(0);
  // A running handler may crash too, so the message is safer in the queue. But the next receive may bring
  // another one each time, so in the end it waits here.
  const auto is_running = [](const HeldPtr& held) { return held->begun && !held->settled && !held->lost; };
  const bool was_often_released =
      lone->delivery.attempt() >= lone->delivery.receive_count() + lone_releases_max;
  return order_.drop_waiting(was_often_released || std::ranges::none_of(held_, is_running) ? 1 : 0);
}

void ConsumerPipeline::receive_failed(const ReceiveOptions& options, const Error& error, bool is_final) {
  const bool was_cancelled = error.code == errc::cancelled && options.stop.stop_requested();
  const bool pauses = !is_final && !was_cancelled;
  if (is_final) stop(error);
  if (!was_cancelled) with_.errors->report(error);
  {
    const std::lock_guard lock(mutex_);
    PEERQ_ASSERT(activity_.requests > 0);
    --activity_.requests;
    intake_.end_receive(options);
    if (pauses) intake_.set_paused(true);
  }
  if (pauses) {
    const auto resume = [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->resume_receiving();
    };
    node().call_at(node().core().clock().steady() + receive_retry, resume);
  }
  advance();
}

void ConsumerPipeline::resume_receiving() {
  {
    const std::lock_guard lock(mutex_);
    intake_.set_paused(false);
  }
  advance();
}

// Handling

/// Under the lock: how many handlers could start now. A message that was received in place of a leaving one
/// waits until that has left, so a crash repeats no more messages than the consumer may hold.
[[gnu::flatten]] std::size_t ConsumerPipeline::startable() const {
  const std::size_t ready = order_.ready();
  if (ready == 0 || stopping_ || intake_.has_surplus(occupancy())) return 0;
  const std::size_t idle = with_.options.concurrency - activity_.handlers;
  if (leaving_ == 0) return std::min(ready, idle);
  const std::size_t limit = intake_.undeleted_max();
  return std::min({ready, idle, limit - std::min(limit, activity_.handlers + settling_)});
}

void ConsumerPipeline::call_executor() {
  bool is_first = false;
  {
    const std::lock_guard lock(mutex_);
    if (stopping_) return;
    ++activity_.executor_calls;
    is_first = !std::exchange(watches_executor_, true);
  }
  if (is_first && !node().is_simulated()) watch_executor();
  try {
    const port::SignalMask mask(creator_mask_);
    const UserCode scope(with_.key, UserCode::Kind::executor);
    // The task counts once in `scheduled_`, even if the executor runs it again. It must not own the pipeline,
    // which may own the executor, and a stopped executor keeps its queued tasks.
    with_.options.executor([weak = weak_from_this()]() mutable {
      const auto pipeline = std::exchange(weak, {}).lock();
      if (pipeline == nullptr) return;
      pipeline->loop_.note_task();
      pipeline->run_next();
    });
  } catch (...) {
    contain([this] {
      const Error error(errc::limit_exceeded, "the consumer's executor refused a task: " +
                                                  text_of_exception(std::current_exception()));
      stop(error);
      with_.errors->report(error);
    });
  }
  {
    const std::lock_guard lock(mutex_);
    --activity_.executor_calls;
  }
  advance();
}

/// Before the first task, the loop's thread is unknown, so a call that blocks it cannot be refused.
void ConsumerPipeline::watch_executor() {
  const auto check = [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr || self->loop_.has_run_task() || self->is_stopping()) return;
    self->node().core().observer().log(
        LogLevel::warning,
        fmt::format("queue {}: the consumer's executor has run no task in {} s; if it is an event loop, run "
                    "it, and do not block its thread, as drain() does",
                    self->queue().name(), first_task_patience.count()));
  };
  contain([&] { node().call_at(node().core().clock().steady() + first_task_patience, check); });
}

/// A task takes its message only when it runs, so stopping never waits for a task that is still queued.
void ConsumerPipeline::run_next() {
  HeldPtr held;
  std::shared_ptr<HandlerRunner> runner;
  bool gives_up = false;
  {
    std::unique_lock lock(mutex_);
    PEERQ_ASSERT(scheduled_ > 0);
    --scheduled_;
    if (startable() == 0) return;
    if (order_.next().ahead && is_outdated(&order_.next(), window_time()))
      return contain([&] { return_window(std::move(lock)); });
    held = order_.take();
    held->since = intake_.window().begin_turn(held->since);
    PEERQ_ASSERT(runner_ != nullptr);
    runner = runner_;
    ++activity_.handlers;
    const auto is_earlier_attempt = [&held](const HeldPtr& other) {
      return other != held && other->begun && !other->settled && other->delivery.id() == held->delivery.id();
    };
    gives_up = keeps_crashing(held->delivery) && std::ranges::none_of(held_, is_earlier_attempt);
  }
  if (Access::state(held->delivery)->is_cancelled) return finished(held, {.outcome = done}, runner);
  if (gives_up) {
    Verdict verdict{.outcome = release};
    contain([&] { verdict.outcome = reject(crash_reason(held->delivery)); });
    return finished(held, verdict, runner);
  }
  warn_if_job_may_crash(with_.queue, held->delivery);
  if (with_.host != nullptr) return run_coroutine(std::move(runner), held);
  run_function(std::move(runner), held);
}

void ConsumerPipeline::run_function(std::shared_ptr<HandlerRunner> runner, const HeldPtr& held) {
  const UserCode scope(with_.key, UserCode::Kind::handler);
  const HandledQueue handled(with_.queue);
  Verdict verdict;
  try {
    const auto& job = Access::state(held->delivery);
    const BackPressureScope recording(std::shared_ptr<BackPressureRecord>(job, &job->back_pressure));
    runner->run(held->delivery, held->stop.get_token(),
                [&verdict](Verdict&& given) { verdict = std::move(given); });
  } catch (...) {
    verdict.exception = std::current_exception();
  }
  if (verdict.pending != nullptr) return await_future(held, verdict, std::move(runner));
  finished(held, verdict, runner);
}

void ConsumerPipeline::run_coroutine(std::shared_ptr<HandlerRunner> runner, const HeldPtr& held) {
  std::shared_ptr<CoroutineCall> call;
  contain([&] { call = std::make_shared<CoroutineCall>(shared_from_this(), runner, held); });
  if (call == nullptr) return finished(held, {.outcome = release}, runner);
  const UserCode scope(with_.key, UserCode::Kind::other);
  try {
    runner->run(held->delivery, held->stop.get_token(),
                [call](const Verdict& verdict) { call->finish(verdict); });
  } catch (...) {
    call->finish({.exception = std::current_exception()});
  }
}

/// The future may need the executor's thread, so another one waits for it. A simulation has no other.
void ConsumerPipeline::await_future(const HeldPtr& held, const Verdict& verdict,
                                    std::shared_ptr<HandlerRunner> runner) {
  {
    const std::lock_guard lock(mutex_);
    ++activity_.futures;
  }
  verdict.pending->runner = std::move(runner);
  const auto wait = [self = shared_from_this(), held](const Verdict& pending) {
    const Verdict result = final_verdict(pending);
    pending.pending->arguments.reset();
    auto own_runner = std::move(pending.pending->runner);
    {
      const std::lock_guard lock(self->mutex_);
      --self->activity_.futures;
    }
    self->finished(held, result, own_runner);
  };
  if (!with_.options.executor || node().is_simulated()) return wait(verdict);
  try {
    ThreadRegistry& threads = *node().consumer_threads();
    threads.join(&node(), {});  // frees the stacks of earlier such threads
    return threads.start(&node(), "peerq-future", [wait, verdict] { wait(verdict); });
  } catch (const std::exception& failure) {
    contain([&] {
      with_.errors->report(
          {errc::limit_exceeded, fmt::format("cannot start a thread to wait for a handler's future, so the "
                                             "executor's thread waits: {}",
                                             failure.what())});
    });
  }
  wait(verdict);
}

// Settling

/// Resets `runner` if this thread may go on to wait for the disk, so that the consumer's destructor can
/// destroy the handler without waiting for the thread.
void ConsumerPipeline::finished(const HeldPtr& held, const Verdict& verdict,
                                std::shared_ptr<HandlerRunner>& runner) {
  HandlerEnd end{.is_coroutine = with_.host != nullptr};
  if (held->stop.stop_requested()) {
    const std::lock_guard lock(mutex_);
    end.interruption = stopping_ ? Interruption::consumer_stopped : Interruption::lease_lost;
    end.was_told_to_stop = stopping_ && !held->lost && runner->takes_token();
  }
  Decision decision{.outcome = release, .own = OwnSettlement::none};
  contain([&] { decision = decide(held->delivery, verdict, end); });
  std::unique_lock lock(mutex_);
  PEERQ_ASSERT(held->begun && activity_.handlers > 0);
  held->is_leaving = !stopping_ && !held->lost && removes_message(decision);
  leaving_ += held->is_leaving ? 1U : 0U;
  ++settling_;
  // An idle thread of the consumer's own runs the commit, which saves two thread switches.
  const bool lends_thread =
      held->is_leaving && order_.ready() == 0 && !with_.options.executor && with_.host == nullptr;
  held->settled = true;
  leases_->forget(held);
  if (with_.host == nullptr && runner_ != nullptr) runner.reset();  // never the last reference
  --activity_.handlers;
  ++activity_.requests;
  ++statistics_.handled;
  if (decision.failed) ++statistics_.failed;
  intake_.note_handled(held->delivery, !decision.failed && !held->lost);
  const SteadyTime now = window_time();
  intake_.window().end_turn(std::exchange(held->since, now), now);
  // Such a job keeps its handler's place for a while, so that the consumer does not run through the backlog.
  if (decision.is_held_back) intake_.window().close();
  contain([&] {
    node::SubmitBatch batch;  // the settlement and the next receive share an entry
    settle(std::move(lock), held, decision);
    batch.end(lends_thread);
  });
}

/// Starts the settlement, or lets a plain delete wait for others. Unlocks.
void ConsumerPipeline::settle(std::unique_lock<std::mutex> lock, const HeldPtr& held,
                              const Decision& decision) {
  const bool is_plain_delete =
      decision.outcome.kind == Outcome::Kind::done && decision.outcome.result.empty();
  const bool has_company = order_.ready() > 0 || hold_.unsent() > 0;
  if (held->is_leaving && is_plain_delete && has_company &&
      intake_.window().may_delay_delete(held->delivery)) {
    hold_.delay_delete(held);
    const SteadyTime hold_until = hold_.claim_timer(held->since + ReceiveWindow::hold_max);
    advance(lock);
    return arm_hold_timer(hold_until);
  }
  lock.unlock();
  apply_decision(with_.queue, held->delivery, decision,
                 [pending = Pending(*this), held](const Settlement& result) mutable {
                   pending.end([&](ConsumerPipeline& self) { self.settled(held, result); });
                 });
  advance();
}

/// Under the lock.
void ConsumerPipeline::end_settlement(Held& held) noexcept {
  PEERQ_ASSERT(held.settled && settling_ > 0);
  --activity_.requests;
  --settling_;
  leaving_ -= held.is_leaving ? 1U : 0U;
  held_.erase(held);
}

void ConsumerPipeline::settled(const HeldPtr& held, const Settlement& settlement) {
  if (settlement.error.code != errc::ok) with_.errors->report(settlement.error);
  HeldList successors;
  std::unique_lock lock(mutex_);
  if (held->is_leaving) note_delete(held->since);
  end_settlement(*held);
  if (settlement.fate == MessageFate::unknown) successors = begin_release(order_.drop_lease_of(*held));
  if (settlement.fate == MessageFate::returned) {
    for (const auto& returned : order_.drop_lease_of(*held)) forget(returned);
  }
  order_.finish(*held);
  if (successors.empty()) return advance(lock);
  lock.unlock();
  release_all(successors);
  advance();
}

/// Interrupts the handler that works under this lease. Messages that wait under it are released, so that
/// they neither use up an attempt nor run without a lease. One for which a handler is free still starts in a
/// standard queue, or a very short lease would let nothing run.
void ConsumerPipeline::lose(const HeldPtr& held) {
  HeldList interrupted;
  HeldList unwanted;
  {
    const std::lock_guard lock(mutex_);
    if (held->settled || held->lost) return;
    const auto mark = [&](const HeldPtr& one) {
      if (one->settled || std::exchange(one->lost, true)) return;
      ++statistics_.leases_lost;
      // Before a handler has the token, no stop callback can be registered.
      if (one->begun) {
        interrupted.push_back(one);
      } else {
        (void)one->stop.request_stop();
      }
    };
    mark(held);
    if (held->group_lease() != nullptr) {
      for (const auto& other : held_) {
        if (other->group_lease() == held->group_lease()) mark(other);
      }
      unwanted = begin_release(order_.drop_lease_of(*held));
    } else if (order_.drop_if_waiting(held, with_.options.concurrency - activity_.handlers)) {
      unwanted = begin_release({held});
    }
  }
  interrupt_in_background(interrupted);
  release_all(unwanted);
  advance();
}

/// Under the lock.
void ConsumerPipeline::forget(const HeldPtr& held) {
  held->settled = true;
  held_.erase(*held);
  leases_->forget(held);
}

/// Under the lock. Returns what to pass to `release_all`: the first message of each lease, which takes the
/// later ones with it (S44). The requests count from here, so that a stop cannot complete before them.
ConsumerPipeline::HeldList ConsumerPipeline::begin_release(const HeldList& unstarted) {
  HeldList first;
  std::unordered_set<const GroupLease*> seen;
  for (const auto& held : unstarted) {
    forget(held);
    if (held->group_lease() == nullptr || seen.insert(held->group_lease()).second) first.push_back(held);
  }
  for (const auto& held : first) held_.insert(held);
  activity_.requests += first.size();
  return first;
}

void ConsumerPipeline::release_all(const HeldList& messages) {
  for (auto next = messages.begin(); next != messages.end();) {
    HeldList batch;
    std::vector<Delivery> deliveries;
    std::vector<std::size_t> seen;
    for (; next != messages.end() && batch.size() < limits::batch_max; ++next) {
      if ((*next)->begun) seen.push_back(batch.size());  // `begin_release` has made the flag final
      batch.push_back(*next);
      deliveries.push_back((*next)->delivery);
    }
    // A single message fails only if its lease has ended, which is as good as a release.
    auto answer = [pending = Pending(*this),
                   batch = std::move(batch)](const Result<std::vector<Result<Returned>>>& result) mutable {
      pending.end([&](ConsumerPipeline& self) {
        if (!result && !ends_consumer(result.error().code)) self.with_.errors->report(result.error());
        {
          const std::lock_guard lock(self.mutex_);
          PEERQ_ASSERT(self.activity_.requests >= batch.size());
          self.activity_.requests -= batch.size();
          for (const auto& held : batch) self.held_.erase(*held);
        }
        self.advance();
      });
    };
    release_unseen(with_.queue, deliveries, std::move(answer), seen);
  }
}

ConsumerStatistics ConsumerPipeline::statistics() const {
  const std::lock_guard lock(mutex_);
  return statistics_;
}

Result<void> ConsumerPipeline::status() const {
  const std::lock_guard lock(mutex_);
  return status_;
}

}  // namespace peerq::detail
