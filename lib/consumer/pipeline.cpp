#include "consumer/pipeline.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <utility>

#include "api/queue/drain.hpp"
#include "call/guard/exception_guard.hpp"
#include "consumer/failed_jobs.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

/// The pause after a failed receive.
constexpr auto receive_retry = std::chrono::milliseconds(100);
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

/// A job that blocks the application's executor may block the node with it, which could then neither return a
/// window nor extend its leases.
WorkerOptions worker_options(const Queue& queue, const ConsumerOptions& options,
                             const HandlerRunner& runner) {
  const node::ExceptionGuard* const guard = Access::handle(queue)->node->core().environment().guard.get();
  const bool may_block_node = options.executor && guard != nullptr && guard->is_hosted();
  std::optional<BatchLimits> batches;
  // With invalid limits, the consumer does not start.
  if (runner.takes_batch())
    batches = batch_limits(options.batch_size, options.batch_wait).value_or(BatchLimits());
  return {.prefetch = may_block_node ? options.prefetch.value_or(0) : options.prefetch,
          .visibility_timeout = options.visibility_timeout,
          .extend = options.extend,
          .isolate_last_attempts = options.isolate_last_attempts,
          .batches = batches};
}

void run_handler(HandlerRunner& runner, const Held& first, HandlerRunner::Finish finish) {
  if (first.companions.empty())
    return runner.run({&first.delivery, 1}, first.stop.get_token(), std::move(finish));
  std::vector<Delivery> batch;
  batch.reserve(1 + first.companions.size());
  batch.push_back(first.delivery);
  for (const HeldPtr& job : first.companions) batch.push_back(job->delivery);
  runner.run(batch, first.stop.get_token(), std::move(finish));
}

}  // namespace

/// One run of a coroutine. If it is destroyed unfinished, with its executor, the message is released.
class ConsumerPipeline::CoroutineCall {
 public:
  CoroutineCall(std::shared_ptr<ConsumerPipeline> pipeline, std::shared_ptr<HandlerRunner> runner,
                HeldPtr held)
      : pipeline_(std::move(pipeline)), runner_(std::move(runner)), held_(std::move(held)) {}
  ~CoroutineCall() { finish({.outcome = peerq::release}); }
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

ConsumerPipeline::ConsumerPipeline(const Queue& queue, PipelineDependencies dependencies,
                                   std::shared_ptr<HandlerRunner> runner)
    : WorkerDriver(queue, worker_options(queue, dependencies.options, *runner),
                   dependencies.options.concurrency, runner->takes_token() || dependencies.host != nullptr),
      with_(std::move(dependencies)),
      runner_(std::move(runner)) {}

void ConsumerPipeline::start() {
  Lock lock(mutex());
  read_options_if_due(now());
  advance(lock);
}

void ConsumerPipeline::advance(Lock& lock) {
  if (progress().is_stopping) return advance_stop(lock);
  if (takes_batches()) {
    set_handlers(with_.options.concurrency);
    drop_surplus();
    collect_batch();
  }
  const std::size_t tasks = std::max(startable(), scheduled_) - scheduled_;
  scheduled_ += tasks;
  PEERQ_ASSERT(scheduled_ <= with_.options.concurrency);
  std::optional<Requests> requests = plan();
  lock.unlock();
  try {
    for (std::size_t i = 0; i < tasks; ++i) post_handler_task();
  } catch (...) {
    give_up();  // the requests are counted, and will never end
    throw;
  }
  if (requests) submit(std::move(*requests));
}

void ConsumerPipeline::post_handler_task() {
  if (!with_.options.executor) return with_.threads->post([this, self = shared_from_this()] { run_next(); });
  run_on_callback_lane(node(), [self = shared()] { self->contain([&self] { self->call_executor(); }); });
}

// Receiving

/// Several standing receives share the handlers. Unless a message is waiting for it, each handler that has
/// ended gets a receive of its own.
[[gnu::flatten]] std::optional<PlannedReceive> ConsumerPipeline::choose_receive() {
  const std::size_t receives_max =
      node().core().standing_receives() + (order().ready() <= scheduled_ ? progress().leaving : 0);
  if (is_paused_ || intake().receives() >= receives_max) return std::nullopt;
  auto plan = begin_receive(ReceiveFor::handlers, receives_max - intake().receives());
  if (plan) limit_wait(*plan);
  return plan;
}

void ConsumerPipeline::note_receive(Lock& lock, const PlannedReceive& plan,
                                    const Result<std::vector<Delivery>>& result, bool is_message_corrupt) {
  if (result || (result.error() == errc::cancelled && plan.options.stop.stop_requested())) return;
  is_paused_ = true;
  lock.unlock();
  const Error& error = result.error();
  if (ends_consumer(error.code) && !is_message_corrupt) {
    stop(error);
  } else {
    call_at(now() + receive_retry, [this] { update([this] { is_paused_ = false; }); });
  }
  report(error);
  lock.lock();
}

// Handling

void ConsumerPipeline::call_executor() {
  bool is_first = false;
  {
    const std::lock_guard lock(mutex());
    if (progress().is_stopping) return;
    ++executor_calls_;
    is_first = !std::exchange(watches_executor_, true);
  }
  if (is_first && !node().is_simulated()) contain([this] { watch_executor(); });
  try {
    const port::SignalMask mask(creator_mask_);
    const UserCode scope(with_.key, UserCode::Kind::executor);
    // The task counts once in `scheduled_`, even if the executor runs it again. It must not own the pipeline,
    // which may own the executor, and a stopped executor keeps its queued tasks.
    with_.options.executor([weak = std::weak_ptr(shared())]() mutable {
      const auto pipeline = std::exchange(weak, {}).lock();
      if (pipeline == nullptr) return;
      pipeline->loop_thread_ = number_of_this_thread();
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
  Lock lock(mutex());
  --executor_calls_;
  advance(lock);
}

/// Before the first task, the loop's thread is unknown, so a call that blocks it cannot be refused.
void ConsumerPipeline::watch_executor() {
  call_at(now() + first_task_patience, [this] {
    if (loop_thread_ != 0 || is_stopping()) return;
    node().warn(
        fmt::format("queue {}: the consumer's executor has run no task in {} s; if it is an event loop, "
                    "run it, and do not block its thread, as drain() does",
                    queue().name(), first_task_patience.count()));
  });
}

/// A task takes its message only when it runs, so stopping never waits for a task that is still queued.
void ConsumerPipeline::run_next() {
  HeldPtr held;
  std::shared_ptr<HandlerRunner> runner;
  contain([&] {
    Lock lock(mutex());
    PEERQ_ASSERT(scheduled_ > 0);
    --scheduled_;
    if (startable() == 0) return;
    held = take();
    if (held == nullptr) return advance(lock);
    PEERQ_ASSERT(runner_ != nullptr);
    runner = runner_;
    if (takes_batches()) advance(lock);
  });
  if (held == nullptr) return;
  warn_if_job_may_crash(queue(), held->delivery);
  if (with_.host != nullptr) return run_coroutine(std::move(runner), held);
  run_function(std::move(runner), held);
}

void ConsumerPipeline::run_function(std::shared_ptr<HandlerRunner> runner, const HeldPtr& held) {
  const UserCode scope(with_.key, UserCode::Kind::handler);
  const HandledQueue handled(queue());
  Verdict verdict;
  try {
    const auto& job = Access::state(held->delivery);
    // In a batch, any job might be the cause of a refusal.
    const BackPressureScope recording(
        held->companions.empty() ? std::shared_ptr<BackPressureRecord>(job, &job->back_pressure) : nullptr);
    run_handler(*runner, *held, [&verdict](Verdict&& given) { verdict = std::move(given); });
  } catch (...) {
    verdict.exception = std::current_exception();
  }
  if (verdict.pending != nullptr) return await_future(held, verdict, std::move(runner));
  finished(held, verdict, runner);
}

void ConsumerPipeline::run_coroutine(std::shared_ptr<HandlerRunner> runner, const HeldPtr& held) {
  std::shared_ptr<CoroutineCall> call;
  contain([&] { call = std::make_shared<CoroutineCall>(shared(), runner, held); });
  if (call == nullptr) return finished(held, {.outcome = peerq::release}, runner);
  const UserCode scope(with_.key, UserCode::Kind::other);
  try {
    run_handler(*runner, *held, [call](const Verdict& verdict) { call->finish(verdict); });
  } catch (...) {
    call->finish({.exception = std::current_exception()});
  }
}

/// The future may need the executor's thread, so another one waits for it. A simulation has no other.
void ConsumerPipeline::await_future(const HeldPtr& held, const Verdict& verdict,
                                    std::shared_ptr<HandlerRunner> runner) {
  {
    const std::lock_guard lock(mutex());
    ++futures_;
  }
  verdict.pending->runner = std::move(runner);
  const auto wait = [self = shared(), held](const Verdict& pending) {
    const Verdict result = final_verdict(pending);
    pending.pending->arguments.reset();
    auto own_runner = std::move(pending.pending->runner);
    {
      const std::lock_guard lock(self->mutex());
      --self->futures_;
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
    const std::lock_guard lock(mutex());
    end.interruption = progress().is_stopping ? Interruption::consumer_stopped : Interruption::lease_lost;
    end.was_told_to_stop = progress().is_stopping && !held->lost && runner->takes_token();
  }
  Decision decision{.outcome = peerq::release, .own = OwnSettlement::none};
  DecidedJobs decided;
  contain([&] {
    if (held->companions.empty() && !has_sends(verdict)) {
      decision = decide(held->delivery, verdict, end);
    } else {
      decided = decide_all(held, verdict, end);
    }
  });
  // An idle thread of the consumer's own runs the commit, which saves two thread switches.
  const bool may_commit = !with_.options.executor && with_.host == nullptr;
  contain([&] {
    Lock lock(mutex());
    if (with_.host == nullptr && runner_ != nullptr) runner.reset();  // never the last reference
    if (!decided.empty()) return finish_all(std::move(lock), std::move(decided), may_commit);
    finish(std::move(lock), held, decision, {}, may_commit);
  });
}

ConsumerStatistics ConsumerPipeline::statistics() const {
  const std::lock_guard lock(mutex());
  return {.handled = progress().handled, .failed = progress().failed, .leases_lost = progress().leases_lost};
}

Result<void> ConsumerPipeline::status() const {
  const std::lock_guard lock(mutex());
  return progress().status;
}

}  // namespace peerq::detail
