#pragma once
// The worker behind a `Consumer`: it runs the driver's jobs on threads, on an executor or as coroutines.
//
// Nothing but the start of handlers on an executor depends on the node's callback lane. The mutex is never
// held while calling user code.

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "consumer/driver.hpp"
#include "consumer/errors.hpp"
#include "consumer/threads.hpp"
#include "peerq/port/signals.hpp"

namespace peerq::detail {

/// What a consumer has in progress.
struct ConsumerActivity {
  /// Handlers that have taken a message and have not ended. At most `ConsumerOptions::concurrency`.
  std::size_t handlers = 0;
  /// Those of them that have returned a future, which is not ready yet.
  std::size_t futures = 0;
  /// Calls of `ConsumerOptions::executor` that have not returned.
  std::size_t executor_calls = 0;
  /// No request is in flight, or none that will ever end.
  bool is_settled = false;
  /// The requests have outlasted `settlement_patience`. They go on, but nobody waits for them.
  bool is_overdue = false;

  bool awaits_requests() const noexcept { return !is_settled && !is_overdue; }
};

struct PipelineDependencies {
  /// Without an `executor`, handlers run on `threads`.
  ConsumerOptions options;
  ConsumerKey key = nullptr;
  std::shared_ptr<CoroutineHost> host;
  std::shared_ptr<HandlerThreads> threads;
  std::shared_ptr<ErrorReporter> errors;
};

/// **Thread** any.
class ConsumerPipeline final : public WorkerDriver {
 public:
  ConsumerPipeline(const Queue& queue, PipelineDependencies dependencies,
                   std::shared_ptr<HandlerRunner> runner);

  void start();
  /// Stops receiving and starting handlers, and releases the messages that no handler has. `cause`, if it is
  /// an error, becomes the status.
  void stop(const Error& cause = {});
  /// After an exception has stopped the node: stops, and interrupts the handlers, whose leases are lost.
  void stop_after_failure();

  // After `stop`:

  /// Stops the tokens of running handlers; their stop callbacks run on the calling thread. Logs a warning if
  /// handlers still run a second later.
  void interrupt_handlers();
  /// The same at a later time, in the background.
  void interrupt_handlers_at(SteadyTime at);
  /// Says which handlers are running; empty if none is.
  std::string describe_running() const;
  /// Logs that, followed by `consequence`, if any handler is running.
  void warn_of_running(std::string_view consequence) const;
  /// Releases the messages of running handlers without waiting for the handlers.
  void abandon_handlers();
  /// Unless a handler is running: stops waiting for the requests in flight, and reports that.
  void abandon_requests();
  /// Blocks until `reached` or `until`; false in the second case.
  bool wait(SteadyTime until, const std::function<bool(const ConsumerActivity&)>& reached);
  /// Runs `task` on the callback lane once nothing is in progress.
  void when_idle(Task task);
  /// Destroys the handler here, unless it is still running.
  void drop_handler();

  ConsumerStatistics statistics() const;
  Result<void> status() const;
  bool is_stopping() const;
  /// Whether the calling thread is the event loop on which the handlers start, or may be: an executor of
  /// unknown kind counts as one.
  bool is_on_loop() const noexcept {
    return with_.options.executor_kind != ExecutorKind::pool && loop_thread_ == number_of_this_thread() &&
           !node().is_simulated();
  }

 private:
  class CoroutineCall;

  void advance(Lock& lock) override;
  std::optional<PlannedReceive> choose_receive() override;
  void note_receive(Lock& lock, const PlannedReceive& plan, const Result<std::vector<Delivery>>& result,
                    bool is_message_corrupt) override;
  void interrupt(const HeldList& jobs) override;
  void report(const Error& error) override { with_.errors->report(error); }

  void post_handler_task();
  void advance_stop(Lock& lock);
  ConsumerActivity activity() const noexcept;
  void call_executor();
  void watch_executor();
  void run_next();
  void run_function(std::shared_ptr<HandlerRunner> runner, const HeldPtr& held);
  void run_coroutine(std::shared_ptr<HandlerRunner> runner, const HeldPtr& held);
  void await_future(const HeldPtr& held, const Verdict& verdict, std::shared_ptr<HandlerRunner> runner);
  void finished(const HeldPtr& held, const Verdict& verdict, std::shared_ptr<HandlerRunner>& runner);
  HeldList running() const;
  void watch_interrupted();

  const PipelineDependencies with_;
  /// The node's threads block signals, which a thread or process that user code starts there would inherit.
  const sigset_t creator_mask_ = port::SignalsBlocked().previous();
  /// The number of the thread that has run the executor's latest task, or 0.
  std::atomic<std::uint64_t> loop_thread_{0};

  // The driver's mutex guards the fields below that are not atomic.

  /// Signalled only after `stop`.
  std::condition_variable changed_;
  /// Counts the same signals, for a wait in virtual time.
  std::atomic<std::uint32_t> changes_{0};
  /// Null only after `drop_handler`, when no handler starts any more.
  std::shared_ptr<HandlerRunner> runner_;
  /// As in `ConsumerActivity`.
  std::size_t futures_ = 0;
  std::size_t executor_calls_ = 0;
  bool is_overdue_ = false;
  /// Tasks that were posted and have not yet run. At most `ConsumerOptions::concurrency`. A task that is
  /// dropped counts for good, so stopping does not wait for this to reach 0.
  std::size_t scheduled_ = 0;
  /// A receive has just failed.
  bool is_paused_ = false;
  /// The timer of `watch_executor` has been set.
  bool watches_executor_ = false;
  /// The timer of `watch_interrupted` has been set.
  bool watching_ = false;
  /// The timer that calls `abandon_requests` has been set.
  bool has_request_timer_ = false;
  std::vector<Task> when_idle_;
};

}  // namespace peerq::detail
