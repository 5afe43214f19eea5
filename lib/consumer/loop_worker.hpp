#pragma once
// The worker behind the loops of C and Python. Each loop is a slot, which asks for its next job, and settles
// that job by any call it likes. Nothing here calls the program, except to answer it.
//
// A loop that finds no message held makes a receive of its own, and only that one waits. So a loop that has
// ended leaves no long poll behind. Without a window, a loop that comes straight back after each delete
// receives its next message together with that delete, so that they share a commit.

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <memory>
#include <optional>
#include <stop_token>
#include <vector>

#include "consumer/driver.hpp"

namespace peerq::detail {

struct LoopOptions {
  /// How long `next` waits for a message.
  Milliseconds wait{0};
  /// See `receive_for_consumer`.
  bool may_wait_longer = false;
  /// The loop does nothing between two jobs.
  bool is_worker = false;
};

/// Its fields are guarded by the mutex of its worker.
struct JobLoop {
  const LoopOptions options;
  /// It is a slot from its first `next` until `end_loop`, which may come first.
  bool is_slot = false;
  bool has_ended = false;
  /// Its last job, or the first of its last batch. It may have ended.
  HeldPtr job = {};
  /// When its last delete ended, until it asks again.
  std::optional<SteadyTime> erased_at = {};
  /// It last asked soon after a delete, so it would have found a message that was received with it.
  bool is_prompt = false;
  /// Such a receive is in flight.
  bool is_receiving = false;
};
using LoopPtr = std::shared_ptr<JobLoop>;

class LoopWorker;

/// The lease of `held` is extended until the caller tells the worker's `leases` to forget it. Both are null
/// if no message has arrived in time.
struct LoopJob {
  HeldPtr held;
  std::shared_ptr<LoopWorker> worker;
  /// The other jobs of its batch.
  HeldList companions = {};
};

/// **Thread** any. Answers run on any thread, possibly inside the call.
class LoopWorker final : public WorkerDriver {
 public:
  using Clock = std::chrono::steady_clock;

  LoopWorker(Queue queue, const WorkerOptions& options);

  /// Ends the loop's last job, and answers with its next one.
  void next(const LoopPtr& loop, std::stop_token stop, UniqueFunction<void(Result<LoopJob>)> answer);
  /// Deletes a message, which need not be the loop's job.
  void erase(const LoopPtr& loop, const Delivery& delivery, SettleAnswer answer);
  /// Returns whether the message will be deleted in a batch, or was settled by its job. Otherwise the caller
  /// must call `erase`.
  bool erase_later(const LoopPtr& loop, const Delivery& delivery);
  /// Ends the loop's job or batch, which `first` began, as a `Consumer` does when a handler has returned
  /// `outcome`. It does not wait for the settlements. Their errors are logged, and a flush waits for them.
  /// **Errors** invalid_argument if the loop has ended that job or taken another, or if one `is_unclaimed`;
  /// the error that stopped the worker.
  Error complete(const LoopPtr& loop, const Delivery& first, Outcome outcome);
  /// Releases a job that has not reached the program, or the batch that it begins. False if the caller must
  /// do so.
  bool give_back(const HeldPtr& job);
  /// Ends the loop's last job and its slot, and flushes.
  void end_loop(JobLoop& loop);

  /// Starts to send the deletes and to return the messages that wait. `keeps_lone` is as for `flush_window`.
  /// Returns whether any of that is in flight. Nothing is received meanwhile.
  bool flush(bool keeps_lone = true);
  /// Flushes for good. The loops get `closed`.
  void stop();
  /// Runs `task` when no flush is in flight.
  void after_flush(Task task);
  /// Waits for a flush, but only until it is `settlement_patience` old (S93).
  void await_flush(Clock::time_point deadline);

 private:
  /// A call of `next`.
  struct Taker {
    /// The timer alone would not keep the worker alive.
    std::shared_ptr<LoopWorker> worker;
    LoopPtr loop;
    SteadyTime until;
    std::stop_token stop;
    UniqueFunction<void(Result<LoopJob>)> answer;
    /// It has a receive of its own, and gets no job before that has ended.
    bool is_receiving = false;
    /// That receive has just ended.
    bool has_received = false;
    /// It has found the queue empty, but the sends of other jobs may yet fill it.
    bool awaits_sends = false;
    std::optional<Result<LoopJob>> result = {};
  };
  using TakerPtr = std::shared_ptr<Taker>;

  void advance(Lock& lock) override;
  std::optional<PlannedReceive> choose_receive() override;
  void note_receive(Lock& lock, const PlannedReceive& plan, const Result<std::vector<Delivery>>& result,
                    bool is_message_corrupt) override;
  void note_check(SteadyTime time) override;
  void report(const Error& error) override;

  void count_handlers();
  void serve(Taker& taker);
  void hand_over(Taker& taker, const HeldPtr& job);
  bool is_working(const Held& job) const;
  bool is_job_of(const JobLoop& loop, const Delivery& delivery) const noexcept;
  void end_job_of(JobLoop& loop);
  bool is_flushing() const;
  bool begin_flush(bool keeps_lone);

  std::size_t loops_ = 0;
  /// In the order of their calls.
  std::vector<TakerPtr> takers_;
  /// Loops whose deletes may be joined by a receive.
  std::vector<LoopPtr> erasing_;
  /// No loop has asked for a job since the last flush, so the window is not refilled.
  bool is_flushed_ = false;
  SteadyTime flushed_at_;
  /// Set from a flush until nothing is in flight, to when `await_flush` gives up.
  std::optional<Clock::time_point> flush_deadline_;
  std::vector<Task> after_flush_;
  std::condition_variable flushed_;
};

}  // namespace peerq::detail
