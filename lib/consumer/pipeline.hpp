#pragma once
// The flow of a consumer's messages: receive, wait for a free handler, run it, settle.
//
// Messages of a FIFO group that were received together share a lease. They are handled one at a time, the
// next when the delete of the previous one is durable. Returning one, or losing the lease, returns all later
// ones unhandled (S44).
//
// Requests and timers complete on any thread, and what runs then is short and calls no user code. So nothing
// but the start of handlers on an executor depends on the node's callback lane. The mutex is never held while
// calling the node or user code.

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

#include "consumer/dispatch_order.hpp"
#include "consumer/errors.hpp"
#include "consumer/intake.hpp"
#include "consumer/leases.hpp"
#include "consumer/settlement.hpp"
#include "consumer/threads.hpp"
#include "consumer/window_hold.hpp"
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
  /// Receives and settlements in flight, and one for each lease that is being released. A request counts
  /// before it is submitted, so an exception can leave this too high but never too low.
  std::size_t requests = 0;
  /// After an exception, `requests` may count some that will never end.
  bool has_given_up = false;
  /// The requests have outlasted `settlement_patience`. They go on, but nobody waits for them.
  bool is_overdue = false;

  bool is_settled() const noexcept { return requests == 0 || has_given_up; }
  bool awaits_requests() const noexcept { return !is_settled() && !is_overdue; }
};

struct PipelineDependencies {
  Queue queue;
  /// Without an `executor`, handlers run on `threads`.
  ConsumerOptions options;
  ConsumerKey key = nullptr;
  std::shared_ptr<CoroutineHost> host;
  std::shared_ptr<HandlerThreads> threads;
  std::shared_ptr<ErrorReporter> errors;
};

/// **Thread** any.
class ConsumerPipeline : public std::enable_shared_from_this<ConsumerPipeline> {
 public:
  ConsumerPipeline(PipelineDependencies dependencies, std::shared_ptr<HandlerRunner> runner);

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
  /// Whether the calling thread is the event loop on which the handlers start.
  bool is_on_loop() const noexcept { return loop_.is_caller() && !node().is_simulated(); }
  /// Makes sure that the executor has a task to run, so that a pool can show its second thread. False if that
  /// has been tried before, or the consumer is stopping.
  bool probe_executor();
  const Queue& queue() const noexcept { return with_.queue; }

 private:
  class CoroutineCall;
  class Pending;
  using HeldList = std::vector<HeldPtr>;

  /// An exception in the consumer's own code stops the node, as one in any other part does.
  template <class Work>
  void contain(Work work) {
    if (!node().contain(std::move(work))) give_up();
  }
  void give_up();
  void advance();
  void advance(std::unique_lock<std::mutex>& lock);
  void post_handler_task();
  void advance_stop(std::unique_lock<std::mutex>& lock);
  void read_options(bool is_first);
  std::optional<PlannedReceive> begin_receive();
  void receive_more(std::optional<PlannedReceive> receive, HeldList deletes);
  void received(const PlannedReceive& plan, std::vector<Delivery> deliveries);
  void receive_failed(const ReceiveOptions& options, const Error& error, bool is_final);
  void resume_receiving();
  void assert_counters() const noexcept;
  std::size_t occupancy() const;
  HeldList drop_surplus();
  std::size_t startable() const;
  void call_executor();
  void watch_executor();
  void run_next();
  void run_function(std::shared_ptr<HandlerRunner> runner, const HeldPtr& held);
  void run_coroutine(std::shared_ptr<HandlerRunner> runner, const HeldPtr& held);
  void await_future(const HeldPtr& held, const Verdict& verdict, std::shared_ptr<HandlerRunner> runner);
  void finished(const HeldPtr& held, const Verdict& verdict, std::shared_ptr<HandlerRunner>& runner);
  void settle(std::unique_lock<std::mutex> lock, const HeldPtr& held, const Decision& decision);
  void end_settlement(Held& held) noexcept;
  void settled(const HeldPtr& held, const Settlement& settlement);
  void lose(const HeldPtr& held);
  void forget(const HeldPtr& held);
  HeldList begin_release(const HeldList& unstarted);
  void release_all(const HeldList& messages);
  HeldList running() const;
  void interrupt_in_background(const HeldList& messages);
  void watch_interrupted();
  SteadyTime window_time() const noexcept;
  bool is_outdated(const Held* held, SteadyTime now) const noexcept;
  void note_delete(SteadyTime sent_at);
  HeldList close_window();
  void return_window(std::unique_lock<std::mutex> lock);
  void arm_hold_timer(SteadyTime at);
  void check_hold();
  HeldList take_due_deletes(bool receives) noexcept;
  void send_deletes(HeldList messages);
  void deleted(const HeldList& messages, const Result<std::vector<Result<Deleted>>>& results,
               SteadyTime sent_at);
  NodeState& node() const noexcept { return *Access::handle(with_.queue)->node; }

  const PipelineDependencies with_;
  /// Whether the handler needs a stop token.
  const bool is_interruptible_;
  /// Set by `start`, before the first receive, and constant afterwards.
  std::shared_ptr<LeaseKeeper> leases_;
  /// The node's threads block signals, which a thread or process that user code starts there would inherit.
  const sigset_t creator_mask_ = port::SignalsBlocked().previous();
  LoopThread loop_;

  /// Guards the fields below that are not atomic. It is taken before the lease keeper's mutex.
  mutable std::mutex mutex_;
  /// Signalled only after `stop`.
  std::condition_variable changed_;
  /// Counts the same signals, for a wait in virtual time.
  std::atomic<std::uint32_t> changes_{0};
  /// Null only after `drop_handler`, when `stopping_` keeps handlers from starting.
  std::shared_ptr<HandlerRunner> runner_;
  ConsumerIntake intake_;
  DispatchOrder order_;
  /// Every message from its arrival until its settlement is durable, including all that are
  /// `Held::is_leaving`. The message of an abandoned handler is removed once it is released, while the
  /// handler may still run.
  HeldSet held_{&Held::pipeline_position};
  ConsumerActivity activity_;
  /// Messages whose handlers have ended and whose settlements have not. At most `activity_.requests`.
  std::size_t settling_ = 0;
  /// Those of them that are `Held::is_leaving`. At most `settling_` and `held_.size()`.
  std::size_t leaving_ = 0;
  /// Has those of them whose deletes wait for a batch. Its timer calls `check_hold`.
  WindowHold<HeldPtr> hold_;
  /// Tasks that were posted and have not yet run. At most `ConsumerOptions::concurrency`. A task that is
  /// dropped counts for good, so stopping does not wait for this to reach 0.
  std::size_t scheduled_ = 0;
  /// A thread is submitting a receive, and afterwards begins those that have become possible.
  bool receiving_ = false;
  /// No receive and no handler starts any more. It is never reset.
  bool stopping_ = false;
  /// The timer of `watch_executor` has been set.
  bool watches_executor_ = false;
  bool has_probed_ = false;
  /// The timer of `watch_interrupted` has been set.
  bool watching_ = false;
  /// The timer that calls `abandon_requests` has been set.
  bool has_request_timer_ = false;
  std::vector<Task> when_idle_;
  ConsumerStatistics statistics_;
  /// The first error that ended the consumer. It is ok unless `stopping_`.
  Error status_;
};

}  // namespace peerq::detail
