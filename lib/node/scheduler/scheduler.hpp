#pragma once
// Runs the steps of a node's strands, without a thread of its own.
//
// The thread that raises a strand's arrival count from 0 holds it, and runs its steps and those of the free
// strands that they wake. That is a round. Other threads run other strands meanwhile, and none ever waits for
// a strand. At the end of a round the thread starts the group commit if it is due, and completes and forwards
// requests. A blocked caller may also run the commit, so that a lone send needs no thread switch.
//
// The strands of one store form a group, which joins the scheduler when the store has recovered and leaves
// when it is shut. A round stays within one group. When a store closes, each of its strands is surrendered to
// its closing strand, which then runs all their steps.
//
// The thread that has committed also applies the entries. Passing them to another thread would keep the disk
// busy, but on two cores the wake-up costs as much as that gains.

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "call/inline.hpp"
#include "scheduler/forward_queue.hpp"
#include "scheduler/storage_monitor.hpp"
#include "scheduler/strand.hpp"

namespace peerq::node {

/// The strands of one store, and the store's parts that their rounds drive.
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

  // Before the group joins.

  /// The strand that is added last is the closing strand. That of a shard is woken by the shard's commits.
  void add(Strand& strand) { strands_.push_back(&strand); }
  /// Tasks keep `owner` alive.
  void set_owner(std::weak_ptr<void> owner) noexcept { owner_ = std::move(owner); }
  /// Holds all strands, so that what is posted waits for `Scheduler::join`.
  void hold_all();

  // On a strand.

  /// For the closing strand: whether it holds all the others.
  bool holds_all() const noexcept;
  /// For the closing strand: runs one step of each of them.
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
  /// Whether each of these lanes has a task of `Scheduler::post_pickup` that has not begun.
  std::atomic<bool> has_writer_pickup_{false};
  std::atomic<bool> has_core_pickup_{false};

  /// The group has one timer, so that strands that are due together run in one round. It is set, under the
  /// mutex, for the earliest strand or commit.
  std::mutex timer_mutex_;
  std::atomic<SteadyTime> armed_at_{SteadyTime::never()};
  /// Rises while the store closes, whenever a write or offloaded work ends.
  std::atomic<std::uint32_t> progress_{0};
};

/// One for each node. **Thread** any that holds no strand, except where noted.
class Scheduler {
 public:
  explicit Scheduler(const Environment& environment) noexcept
      : executor_(environment.executor), clock_(environment.clock) {}

  /// After `StrandGroup::hold_all`: runs the first step of each of the group's strands.
  void join(StrandGroup& group);
  /// The group's store was released. Does nothing if the group has not joined.
  void leave(const StrandGroup& group) noexcept;

  /// Causes a step.
  void poke(Strand& strand) { run(Runner::submitter, {&strand}, nullptr); }
  /// Causes a step of each strand, in one round. They must be of one group.
  void poke(std::span<Strand* const> strands);
  /// Causes a step on the core lane of the strand's group.
  void poke_on_lane(Strand& strand) { run(Runner::poster, {&strand}, nullptr); }
  /// For a thread that serves many stores, such as that of the network. It runs the step itself while such
  /// steps take little of its time, which saves a thread switch. Otherwise it is like `poke_on_lane`.
  void poke_if_light(Strand& strand);
  /// Causes a step of the first strand of every group but `except`.
  void poke_groups(const StrandGroup* except = nullptr);

  /// Posts a request and causes a step, now or when the commit in progress or the `SubmitBatch` has ended.
  void submit(Strand& strand, RequestPointer request);
  /// As `submit`, for a thread that may run no step. Returns whether it must call `post_pickup`, which it
  /// can do once for several requests.
  static bool leave_for_pickup(Strand& strand, RequestPointer request);
  /// Makes one of the group's lanes run the steps for those requests.
  void post_pickup(StrandGroup& group);
  /// Posts the request of a caller that is about to block, and does the work that this thread can do for it.
  void begin_call(Strand& strand, const RequestPointer& request);
  /// Blocks until the request is finished.
  PEERQ_INLINE void await(Request& request) {
    if (!request.finished()) await_unfinished(request);
  }
  /// Blocks until `word` is not 0.
  void await_word(std::atomic<std::uint32_t>& word);

  /// Refuses the group's new requests and lets its closing strand take over.
  void begin_closing(StrandGroup& group);
  /// Blocks until the group's store is closed; false at `deadline`.
  bool await_closed(StrandGroup& group, SteadyTime deadline);
  /// After the group's lanes were stopped: runs its closing strand on this thread, unless another one is
  /// running it.
  void run_stopped(StrandGroup& group) { run(Runner::stopped, {group.strands_.back()}, nullptr); }

  // On a strand.

  /// Wakes `await_closed`, which then runs another step.
  void note_progress(StrandGroup& group);
  /// The group's timer fires at `at` or earlier.
  void arm(StrandGroup& group, SteadyTime at);

 private:
  /// The kind of thread that runs a round.
  enum class Runner : std::uint8_t { caller, submitter, poster, lane, stopped };

  static bool push(Strand& strand, RequestPointer request);
  void await_unfinished(Request& request);
  void pick_up(StrandGroup& group, Runner runner, Round& round);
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

  /// Callers wait on it, and it completes the requests of all groups.
  const std::shared_ptr<port::Executor> executor_;
  const std::shared_ptr<const port::Clock> clock_;

  /// When the time that `poke_if_light` has spent in steps will be within its share again. A lost update only
  /// makes that share a little larger.
  std::atomic<SteadyTime> light_steps_paid_at_{SteadyTime()};
  /// Until then it runs no step.
  std::atomic<SteadyTime> heavy_until_{SteadyTime()};

  std::mutex mutex_;
  /// In the order in which they joined. Each pointer shares the ownership of its group's owner.
  std::vector<std::pair<const StrandGroup*, std::weak_ptr<StrandGroup>>> groups_;
};

}  // namespace peerq::node
