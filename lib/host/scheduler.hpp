#pragma once
// Runs the steps of a node's strands, without a thread of its own.
//
// The thread that raises a strand's arrival count from 0 holds it, and runs its steps and those of the free
// strands that they wake. That is a round. Other threads run other strands meanwhile, and none ever waits for
// a strand. At the end of a round the thread starts the group commit if it is due, and completes and forwards
// requests. A blocked caller may also run the commit, so that a lone send needs no thread switch.
//
// When the node closes, each strand is surrendered to the closing strand, which then runs all their steps.

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "host/forward_queue.hpp"
#include "host/storage_monitor.hpp"
#include "host/strand.hpp"

namespace peerq::node {

/// **Thread** any that holds no strand, except where noted.
class Scheduler {
 public:
  Scheduler(const Environment& environment, Lifecycle& life, LogWriter& writer, StorageMonitor& storage,
            ForwardQueue& forwards) noexcept
      : executor_(*environment.executor),
        clock_(*environment.clock),
        life_(life),
        writer_(writer),
        storage_(storage),
        forwards_(forwards) {}

  /// The strand that is added last is the closing strand. That of a shard is woken by the shard's commits.
  void add(Strand& strand, std::optional<ShardId> shard);
  /// Before the first step. Tasks keep `owner` alive.
  void set_owner(std::weak_ptr<void> owner) noexcept { owner_ = std::move(owner); }
  /// Holds all strands, so that what is posted waits for `start`.
  void hold_all();
  /// Runs the first step of every strand.
  void start();

  /// Causes a step.
  void poke(Strand& strand) { run(Runner::submitter, {&strand}, nullptr); }
  /// Causes a step of each strand, in one round.
  void poke(std::span<Strand* const> strands);
  /// The same, but the core lane runs the steps.
  void poke_on_lane(std::span<Strand* const> strands);
  /// Posts a request and causes a step, now or when the commit in progress has ended.
  void submit(Strand& strand, RequestPointer request);
  /// Posts a request and blocks until it is finished.
  void call(Strand& strand, const RequestPointer& request);
  /// As `call`, but returns as soon as this thread has nothing to do for the request.
  void begin_call(Strand& strand, const RequestPointer& request);
  /// Blocks until `word` is not 0.
  void await_word(std::atomic<std::uint32_t>& word);

  /// Refuses new requests and lets the closing strand take over.
  void begin_closing();
  /// Blocks until the node is closed; false at `deadline`.
  bool await_closed(SteadyTime deadline);
  /// After the executor was stopped: runs the closing strand on this thread, unless another one is running
  /// it.
  void run_stopped() { run(Runner::stopped, {strands_.back()}, nullptr); }

  // On a strand.

  /// For the closing strand: whether it holds all the others.
  bool holds_all() const noexcept;
  /// For the closing strand: runs one step of each of them.
  void step_all(Round& round);
  /// Wakes `await_closed`, which then runs another step.
  void note_progress();
  /// The timer fires at `at` or earlier.
  void arm(SteadyTime at);
  std::shared_ptr<void> keep_alive() const { return owner_.lock(); }
  port::Executor& executor() const noexcept { return executor_; }

 private:
  /// The kind of thread that runs a round.
  enum class Runner : std::uint8_t { caller, submitter, poster, lane, stopped };

  void run(Runner runner, Round::Turn first, const Request* own);
  bool finish(Runner runner, Round& round);
  void take_turn(Runner runner, Round& round, Round::Turn turn);
  bool may_step(Runner runner, const Round& round, Round::Turn turn) const;
  bool start_commit();
  void gather(Runner runner);
  bool commit(Runner runner);
  void post_commit();
  void on_timer(SteadyTime at);

  port::Executor& executor_;
  const port::Clock& clock_;
  Lifecycle& life_;
  LogWriter& writer_;
  StorageMonitor& storage_;
  ForwardQueue& forwards_;
  std::weak_ptr<void> owner_;
  std::vector<Strand*> strands_;
  std::vector<std::pair<ShardId, Strand*>> shards_;
  /// The executor has one timer. It is armed, under the mutex, for the earliest strand or commit.
  std::mutex timer_mutex_;
  std::atomic<SteadyTime> armed_at_{SteadyTime::never()};
  /// Rises while the node closes, whenever a write or offloaded work ends.
  std::atomic<std::uint32_t> progress_{0};
};

}  // namespace peerq::node
