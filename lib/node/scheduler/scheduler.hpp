#pragma once
// This folder decides which thread runs a shard's code and when, and holds what the shards of a store share:
// the log writer, the lock on the tables and the disk budget. A *strand* lets one thread at a time run a
// shard's components, and one such run is a *step*. lib/node/loop creates the strands and submits requests to
// them, and the shards' components use the shared objects during their steps. The `Scheduler` has no thread
// of its own: it runs on the threads of callers, on the network's thread and on the executor's lanes.
//
// Each strand counts its *arrivals*: how often it has been asked for a step since it was last free. The
// thread that raises this count from 0 *holds* the strand. It runs the steps of that strand, and of any free
// strands that those steps wake. This sequence of steps is a *round*. Other threads run other strands
// meanwhile, and no thread ever waits for a strand.
//
// At the end of a round, the thread starts the log writer's next commit if one is due, completes the finished
// requests, and forwards requests to other peers. The commit normally runs on the executor's writer lane. A
// caller that blocks for its result may run the commit itself, so that a lone send needs no thread switch.
//
// The strands of one store form a *group*. The group joins the scheduler when the store has recovered, and
// leaves when the store is shut down. A round stays within one group. When a store closes, a dedicated
// *closing strand* takes over all other strands of the group, and runs their steps from then on.
//
// The thread that has run a commit also applies the committed entries. If another thread applied them, the
// next commit could start sooner, but on two cores waking that thread costs as much time as it saves.

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "call/inline.hpp"
#include "node/scheduler/forward_queue.hpp"
#include "node/scheduler/storage_monitor.hpp"
#include "node/scheduler/strand.hpp"

namespace peerq::node {

/// The strands of one store, together with the store's shared components that the scheduler drives during a
/// round.
class StrandGroup {
 public:
  StrandGroup(Scheduler& own_scheduler, const NodeResources& resources, Lifecycle& life, LogWriter& writer,
              StorageMonitor& storage, ForwardQueue& forwards) noexcept
      : scheduler(own_scheduler),
        lanes(resources.lanes()),
        life_(life),
        writer_(writer),
        storage_(storage),
        forwards_(forwards) {}

  // Call the following methods before the group joins the scheduler.

  /// Adds a strand. The strand that is added last is the closing strand. If the strand runs a shard, it gets
  /// a step whenever that shard's writes have been committed.
  void add(Strand& strand) { strands_.push_back(&strand); }
  /// Sets the object that the group's tasks keep alive.
  void set_owner(std::weak_ptr<void> owner) noexcept { owner_ = std::move(owner); }
  /// Holds all strands, so that posted requests and tasks wait until `Scheduler::join`.
  void hold_all();

  // Call the following methods on a strand.

  /// Whether the closing strand has taken over all other strands.
  bool holds_all() const noexcept;
  /// Runs one step of each of the other strands. Only the closing strand calls this, once `holds_all` is
  /// true.
  void step_all(Round& round);
  std::shared_ptr<void> keep_alive() const { return owner_.lock(); }
  bool has_joined() const noexcept { return has_joined_.load(std::memory_order_relaxed); }

  Scheduler& scheduler;
  port::Executor& lanes;

 private:
  friend class Scheduler;

  Lifecycle& life_;
  LogWriter& writer_;
  StorageMonitor& storage_;
  ForwardQueue& forwards_;
  std::weak_ptr<void> owner_;
  std::vector<Strand*> strands_;
  std::atomic<bool> has_joined_{false};

  /// The group has a single timer, so that strands that are due together run in one round. `armed_at_` is the
  /// earliest time at which a strand or a commit is due. It changes only under `timer_mutex_`.
  std::mutex timer_mutex_;
  std::atomic<SteadyTime> armed_at_{SteadyTime::never()};
  /// A counter on which `Scheduler::await_closed` waits. While the store closes, it rises whenever a commit
  /// or offloaded work ends.
  std::atomic<std::uint32_t> progress_{0};
};

/// Each node has one scheduler. **Thread** any thread that holds no strand, except where noted.
class Scheduler {
 public:
  explicit Scheduler(const Environment& environment) noexcept
      : executor_(environment.executor), clock_(environment.clock) {}

  /// Registers the group and runs the first step of each of its strands. Call `StrandGroup::hold_all` first.
  void join(StrandGroup& group);
  /// Unregisters a group whose store has been released. Does nothing if the group has not joined.
  void leave(const StrandGroup& group) noexcept;

  /// Causes a step of the strand. The calling thread may run that step itself.
  void poke(Strand& strand) { run(Runner::submitter, {&strand}, nullptr); }
  /// Causes a step of each strand, in one round. The strands must belong to the same group.
  void poke(std::span<Strand* const> strands);
  /// Causes a step on the core lane of the strand's group.
  void poke_on_lane(Strand& strand) { run(Runner::poster, {&strand}, nullptr); }
  /// Causes a step on behalf of a thread that serves many stores, such as the network's thread. As long as
  /// that thread spends little of its time in steps, it runs the step itself, which saves a thread switch.
  /// Otherwise this acts like `poke_on_lane`.
  void poke_if_light(Strand& strand);
  /// Causes a step of the first strand of every group but `except`.
  void poke_groups(const StrandGroup* except = nullptr);

  /// Posts a request and causes a step. The step may be deferred until the commit in progress or the open
  /// `SubmitBatch` has ended.
  void submit(Strand& strand, RequestPointer request);
  /// Posts the request of a caller that is about to block. The calling thread runs as many of the request's
  /// steps and commits as it can.
  void begin_call(Strand& strand, const RequestPointer& request);
  /// Blocks until the request is finished.
  PEERQ_INLINE void await(Request& request) {
    if (!request.finished()) await_unfinished(request);
  }
  /// Blocks until `word` is not 0.
  void await_word(std::atomic<std::uint32_t>& word);

  /// Makes the group refuse new requests, and lets its closing strand take over the other strands.
  void begin_closing(StrandGroup& group);
  /// Blocks until the group's store is closed. Returns false if `deadline` passes first.
  bool await_closed(StrandGroup& group, SteadyTime deadline);
  /// Runs the group's closing strand on the calling thread, unless another thread is running it. Call this
  /// after the group's lanes have been stopped.
  void run_stopped(StrandGroup& group) { run(Runner::stopped, {group.strands_.back()}, nullptr); }

  // Call the following methods on a strand.

  /// Wakes `await_closed`, which then runs another step.
  void note_progress(StrandGroup& group);
  /// Makes the group's timer fire at `at` or earlier.
  void arm(StrandGroup& group, SteadyTime at);

 private:
  /// Says who runs a round. A `caller` waits for a result, and a `submitter` does not. A `poster` leaves all
  /// steps to the core lane. `lane` is a task of the executor. `stopped` is any thread that runs a round
  /// after the lanes have been stopped.
  enum class Runner : std::uint8_t { caller, submitter, poster, lane, stopped };

  static bool push(Strand& strand, RequestPointer request);
  static bool suits_writer(const Strand& strand, const Request& request);
  void poke_on_writer(Strand& strand);
  void await_unfinished(Request& request);
  void submit_in_batch(Strand& strand, RequestPointer request);
  void run(Runner runner, Round::Turn first, const Request* own);
  bool finish(StrandGroup& group, Runner runner, Round& round);
  void take_turn(Runner runner, Round& round, Round::Turn turn);
  static bool may_step(Runner runner, const Round& round, Round::Turn turn);
  bool start_commit(StrandGroup& group);
  void gather(StrandGroup& group, Runner runner);
  bool commit(StrandGroup& group, Runner runner);
  void post_commit(StrandGroup& group);
  void on_timer(StrandGroup& group, SteadyTime at);

  /// The executor on which callers wait, and which completes the requests of all groups.
  const std::shared_ptr<port::Executor> executor_;
  const std::shared_ptr<const port::Clock> clock_;

  /// `poke_if_light` may spend a quarter of the elapsed time in steps. Each step advances this field by four
  /// times the step's duration, so a value in the future means that the steps have used more than their
  /// quarter. Updates are not synchronized, but a lost update only allows a few more steps.
  std::atomic<SteadyTime> light_steps_paid_at_{SteadyTime()};
  /// Until this time, `poke_if_light` leaves all steps to the lanes.
  std::atomic<SteadyTime> heavy_until_{SteadyTime()};

  std::mutex mutex_;
  /// The groups, in the order in which they joined. Locking a group's weak pointer keeps the group's owner
  /// alive.
  std::vector<std::pair<const StrandGroup*, std::weak_ptr<StrandGroup>>> groups_;
};

}  // namespace peerq::node
