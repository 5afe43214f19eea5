#pragma once
// Decides how many messages a worker asks for, and on what terms they may wait.
//
// It asks for one message for each slot, and for those of its `ReceiveWindow`. While its `Isolation` is on,
// it holds one message at a time.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <utility>

#include "api/queue/receive.hpp"
#include "consumer/batching.hpp"
#include "consumer/dispatch_order.hpp"
#include "consumer/isolation.hpp"
#include "consumer/receive_window.hpp"

namespace peerq::detail {

/// As in `ConsumerOptions`.
struct WorkerOptions {
  std::optional<std::uint32_t> prefetch = {};
  std::optional<Milliseconds> visibility_timeout = {};
  bool extend = true;
  bool isolate_last_attempts = true;
  /// Set if the handlers take batches.
  std::optional<BatchLimits> batches = {};

  friend bool operator==(const WorkerOptions&, const WorkerOptions&) = default;
};

/// Whom a receive is for.
enum class ReceiveFor : std::uint8_t {
  handlers,     ///< The free handlers of a `Consumer`, and its window. It waits for a message.
  one_loop,     ///< A loop that is asking for its next job. It waits as long as that loop does.
  loops,        ///< The loops that are asking, and their window. It does not wait.
  prompt_loop,  ///< A loop that is deleting its job, and is expected to come back. It does not wait.
};

struct PlannedReceive : WorkerReceive {
  ReceiveFor purpose = ReceiveFor::handlers;
  /// No handler was free for the messages from this position on.
  std::size_t ahead_from = 0;
  Overtakes::Mark mark = 0;
  bool fills_window = false;
  /// The loop or the call that it is for.
  std::shared_ptr<void> asker = {};
};

/// **Thread** one at a time: guarded by its driver's mutex.
class WorkerIntake {
 public:
  /// Loops have no fixed `concurrency`.
  WorkerIntake(const Queue& queue, const WorkerOptions& options, std::optional<std::size_t> concurrency);

  ReceiveWindow& window() noexcept { return window_; }
  const ReceiveWindow& window() const noexcept { return window_; }
  Isolation& isolation() noexcept { return isolation_; }
  const Isolation& isolation() const noexcept { return isolation_; }

  /// How many jobs can run at once. With batches, that changes with the sizes of those that run.
  std::size_t slots() const noexcept { return slots_; }
  void set_slots(std::size_t slots) noexcept { slots_ = slots; }

  /// The next receive, or none if there is no capacity. `held` messages of `groups` FIFO groups are in the
  /// worker, and this is the first of `shares` receives that divide the free slots among them.
  std::optional<PlannedReceive> begin_receive(ReceiveFor purpose, std::size_t held, std::size_t groups,
                                              std::size_t shares);
  /// `held` are the messages from before.
  void end_receive(const PlannedReceive& plan, std::span<const Delivery> arrived, const HeldSet& held,
                   SteadyTime now);
  /// The terms on which a message of this receive waits, unless it may wait as long as it takes. `has_slot`:
  /// a slot is free for it now.
  std::optional<AheadTerms> terms_of(const PlannedReceive& plan, std::size_t position,
                                     const Delivery& delivery, bool has_slot, SteadyTime now) const noexcept;
  /// How many of the first messages of this receive may start. A FIFO group cannot deliver while the worker
  /// holds its job, so a message of another level that is received ahead could pass the group's next one
  /// (S26).
  std::size_t count_in_order(const PlannedReceive& plan, std::span<const Delivery> arrived,
                             const HeldSet& held) const;
  std::size_t receives() const noexcept { return receives_; }
  /// A receive for `ReceiveFor::loops` is in flight. There is at most one, and it ends with the next commit.
  bool is_refilling() const noexcept { return is_refilling_; }
  /// Stopping the returned source cancels the receives now in flight, and no later ones.
  std::stop_source take_cancellation() { return std::exchange(cancellation_, std::stop_source()); }

  /// How many messages the worker should hold or request now.
  std::size_t wanted() const noexcept { return with_slots(window_.size()); }
  /// How many messages may have reached a handler whose settlements are not durable.
  std::size_t undeleted_max() const noexcept { return with_slots(window_.undeleted_max()); }
  /// More is held or requested than the risk of a crash allows. No job may start.
  bool has_surplus(std::size_t held) const noexcept {
    return held + requested_ > with_slots(window_.tolerated());
  }

  /// Whether the queue's options should now be read for the window; at most once a second.
  bool should_read_options(SteadyTime now) noexcept {
    return (always_reads_options_ || window_.needs_options()) && window_.begin_read(now);
  }

 private:
  std::size_t with_slots(std::size_t more) const noexcept { return isolation_.is_on() ? 1 : slots_ + more; }

  const std::optional<Milliseconds> visibility_timeout_;
  const bool fifo_;
  const bool takes_batches_;
  const bool always_reads_options_;

  std::size_t slots_;
  /// Receives in flight. Each `begin_receive` that returns a plan is followed by at most one `end_receive`.
  std::size_t receives_ = 0;
  /// The sum of their `max_messages`, so it is 0 exactly if `receives_` is. It does not depend on how many
  /// messages a server returns, and may exceed `wanted` after that has fallen.
  std::size_t requested_ = 0;
  bool is_refilling_ = false;
  /// The receives in flight that fill the window, and the mark of the last.
  std::size_t fills_ = 0;
  Overtakes::Mark fill_mark_ = 0;
  std::stop_source cancellation_;
  ReceiveWindow window_;
  Isolation isolation_;
};

}  // namespace peerq::detail
