#pragma once
// Drives every worker: it receives messages, holds them until a slot is free, and settles their jobs. It has
// the window and its timer, the batched deletes (S126), the isolation of jobs that may crash (S71), the sends
// that handlers return (S127), and batches of jobs (S128), each of which its first job stands for.
// `ConsumerPipeline` adds the threads that run handlers, and `LoopWorker` the calls of C's and Python's
// loops.
//
// Messages of a FIFO group that were received together share a lease. They are handled one at a time, the
// next when the delete of the previous one is durable. Returning one, or losing the lease, returns all later
// ones unhandled (S44).
//
// Every change of state ends in `advance`, which decides under the lock and then acts without it. Requests
// and timers complete on any thread, and what runs then is short and calls no user code. The mutex is never
// held while calling the node.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <stop_token>
#include <utility>
#include <vector>

#include "call/tasks.hpp"
#include "consumer/batching.hpp"
#include "consumer/dispatch_order.hpp"
#include "consumer/intake.hpp"
#include "consumer/leases.hpp"
#include "consumer/outbox.hpp"
#include "consumer/settlement.hpp"

namespace peerq::detail {

/// What a driver has in progress.
struct WorkerProgress {
  /// Jobs or batches that were taken and have not ended. At most the handlers.
  std::size_t running = 0;
  /// The `Held::companions` of those.
  std::size_t companions = 0;
  /// Receives and settlements in flight or due, and one for each lease that is being released. A request
  /// counts before it is submitted, so an exception can leave this too high but never too low.
  std::size_t requests = 0;
  /// Those of them that are settlements, and those that are releases.
  std::size_t settling = 0;
  std::size_t releasing = 0;
  /// The settlements of messages that are `Held::is_leaving`.
  std::size_t leaving = 0;
  /// Those of the jobs of a failed batch, which end when the job is ready again.
  std::size_t rerunning = 0;
  /// The settlements for whose answer the program waits.
  std::size_t awaited = 0;
  /// As in `ConsumerStatistics`.
  std::uint64_t handled = 0;
  std::uint64_t failed = 0;
  std::uint64_t leases_lost = 0;
  /// No receive and no job starts any more. It is never reset.
  bool is_stopping = false;
  /// After an exception, `requests` may count some that will never end.
  bool has_given_up = false;
  /// The first error that ended the worker. It is ok unless `is_stopping`.
  Error status;
};

/// **Thread** any.
class WorkerDriver : public std::enable_shared_from_this<WorkerDriver> {
 public:
  using SettleAnswer = UniqueFunction<void(const Error&)>;

  virtual ~WorkerDriver() = default;
  WorkerDriver(const WorkerDriver&) = delete;
  WorkerDriver& operator=(const WorkerDriver&) = delete;

  const Queue& queue() const noexcept { return queue_; }
  /// Null until the first receive has ended.
  const std::shared_ptr<LeaseKeeper>& leases() const noexcept { return leases_; }

 protected:
  using Lock = std::unique_lock<std::mutex>;

  struct DecidedJob {
    HeldPtr job;
    Decision decision;
  };
  using DecidedJobs = std::vector<DecidedJob>;

  /// What was decided under the lock, and is started after it.
  struct Requests {
    std::stop_source cancellation{std::nostopstate};
    std::stop_source room_wait{std::nostopstate};
    bool reads_options = false;
    HeldList deletes;
    std::vector<Shipment> shipments;
    HeldList releases;
    /// Those that take a request each.
    DecidedJobs settlements;
    std::optional<PlannedReceive> receive;
    SteadyTime check_at = SteadyTime::never();
    SteadyTime check_leases_at = SteadyTime::never();
  };

  /// Loops have no fixed `concurrency`. With `has_tokens`, each message gets a `Held::stop`.
  WorkerDriver(Queue queue, const WorkerOptions& options, std::optional<std::size_t> concurrency,
               bool has_tokens);

  // What the kinds of worker do differently. The first four are called under the lock.

  /// Starts the jobs that have become `startable`, and submits the result of `plan`. Unlocks.
  virtual void advance(Lock& lock) = 0;
  /// Returns the result of `begin_receive`, if a receive should begin.
  virtual std::optional<PlannedReceive> choose_receive() = 0;
  /// A receive has ended, and its messages are about to be added. It may unlock and lock again.
  virtual void note_receive(Lock& lock, const PlannedReceive& plan,
                            const Result<std::vector<Delivery>>& result, bool is_message_corrupt) = 0;
  /// The time of a `check_at` has come.
  virtual void note_check(SteadyTime /*time*/) {}
  /// These running jobs have lost their leases.
  virtual void interrupt(const HeldList& /*jobs*/) {}
  /// A settlement has failed, and nobody waits for its answer.
  virtual void report(const Error& error) = 0;

  // Under the lock.

  /// How many jobs or batches can run at once. With batches, call it before any other method of `advance`.
  void set_handlers(std::size_t handlers);
  bool takes_batches() const noexcept { return batching_.has_value(); }
  /// A handler is free. If it takes batches and too few jobs are ready, it begins to wait for more.
  void collect_batch();
  /// Whether the ready messages are enough for a handler.
  bool has_enough() const { return batching_ ? batching_->is_due(now()) : order_.ready() > 0; }
  /// How many jobs could start now, or 1 if a batch could.
  std::size_t startable() const;
  /// Starts the next job or batch. Requires `startable() > 0`. Returns null if its message had to return or
  /// be refused instead.
  HeldPtr take();
  /// Ends a job and settles it without sends. That may wait for other jobs, unless there is an `answer`. With
  /// `may_commit`, the calling thread runs the commit if no job is waiting for it. Unlocks.
  void finish(Lock lock, const HeldPtr& held, const Decision& decision, SettleAnswer answer = {},
              bool may_commit = false);
  /// The same for the result of `decide_all`. The jobs may have been let go.
  void finish_all(Lock lock, DecidedJobs decided, bool may_commit = false);
  /// Ends a job or batch that the program settles by itself. The leases are still extended.
  void let_go(const HeldPtr& held);
  /// Undoes `take` for a job that has not reached the program, and returns its message unseen.
  void take_back(const HeldPtr& held);
  /// Ends the job's turn, and returns whether `finish` would let its delete wait.
  bool may_delay_delete(Held& held);
  /// Sends the deletes that wait, and returns the messages that do. `keeps_lone` spares one that waits for
  /// the running jobs to end.
  void flush_window(bool keeps_lone);
  /// Returns the messages that the risk of a crash does not allow, if there are any.
  void drop_surplus();
  /// Stops receiving and starting jobs. `cause`, if it is an error, becomes the status.
  void begin_stop(const Error& cause);
  void release(const HeldList& messages);
  std::optional<PlannedReceive> begin_receive(ReceiveFor purpose, std::size_t shares = 1);
  /// Ends the wait of a receive with that of the batch that it is to fill.
  void limit_wait(PlannedReceive& plan) const;
  /// False once the worker is stopping, has no loop left, or could lose a lease by that.
  bool may_wait_for_room() const;
  void read_options_if_due(SteadyTime time);
  /// Makes sure that the timer fires no later than `at`.
  void check_at(SteadyTime at);
  /// Counts the requests that have become possible. The caller must pass them to `submit`.
  std::optional<Requests> plan();

  const WorkerProgress& progress() const noexcept { return progress_; }
  /// Every message from its arrival until its settlement is durable. That of an abandoned job is removed once
  /// it is released, while the job may still run.
  const HeldSet& held() const noexcept { return held_; }
  WorkerIntake& intake() noexcept { return intake_; }
  DispatchOrder& order() noexcept { return order_; }
  const Outbox& outbox() const noexcept { return outbox_; }
  /// It also guards the fields of a derived class, and is taken before the lease keeper's mutex.
  std::mutex& mutex() const noexcept { return mutex_; }

  // Without the lock.

  /// Decides about a batch, or about a job whose verdict has sends. It reports sends that no job can commit.
  DecidedJobs decide_all(const HeldPtr& first, const Verdict& verdict, const HandlerEnd& end);
  void submit(Requests&& requests);
  void lock_and_advance();
  /// An exception in the worker's own code stops the node, as one in any other part does.
  template <class Work>
  void contain(Work work) {
    if (!node().contain(std::move(work))) give_up();
  }
  void give_up();
  /// Makes a change under the lock, and acts on it.
  template <class Change>
  void update(Change change) {
    contain([&] {
      Lock lock(mutex_);
      change();
      advance(lock);
    });
  }
  /// Runs `task`, which may refer to the worker, unless that is gone by then.
  template <class Work>
  void call_at(SteadyTime at, Work task) {
    node().call_at(at, node::while_alive(*this, [task](WorkerDriver& self) { self.contain(task); }));
  }
  template <class Self>
  std::shared_ptr<Self> shared(this Self& self) {
    return std::static_pointer_cast<Self>(self.shared_from_this());
  }
  bool has_tokens() const noexcept { return has_tokens_; }
  NodeState& node() const noexcept { return *Access::handle(queue_)->node; }
  SteadyTime now() const noexcept { return node().core().clock().steady(); }

 private:
  class Pending;

  Requests& due() noexcept { return due_ ? *due_ : due_.emplace(); }
  std::size_t occupancy() const;
  std::size_t free_handlers() const noexcept { return handlers_ - std::min(handlers_, progress_.running); }
  void advance_later();
  void check_leases_at(SteadyTime at);
  void watch_window(SteadyTime time);
  void limit_waiting(SteadyTime time);
  void start(Requests& requests);
  void receive(const PlannedReceive& plan);
  void received(const PlannedReceive& plan, Result<std::vector<Delivery>>& result, bool is_message_corrupt);
  void read_options();
  void cancel_receives();
  bool is_outdated(const Held* held, SteadyTime time) const noexcept;
  void close_window();
  void check(SteadyTime armed_for);
  void lose(const HeldPtr& held);

  bool may_start_batch() const;
  void fill_batch(Held& first);
  void run_again(const HeldPtr& job);

  void ship(Shipment shipment);
  void committed(const Shipment& shipment, SteadyTime sent_at);
  void refused(Shipment shipment, const Error& error, SteadyTime sent_at);
  void review_wait_for_room();
  void settle_refused(const FinishedWork& work, Refusal refusal, const Error& error);

  void end_turn(Held& held) noexcept;
  void end_run(Held& first) noexcept;
  void note_outcome(Held& job, const Decision& decision) noexcept;
  void begin_settlement(const HeldPtr& held, const Decision& decision);
  void settle(const HeldPtr& held, const Decision& decision, SettleAnswer answer);
  /// Without a `fate`, the job runs again.
  void end_settlement(Held& held, std::optional<MessageFate> fate);
  void pass_fate_on(const Held& held, MessageFate fate);
  std::size_t unsent() const noexcept { return unsent_.size() + unsent_failures_.size() + outbox_.unsent(); }
  void note_delete(SteadyTime sent_at);
  void flush_deletes();
  void send_deletes(HeldList messages);
  void forget(const HeldPtr& held);
  void send_releases(const HeldList& messages);

  const Queue queue_;
  const bool extends_;
  const bool has_tokens_;

  /// Guards the fields below.
  mutable std::mutex mutex_;
  std::shared_ptr<LeaseKeeper> leases_;
  WorkerIntake intake_;
  DispatchOrder order_;
  std::optional<Batching> batching_;
  std::size_t handlers_;
  HeldSet held_{&Held::driver_position};
  WorkerProgress progress_;
  /// The deletes and the nacks that wait to share a commit.
  HeldList unsent_;
  DecidedJobs unsent_failures_;
  Outbox outbox_;
  /// For the next `plan`.
  std::optional<Requests> due_;
  /// The time of the earliest timer. One is set whenever a delete is unsent, a message with `AheadTerms`
  /// waits, a batch waits for jobs, sends wait for room, or the isolation is on.
  SteadyTime check_at_ = SteadyTime::never();
  /// A thread is submitting a receive, and afterwards begins those that have become possible.
  bool is_submitting_ = false;
};

/// Goes with the handler of a request. If an exception destroys that, the worker stops waiting for it.
class WorkerDriver::Pending {
 public:
  explicit Pending(WorkerDriver& driver) : driver_(driver.shared_from_this()) {}
  Pending(Pending&&) noexcept = default;
  Pending& operator=(Pending&&) = delete;
  ~Pending() {
    if (driver_ != nullptr && std::uncaught_exceptions() != 0) driver_->give_up();
  }

  /// Calls `work` once the request has ended. The driver lives until then.
  template <class Work>
  void end(Work work) {
    const auto driver = std::move(driver_);
    driver->contain(std::move(work));
  }

 private:
  std::shared_ptr<WorkerDriver> driver_;
};

}  // namespace peerq::detail
