#pragma once
// Runs a node's steps one at a time, without a thread of its own.
//
// Whoever raises `arrivals_` from 0 holds the strand, and runs steps until nothing new has arrived. User code
// and blocking calls never run on the strand: requests are completed and forwarded after it is released. A
// blocked caller may also commit the log, so that a lone send needs no thread switch.

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>

#include "node/context.hpp"
#include "node/disk/log_writer.hpp"
#include "node/routing/forward_queue.hpp"

namespace peerq::node {

/// What a strand runs. Tasks that the strand posts keep it alive.
class Stepper : public std::enable_shared_from_this<Stepper> {
 public:
  virtual ~Stepper() = default;

  /// `executor_stopped`: no task will run any more, so everything has to end now.
  virtual void step(bool executor_stopped) = 0;
};

class Strand {
 public:
  Strand(Stepper& stepper, Context& context, LogWriter& writer) noexcept
      : stepper_(stepper), context_(context), writer_(writer) {}

  // From any thread.

  /// Causes a step.
  void poke() { run(Runner::submitter, nullptr); }
  /// Puts a request or a task into the mailbox and causes a step.
  template <class Item>
  void post(Item item) {
    mailbox_.push(std::move(item));
    poke();
  }
  /// Posts a request and blocks until it is finished.
  void call(const RequestPointer& request);
  /// Blocks until `word` is not 0.
  void await_word(std::atomic<std::uint32_t>& word);
  /// Blocks until the node is closed; false at `deadline`.
  bool await_closed(SteadyTime deadline);
  /// After the executor was stopped: runs a last step on this thread.
  void stop();

  /// Holds the strand for recovery, so that what is posted meanwhile waits for `start`.
  void hold_for_start() noexcept { arrivals_.fetch_add(1, std::memory_order_acquire); }
  void start();

  // On the strand.

  Mailbox& mailbox() noexcept { return mailbox_; }
  ForwardQueue& forward_queue() noexcept { return forward_queue_; }
  /// Causes another step after this one.
  void run_again() noexcept { arrivals_.fetch_add(1, std::memory_order_relaxed); }
  /// Causes a step at `at`, unless an earlier one is scheduled.
  void arm(SteadyTime at);
  /// Causes `LogWriter::commit` to be called once the strand is released.
  void commit_after_step() noexcept { must_commit_ = true; }
  /// Wakes `await_closed`, which then runs another step.
  void note_progress();
  /// Keeps the node alive in a task.
  std::shared_ptr<Stepper> keep_alive() const { return stepper_.shared_from_this(); }

  /// Runs `work`, which may block, on another lane, and then `then` with its result on the strand.
  template <class Work, class Then>
  void offload(port::Lane lane, Work work, Then then) {
    ++offloaded_;
    context_.executor->post(lane, [this, alive = keep_alive(), work = std::optional(std::move(work)),
                                   then = std::move(then)]() mutable {
      auto result = (*work)();
      work.reset();
      post(Task([this, result = std::move(result), then = std::move(then)]() mutable {
        --offloaded_;
        note_progress();
        then(std::move(result));
      }));
    });
  }
  /// Whether offloaded work may still use the store.
  bool has_offloaded() const noexcept { return offloaded_ > 0; }

 private:
  /// The kind of thread that runs the steps.
  enum class Runner : std::uint8_t { caller, submitter, core_lane, writer_lane, stopped };

  void run(Runner runner, const Request* own);
  bool enter(Runner runner);
  bool hold(Runner runner);
  void resume(Runner runner);
  void pass_to_core_lane();
  void post_commit();

  Stepper& stepper_;
  Context& context_;
  LogWriter& writer_;
  Mailbox mailbox_;
  ForwardQueue forward_queue_;
  /// How many arrivals the holder has not seen; 0 = the strand is free.
  std::atomic<std::uint32_t> arrivals_{0};
  bool must_commit_ = false;
  int offloaded_ = 0;
  SteadyTime armed_at_ = SteadyTime::never();
  std::atomic<bool> timer_fired_{false};
  /// Rises while the node closes, whenever a write or offloaded work ends.
  std::atomic<std::uint32_t> progress_{0};
};

}  // namespace peerq::node
