#pragma once
// Decides how many messages a worker receives ahead of its jobs, and whether a delete may wait for a
// batch (S126).
//
// Receiving ahead saves commits, but no other worker can take those messages, and a crash costs each of them
// an attempt. So the *window* is only as wide as the handlers get through in two commits, and it closes at
// any sign of a slow job or a crash. An explicit `prefetch` fixes its size instead. It grows and shrinks by
// whole batches, which for most workers have one job.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <unordered_map>

#include "api/node_state.hpp"
#include "api/overtakes.hpp"

namespace peerq::detail {

/// The terms on which a message waits in a window.
struct AheadTerms {
  /// From `ReceiveWindow::begin_receive`.
  Overtakes::Mark mark = 0;
  /// It must start before this time, or else return unseen.
  SteadyTime until;
  /// If not, it came with the delete of a loop, and stays when the window closes.
  bool is_in_window = true;
};

/// **Thread** one at a time.
class ReceiveWindow {
 public:
  /// The bounds of `hold`.
  static constexpr Milliseconds hold_min{10};
  static constexpr Milliseconds hold_max{200};
  /// The longest wait of a message that came with the delete of a loop.
  static constexpr Milliseconds loop_hold_max{50};
  /// This much time without a message closes the window, so that the next burst goes to other workers too.
  static constexpr std::chrono::seconds idle_time{1};
  static constexpr std::size_t size_max = 256;
  /// Half of what a receive may return, which leaves room for the messages of free handlers.
  static constexpr std::size_t bytes_max = limits::receive_bytes_default / 2;

  ReceiveWindow(const Queue& queue, std::optional<std::uint32_t> prefetch, std::size_t batch_size = 1);

  std::size_t batch_size() const noexcept { return batch_size_; }
  /// The longest wait of a message for a handler, and of a delete for its batch. It follows the round trip of
  /// a commit.
  std::chrono::nanoseconds hold() const noexcept { return hold_; }

  /// Whether the size follows the jobs. Only then does a message have `AheadTerms`.
  bool adapts() const noexcept { return !prefetch_ && !replaces_messages_; }
  /// How many messages may wait for a handler or be requested for that.
  std::size_t size() const noexcept {
    if (is_suspended_) return 0;
    if (prefetch_) return *prefetch_;
    return may_grow_ ? grown_ * batch_size_ : 0;
  }
  /// How many of those that are already held or requested may stay. It falls only in `note_receive`.
  std::size_t tolerated() const noexcept {
    if (is_suspended_) return 0;
    return prefetch_.value_or(replaces_messages_ ? 0 : size_max + 2 * (batch_size_ - 1));
  }

  // Receiving

  /// Whether the last receive got all that it asked for.
  bool was_full() const noexcept { return was_full_; }
  /// Whether to receive although no handler is free. `room` is the unused part of the window.
  bool wants_refill(std::size_t room) const noexcept { return was_full_ && room > 0 && 2 * room >= size(); }
  /// Call it before a receive whose messages may have to wait.
  Overtakes::Mark begin_receive() noexcept { return last_mark_ = overtakes_.mark(); }
  /// `holds_risk`: an earlier message that `is_at_risk` is not settled yet.
  void note_receive(std::size_t asked, std::span<const Delivery> arrived, bool holds_risk, SteadyTime now);
  /// In place of that: it has brought nothing, but the worker still has jobs.
  void note_shortage() noexcept { was_full_ = false; }
  /// Such a message may be crashing its process, or would not survive another's crash. It suspends the
  /// window, until an ordinary message arrives after it is settled.
  bool is_at_risk(const Delivery& delivery) const noexcept;
  bool is_suspended() const noexcept { return is_suspended_; }
  /// Whether a loop that waits for each delete may lease one message with it, and hold that without an
  /// extension until the loop comes back.
  bool may_receive_with_delete(const Delivery& deleted, SteadyTime now) const noexcept;

  // Turns. A lease spends the turn of its group or level (S26, S29). An unseen return gives a group's turn
  // back, and a FIFO queue delivers one message of each group, but only if the receive has asked for that and
  // all peers know how.

  /// Whether a message that returns unseen may have spent a turn for good.
  bool loses_turns() const noexcept {
    return known_.has_weights || (turns_left_ > 0 && keeps_turns_ != true);
  }
  /// Whether a receive should ask although the window is closed, because it could open if turns were kept.
  /// `is_for_loop`: the next message may be received with a delete.
  bool asks_for_turns(bool is_for_loop) const noexcept;
  /// False if the last receive that asked was served by the old rules.
  bool may_keep_turns() const noexcept { return keeps_turns_ != false; }
  /// For the messages of a receive that has asked, before `note_receive`.
  void note_turns(std::span<const Delivery> arrived) noexcept;

  // Handling

  /// If not, the caller must `close` the window.
  bool may_start(const Delivery& delivery, const AheadTerms& terms, SteadyTime now) const noexcept;
  /// Whether this process has since paused or purged the queue, or sent a message that is more urgent or may
  /// have the same id (S110).
  bool is_overtaken(const Delivery& delivery, Overtakes::Mark since) const noexcept;
  /// The caller returns the waiting messages unseen. Those of the receives in flight may not start either,
  /// because they come later in the queue.
  void close() noexcept;
  /// Whether it has closed since it began a receive with this mark.
  bool has_closed_since(Overtakes::Mark mark) const noexcept { return mark != 0 && mark <= closed_mark_; }
  /// A job's *turn* begins when a handler could take it, so it includes the delay of an executor.
  SteadyTime begin_turn(SteadyTime arrived_at) const noexcept { return std::max(arrived_at, last_turn_end_); }
  void end_turn(SteadyTime began, SteadyTime now) noexcept;
  /// The job has failed or lost its lease, so its attempt did not end in a crash.
  void note_failure(const Delivery& delivery) noexcept;
  /// Whether the message's previous attempt was such a job.
  bool follows_own_failure(const Delivery& delivery) const noexcept;
  /// The worker no longer holds the message.
  void forget(const Delivery& delivery) noexcept;
  /// A job has returned these sends. They overtake the window at once, although they commit later.
  void note_sends(const Transaction& sends) noexcept;
  /// The next job has had to wait for deletes until `now`, which is no part of its turn.
  void note_stall(SteadyTime now) noexcept { last_turn_end_ = std::max(last_turn_end_, now); }

  // Deleting

  /// Call it after `end_turn`.
  bool may_delay_delete(const Delivery& delivery) const noexcept;
  /// Whether the unsent deletes must go now. They also go with each receive, and after `hold`.
  bool are_deletes_due(std::size_t unsent, std::size_t waiting) const noexcept {
    return waiting == 0 || unsent >= size();
  }
  /// No job starts while more jobs than this have ended whose deletes are not durable.
  std::size_t undeleted_max() const noexcept { return prefetch_ ? size() : 2 * size(); }
  /// Measures a commit. A receive cannot, because it may wait for a message.
  void note_delete(std::chrono::nanoseconds took) noexcept;

  // The queue's options, which can change while a consumer runs. Until they are set, only a fixed
  // window opens, and the limits are those of the queue's handle.

  bool needs_options() const noexcept { return prefetch_ ? *prefetch_ > 0 : adapts() && was_turn_quick_; }
  /// Whether the caller should now read them and call `set_options`; at most once a second.
  bool begin_read(SteadyTime now) noexcept;
  void set_options(const QueueOptions& options) noexcept;
  bool is_bounded() const noexcept { return known_.is_bounded; }
  bool is_last_attempt(std::uint32_t receive_count) const noexcept {
    return known_.max_receives != 0 && receive_count >= known_.max_receives;
  }

 private:
  static constexpr std::size_t unlimited = ~std::size_t{0};

  struct KnownOptions {
    /// When their read began, unless none has ended.
    std::optional<SteadyTime> as_of = {};
    std::uint32_t max_receives = 0;
    bool has_weights = false;
    /// A release refunds no token of a rate (S30), so the window holds only what is refilled in `hold_min`.
    std::size_t tokens = unlimited;
    bool limits_in_flight = false;
    /// A message holds its room until it is deleted.
    bool is_bounded = false;
    /// Senders wait for room, so a delete that waits costs them only time. `close` resets it, because the
    /// slow job may be one of them.
    bool may_hold_room = false;
  };

  void review_queue() noexcept;
  void start_over() noexcept;
  void note_group(const DeliveryState& message);
  std::size_t messages_max() const noexcept;
  std::size_t growth_limit() const noexcept;

  const HandlePointer queue_;
  Overtakes& overtakes_;
  const std::optional<std::uint32_t> prefetch_;
  const std::size_t batch_size_;
  /// Under `keep_last`, a leased message can no longer be replaced by a newer one.
  const bool replaces_messages_;

  KnownOptions known_;
  std::optional<SteadyTime> read_at_;

  // Of the last receive.
  bool is_suspended_;
  bool was_full_ = false;
  bool has_long_leases_ = false;
  std::size_t message_bytes_ = 1;

  /// The hash of the last message's group, unless the queue has since been found empty.
  std::optional<std::size_t> last_group_;
  /// After a change of group: how many more messages of one group show that no other has a backlog, and the
  /// lowest level at which groups have changed. Messages of higher levels show nothing.
  std::size_t turns_left_ = 0;
  std::uint8_t turns_level_ = 0;
  /// In a standard queue: the number of each group's last message, and how many messages the last round had.
  std::unordered_map<std::size_t, std::size_t> group_seen_at_;
  std::size_t messages_seen_ = 0;
  std::size_t round_length_ = 0;
  /// As of the last receive that asked for it.
  std::optional<bool> keeps_turns_;
  /// For a message that has failed in this worker, the number of that attempt.
  std::map<MessageId, std::uint32_t> failed_here_;

  // What follows from the fields above, which every job asks.
  bool suits_queue_ = false;
  bool may_grow_ = false;

  /// In batches.
  std::size_t grown_ = 0;
  /// The quick turns since the window last closed. It reopens at half as many, which is `earned_`, so a cause
  /// that lasts wastes at most one lease for two jobs.
  std::size_t served_ = 0;
  std::size_t earned_ = 0;
  Overtakes::Mark last_mark_ = 0;
  /// The receives up to this one began before the window last closed.
  Overtakes::Mark closed_mark_ = 0;
  SteadyTime last_turn_end_;
  bool was_turn_quick_ = false;
  /// Moving averages: the time from one job's end to the next, without idle time; and that of a commit.
  std::optional<std::chrono::nanoseconds> pace_;
  std::chrono::nanoseconds commit_time_{0};
  /// It falls to any shorter commit at once, and rises slowly, so that a stall does not lengthen `hold_`.
  std::chrono::nanoseconds round_trip_{0};
  std::chrono::nanoseconds hold_ = hold_min;
};

}  // namespace peerq::detail
