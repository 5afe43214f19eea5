#pragma once
// A strand lets one thread at a time use a shard's components. It has a mailbox and a timer but no thread:
// the `Scheduler` runs its steps. scheduler.hpp explains the terms.

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "call/completion.hpp"
#include "node/scheduler/mailbox.hpp"

namespace peerq::node {

class Scheduler;
class Strand;
class StrandGroup;

/// The work that a thread must do before it leaves the scheduler: the steps that are due, and the requests to
/// complete. Each step that is due is queued as a *turn* of its strand.
class Round {
 public:
  struct Turn {
    Strand* strand = nullptr;
    /// True if the thread already holds the strand.
    bool is_held = false;
    /// True if the strand has already had a step in this round.
    bool is_repeat = false;
  };

  /// Queues a turn. If the strand already has a waiting turn, merges the two instead.
  void add(Turn turn) {
    for (std::size_t i = next_; i < turns_.size(); ++i) {
      if (turns_[i].strand != turn.strand) continue;
      turns_[i].is_held = turns_[i].is_held || turn.is_held;
      return;
    }
    turns_.push_back(turn);
  }
  bool empty() const noexcept { return next_ == turns_.size(); }
  Turn take() noexcept { return turns_[next_++]; }

  /// The finished requests. They are completed once the thread no longer holds a strand.
  Done done;
  /// The strand whose `spare_list_` has lent its memory to `done` in order to save an allocation, or null.
  Strand* lender = nullptr;
  /// The time at which the latest step of a shard began.
  SteadyTime now;
  std::size_t steps = 0;

 private:
  std::vector<Turn> turns_;
  std::size_t next_ = 0;
};

/// The interface of the code that a strand runs in each step.
class Stepper {
 public:
  virtual ~Stepper() = default;
  /// Runs one step. It must neither block nor run user code.
  virtual void step(Round& round) = 0;
};

class Strand {
 public:
  /// All strands of a group must exist before the group joins the scheduler. If the strand runs a shard,
  /// `shard` is that shard's id in the store.
  Strand(StrandGroup& group, Stepper& stepper, std::optional<ShardId> shard = {});

  /// Puts a request or a task into the mailbox and causes a step. **Thread** any thread that holds no strand.
  template <class Item>
  void post(Item item) {
    mailbox_.push(std::move(item));
    poke();
  }
  /// Any thread may push an item into the mailbox, and must then cause a step.
  Mailbox& mailbox() noexcept { return mailbox_; }

  /// Whether the calling thread may use the strand's components; meant for assertions. Any thread may use
  /// them before the group has joined the scheduler. The closing strand may use them once it has taken this
  /// strand over.
  bool is_current() const noexcept;

  // Call the following methods on the strand.

  /// After this step, runs `task` on the strand `to`, which may be this strand. Tasks for one strand keep
  /// their order.
  void send(Strand& to, Task task) {
    PEERQ_ASSERT(is_current() && &to.group_ == &group_);
    unsent_.emplace_back(&to, std::move(task));
  }
  /// Puts the tasks that `send` has collected into the mailboxes of their target strands.
  void deliver(Round& round);
  void drop_unsent() noexcept { unsent_.clear(); }
  /// Causes another step after this one.
  void run_again() noexcept { runs_again_ = true; }
  /// Causes a step at `at`, unless an earlier one is scheduled.
  void arm(SteadyTime at);
  /// Returns a pointer that a task holds to keep the strand and its store alive.
  std::shared_ptr<void> keep_alive() const;

  /// Runs `work`, which may block, on `lane`. Afterwards calls `then` on this strand, with the result of
  /// `work`.
  template <class Work, class Then>
  void offload(port::Lane lane, Work work, Then then) {
    PEERQ_ASSERT(is_current());
    ++offloaded_;
    lanes_.post(lane, [this, alive = keep_alive(), work = std::optional(std::move(work)),
                       then = std::move(then)]() mutable {
      auto result = (*work)();
      work.reset();
      post(Task([this, result = std::move(result), then = std::move(then)]() mutable {
        end_offload();
        then(std::move(result));
      }));
    });
  }
  /// Whether offloaded work may still use the store.
  bool has_offloaded() const noexcept { return offloaded_ > 0; }

 private:
  friend class Scheduler;
  friend class StrandGroup;

  void poke();
  void step(Round& round);
  void lend_list(Round& round) noexcept;
  void take_back_list(Round& round) noexcept;
  void end_offload();

  StrandGroup& group_;
  port::Executor& lanes_;
  Stepper& stepper_;
  const std::optional<ShardId> shard_;
  Mailbox mailbox_;
  /// The number of arrivals (requests for a step) since the strand was last free; 0 means that it is free.
  /// The thread that raises the count from 0 holds the strand, and only the holder resets the count. After an
  /// exception the strand stays held.
  std::atomic<std::uint32_t> arrivals_{0};
  /// While a commit is in progress, most small sends wait in the mailbox without causing a step (see
  /// `Scheduler::push`). This field counts those sends, so that one in every `sends_per_step` does cause a
  /// step.
  std::atomic<std::uint32_t> deferred_{1};
  std::atomic<SteadyTime> due_at_{SteadyTime::never()};
  /// True once the closing strand holds this strand permanently. `arrivals_` is then never reset again.
  std::atomic<bool> is_surrendered_{false};
  /// The thread that is running a step of this strand, if any. Steps of one strand neither overlap nor nest.
  std::atomic<std::thread::id> stepping_on_{};
  /// An empty list whose memory the strand lends to `Round::done`, to save allocations. `is_list_lent_` is
  /// true while a round has the list. A thread may borrow the list only while it holds the strand. It returns
  /// the list at the end of its round, even if it has released the strand by then.
  Done spare_list_;
  std::atomic<bool> is_list_lent_{false};
  /// The tasks that `send` has collected. Only the strand's holder uses this field and the fields below.
  std::vector<std::pair<Strand*, Task>> unsent_;
  bool runs_again_ = false;
  /// The number of calls of `offload` whose results have not come back to the strand yet.
  int offloaded_ = 0;
};

}  // namespace peerq::node
