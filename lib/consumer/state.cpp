#include "consumer/state.hpp"

#include <algorithm>
#include <new>
#include <utility>

#include "api/arguments.hpp"
#include "api/deadline.hpp"
#include "api/queue/drain.hpp"
#include "call/completion.hpp"
#include "call/guard/exception_guard.hpp"
#include "consumer/settlement.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::detail {

namespace {

constexpr std::uint32_t concurrency_max = 1'024;
/// The longest wait on a thread that the consumer itself may need in order to finish.
constexpr auto short_wait = std::chrono::seconds(5);
/// How often a wait checks that the coroutines' executor is still running.
constexpr auto executor_poll = std::chrono::milliseconds(50);
/// How long an event loop is blocked so that a future that is ready counts: another thread has to notice it.
constexpr auto ready_future_wait = std::chrono::milliseconds(250);
/// In a simulation, the longest wait for a coroutine, which may await something outside the simulation.
constexpr auto simulated_wait_max = std::chrono::minutes(10);

Error check_consumer(const Queue& queue, const ConsumerOptions& options, const HandlerRunner& runner) {
  if (options.concurrency < 1 || options.concurrency > concurrency_max) {
    return engine::out_of_range("`concurrency`", options.concurrency, 1, 1024);
  }
  if (options.prefetch && *options.prefetch > limits::receive_messages_max) {
    return engine::out_of_range("`prefetch`", *options.prefetch, 0, 1000);
  }
  if (!runner.takes_batch() && (options.batch_size || options.batch_wait))
    return {errc::invalid_argument, "`batch_size` and `batch_wait` are only for consume_batches"};
  if (const auto batches = batch_limits(options.batch_size, options.batch_wait); !batches)
    return batches.error();
  if (options.executor_kind && !options.executor)
    return {errc::invalid_argument, "`executor_kind` is set, but `executor` is not"};
  if (options.executor && !options.executor_kind && runner.returns_future()) {
    return {errc::invalid_argument,
            "the handler returns a future to `executor`, so set `executor_kind` to ExecutorKind::pool or "
            "ExecutorKind::event_loop"};
  }
  if (Access::handle(queue)->origin != engine::Origin{}) {
    return {errc::invalid_argument, "a consumer cannot use a handle made for a single request of a session"};
  }
  if (Access::handle(queue)->node->is_stranded()) return errc::forked;
  return check_receive({.visibility_timeout = options.visibility_timeout});
}

std::function<void(Task)> callback_lane_of(const NodeState& node) {
  return [executor = node.core().environment().executor](Task task) {
    executor->post(port::Lane::callback, std::move(task));
  };
}

std::function<void(Task)> marking_coroutines(ConsumerKey consumer, std::function<void(Task)> executor) {
  return [consumer, executor = std::move(executor)](Task task) {
    executor([consumer, task = std::move(task)]() mutable {
      const UserCode scope(consumer, UserCode::Kind::coroutine);
      task();
    });
  };
}

}  // namespace

ConsumerState::ConsumerState(const Queue& queue, ConsumerOptions options,
                             std::shared_ptr<HandlerRunner> runner)
    : node_(Access::handle(queue)->node),
      host_(runner->host()),
      errors_(std::make_shared<ErrorReporter>(queue, key_, std::exchange(options.on_error, nullptr))),
      start_error_(check_consumer(queue, options, *runner)) {
  try {
    if (start_error_.code == errc::ok) start_threads(options);
    pipeline_ = std::make_shared<ConsumerPipeline>(
        with_consumer_role(queue), PipelineDependencies{std::move(options), key_, host_, threads_, errors_},
        std::move(runner));
  } catch (...) {
    if (host_ != nullptr) host_->stop();
    threads_->stop();
    threads_->join();
    throw;
  }
}

/// Sets `options.executor` to what the pipeline must call, if that differs.
void ConsumerState::start_threads(ConsumerOptions& options) {
  uses_simulated_lane_ = node_->is_simulated() && !options.executor;
  if (uses_simulated_lane_) options.executor = callback_lane_of(*node_);
  Task loop;
  if (host_ != nullptr) {
    const bool is_pool = options.executor_kind == ExecutorKind::pool;
    if (is_pool) options.executor = marking_coroutines(key_, std::move(options.executor));
    loop = host_->start(options.executor);
    has_coroutine_pool_ = is_pool && loop;  // without a loop, the handler is bound to another executor
  }
  if (uses_simulated_lane_) loop = {};
  const std::size_t threads = loop ? 1 : options.executor ? 0 : options.concurrency;
  start_error_ = threads_->start(threads);
  can_start_ = threads == 0 || !threads_->empty();
  if (loop) threads_->post(std::move(loop));
}

void ConsumerState::start() {
  if (!can_start_ && !node_->is_stranded()) pipeline_->stop(start_error_);
  if (start_error_.code != errc::ok) errors_->report_now(start_error_);
  if (!can_start_) return;
  node_->add(shared_from_this());
  watch_for_failure();
  if (host_ != nullptr) watch_context();
  if (!node_->contain([this] { pipeline_->start(); })) pipeline_->stop(errc::node_failed);
}

/// An exception that stops the node drops its timers, and a busy consumer has no request that would tell it.
void ConsumerState::watch_for_failure() {
  node::ExceptionGuard* const guard = node_->core().environment().guard.get();
  if (guard == nullptr) return;
  failure_watch_ = std::make_shared<node::Notification>();
  failure_watch_->inline_done = true;
  failure_watch_->on_done = [weak = std::weak_ptr(pipeline_)](node::Request&) {
    if (const auto pipeline = weak.lock()) pipeline->stop_after_failure();
  };
  guard->run([&] { guard->track(failure_watch_); });
}

/// Without its context, the consumer would keep leasing messages that no handler can take.
void ConsumerState::watch_context() {
  host_->on_context_destroyed([weak = std::weak_ptr(pipeline_), node = node_] {
    const auto pipeline = weak.lock();
    if (pipeline == nullptr || node->is_stranded() || pipeline->is_stopping()) return;
    node->contain([&pipeline] {
      pipeline->stop(
          {errc::closed, "the Asio context of its handler was destroyed; stop the consumer first"});
    });
  });
}

void ConsumerState::end_failure_watch() {
  if (failure_watch_ == nullptr) return;
  node_->core().environment().guard->run([this] { node::ExceptionGuard::untrack({&failure_watch_, 1}); });
}

/// False if suspended coroutines or pending futures would not go on while the calling thread blocks.
bool ConsumerState::can_resume() const {
  if (futures_need_caller()) return false;
  if (host_ == nullptr) return true;
  const bool needs_caller =
      has_coroutine_pool_ ? UserCode::count(key_, UserCode::Kind::coroutine) != 0 : host_->runs_caller();
  return !needs_caller && host_->can_resume();
}

bool ConsumerState::is_in_callback() const {
  const port::Executor& executor = node_->core().executor();
  return executor.runs_caller() || node::completes_here(executor);
}

/// False if the handlers may need the calling thread in order to finish.
bool ConsumerState::may_block(const ConsumerWait& wait) const {
  return !wait.is_circular() && !is_in_callback() && can_resume();
}

SteadyTime ConsumerState::short_deadline() const { return now() + short_wait; }

bool ConsumerState::has_futures() const {
  return pipeline_->wait(now(), [](const ConsumerActivity& activity) { return activity.futures > 0; });
}

/// Does not wait for a handler on the calling thread. False at `until`, or when coroutines cannot resume.
bool ConsumerState::wait_for_handlers(SteadyTime until) {
  if (node_->is_simulated() && until == SteadyTime::never()) until = now() + simulated_wait_max;
  const std::size_t own = UserCode::count(key_, UserCode::Kind::handler);
  const auto have_ended = [own](const ConsumerActivity& activity) { return activity.handlers <= own; };
  const SteadyTime late_at = short_deadline();
  if (host_ == nullptr && late_at < until && !pipeline_->wait(late_at, have_ended) && has_futures()) {
    pipeline_->warn_of_running(
        "; if its future needs the thread that is stopping the consumer, call stop_async there, and wait "
        "for the answer");
  }
  while (host_ != nullptr && now() + executor_poll < until) {
    if (!can_resume()) return pipeline_->wait(now(), have_ended);
    if (pipeline_->wait(now() + executor_poll, have_ended)) return true;
  }
  return pipeline_->wait(until, have_ended);
}

/// Takes the place of `wait_for_handlers` on an event loop, whose pending futures need the calling thread.
bool ConsumerState::wait_for_ready_futures(SteadyTime until) {
  const std::size_t own = UserCode::count(key_, UserCode::Kind::handler);
  const auto have_ended = [own](const ConsumerActivity& activity) { return activity.handlers <= own; };
  if (pipeline_->wait(std::min(until, now() + ready_future_wait), have_ended)) return true;
  pipeline_->warn_of_running(
      "; its future needs the event loop, so its message is released: call stop_async first, and wait for "
      "the answer");
  return false;
}

/// Waits for the requests for at most `settlement_patience`, and for the calls of the user's executor. False
/// if either may still be in progress.
bool ConsumerState::wait_for_requests(SteadyTime until) {
  // A `RunOn::any_thread` callback may be on the very thread that would complete them.
  if (node::completes_here(node_->core().executor())) until = now();
  // The executor may wait until its loop has run the task.
  if (pipeline_->is_on_loop()) until = std::min(until, short_deadline());
  // The pipeline's own timer does not fire while the application's executor is blocked.
  const SteadyTime overdue_at = now() + limits::settlement_patience;
  const auto have_ended = [](const ConsumerActivity& activity) { return !activity.awaits_requests(); };
  if (!pipeline_->wait(std::min(until, overdue_at), have_ended) && overdue_at <= until)
    pipeline_->abandon_requests();
  const std::size_t own = UserCode::count(key_, UserCode::Kind::executor);
  bool is_settled = false;
  const bool have_returned = pipeline_->wait(until, [own, &is_settled](const ConsumerActivity& activity) {
    is_settled = activity.is_settled;
    return activity.executor_calls <= own;
  });
  return have_returned && is_settled;
}

void ConsumerState::stop(SteadyTime until) {
  if (node_->is_stranded()) return;
  const ConsumerWait wait(key_);
  const bool blocks = may_block(wait);
  pipeline_->stop();
  if (!blocks) {
    pipeline_->interrupt_handlers_at(until);
    wait_for_requests(short_deadline());
    return;
  }
  if (!wait_for_handlers(until)) {
    pipeline_->interrupt_handlers();
    if (!wait_for_handlers(SteadyTime::never())) {
      wait_for_requests(short_deadline());
      return;
    }
  }
  const bool is_settled = wait_for_requests(SteadyTime::never());
  errors_->flush();
  if (is_settled) join_threads(is_settled);
}

/// After the handlers have ended. Their threads also run commits, so one may be waiting for the disk. The
/// thread of coroutines runs no commit, and may still use the handler.
void ConsumerState::join_threads(bool is_settled) {
  if (host_ != nullptr) return threads_->join();
  constexpr Milliseconds exit_patience{500};  // enough for a thread that is not blocked
  threads_->join(is_settled ? limits::settlement_patience : exit_patience);
}

/// Every wait has the deadline, so none can deadlock. Stop callbacks run elsewhere, because they may block.
Result<void> ConsumerState::stop_within(SteadyTime interrupt_at, SteadyTime deadline) {
  if (node_->is_stranded()) return errc::forked;
  pipeline_->stop();
  pipeline_->interrupt_handlers_at(interrupt_at);
  if (!wait_for_handlers(deadline)) {
    if (std::string running = pipeline_->describe_running(); !running.empty())
      return Error(errc::timeout, std::move(running));
  }
  if (wait_for_requests(deadline)) return {};
  return Error(errc::timeout, "the consumer's handlers have ended, but not all its messages are settled yet");
}

void ConsumerState::stop_async(SteadyTime until, UniqueFunction<void(Result<void>)> answer) {
  if (node_->is_stranded()) return answer(errc::forked);
  // `answer` may destroy the consumer before this returns.
  const auto pipeline = pipeline_;
  pipeline->stop();
  pipeline->interrupt_handlers_at(until);
  pipeline->when_idle([answer = std::move(answer)]() mutable { answer({}); });
}

Result<Drained> ConsumerState::drain(const DrainOptions& options) {
  if (auto healthy = status(); !healthy) return std::move(healthy).error();
  const ConsumerWait wait(key_);
  if (wait.is_circular() && !pipeline_->is_stopping()) {
    return Error(errc::invalid_argument,
                 "drain() would wait for itself: it cannot be called from the consumer's own handlers or "
                 "callbacks, or from a handler that they are waiting for");
  }
  const SteadyTime deadline = deadline_after(now(), options.timeout.value_or(Milliseconds::max()));
  auto drained = wait_until_empty(pipeline_->queue(), options, [this] { return is_running(); });
  if (!drained) return drained;
  if (Error error = stop_after_drain(deadline, options.stop); error != errc::ok) return error;
  return drained;
}

bool ConsumerState::needs_caller_to_drain(QueueId queue) const {
  if (Access::handle(pipeline_->queue())->id != queue) return false;
  if (resumes_during_drain() && !pipeline_->is_on_loop()) return false;
  const auto is_idle = [](const ConsumerActivity& activity) { return activity.handlers == 0; };
  return !pipeline_->is_stopping() || !pipeline_->wait(now(), is_idle);
}

bool ConsumerState::receives_from(QueueId queue) const {
  return Access::handle(pipeline_->queue())->id == queue && !pipeline_->is_stopping();
}

bool ConsumerState::blocks_simulated_lane() const {
  return uses_simulated_lane_ && UserCode::count(key_, UserCode::Kind::handler) != 0;
}

/// Coroutines whose executor has stopped handle nothing more.
Result<bool> ConsumerState::is_running() const {
  const bool is_stopped = pipeline_->is_stopping() || !resumes_during_drain();
  if (auto healthy = status(); !healthy) return std::move(healthy).error();
  return !is_stopped;
}

/// A handler can still be running: it has settled its message itself or lost its lease, or has got a new one.
Error ConsumerState::stop_after_drain(SteadyTime deadline, const std::stop_token& token) {
  const ConsumerWait wait(key_);
  pipeline_->stop();
  pipeline_->interrupt_handlers_at(now() + limits::stop_grace_default);
  while (may_block(wait) && !wait_for_handlers(std::min(deadline, now() + executor_poll))) {
    if (!token.stop_requested() && now() < deadline) continue;
    pipeline_->interrupt_handlers_at(now());
    return {token.stop_requested() ? errc::cancelled : errc::timeout,
            "the queue was empty and the consumer has stopped, but a handler is still running"};
  }
  stop(now());
  return status().error();
}

void ConsumerState::end_handlers(SteadyTime until) {
  if (futures_need_caller()) {
    wait_for_ready_futures(until);
  } else if (!wait_for_handlers(until)) {
    pipeline_->warn_of_running("; the node is closing, and releases the messages");
  }
  pipeline_->interrupt_handlers();
  pipeline_->abandon_handlers();
}

void ConsumerState::end_requests(SteadyTime until) {
  if (!wait_for_requests(until)) pipeline_->abandon_requests();
}

void ConsumerState::destroy(std::shared_ptr<ConsumerState> consumer) {
  if (consumer == nullptr) return;
  if (!consumer->node_->is_stranded()) return consumer->shut_down();
  // The threads belong to the parent and may have left locks held, so the state is leaked.
  new (std::nothrow) std::shared_ptr<ConsumerState>(std::move(consumer));
}

void ConsumerState::shut_down() {
  const ConsumerWait wait(key_);
  const bool blocks = may_block(wait);
  pipeline_->stop();
  pipeline_->interrupt_handlers();
  const SteadyTime until = blocks ? SteadyTime::never() : short_deadline();
  const bool have_ended = futures_need_caller() ? wait_for_ready_futures(until) : wait_for_handlers(until);
  if (!have_ended && !can_resume()) {
    // A later `close` on this thread must not wait for the threads that wait for the futures.
    if (futures_need_caller()) node_->consumer_threads()->abandon(node_.get());
    pipeline_->abandon_handlers();
  } else if (!have_ended) {
    node_->warn(
        "a consumer was destroyed from a callback or handler, and other handlers are "
        "still running; call stop_async first");
  }
  const bool is_settled = wait_for_requests(blocks && have_ended ? SteadyTime::never() : short_deadline());
  if (blocks) errors_->flush();
  errors_->close(short_wait);
  if (have_ended && (is_settled || blocks)) join_threads(is_settled);
  pipeline_->drop_handler();
  end_failure_watch();
}

Result<void> ConsumerState::status() const {
  if (node_->is_stranded()) return errc::forked;
  return node_->has_failed() ? node_->failure() : pipeline_->status();
}

bool ConsumerState::thread_needs_caller() const {
  const auto is_idle = [](const ConsumerActivity& activity) { return activity.handlers == 0; };
  return futures_need_caller() || (!threads_->empty() && !can_resume() && !pipeline_->wait(now(), is_idle));
}

ConsumerStatistics ConsumerState::statistics() const {
  return node_->is_stranded() ? ConsumerStatistics() : pipeline_->statistics();
}

}  // namespace peerq::detail
