#pragma once
// Gives a queue's consumers priority over its producers while the shard is too busy to keep up with both.
//
// A backlog of messages that outgrows memory is written to the tables, read back and erased, which slows down
// both producers and consumers. Without the pacer, a pipelined workload of sends, receives and deletes would
// lose a fifth to a third of its rate. While a queue has a backlog, the pacer therefore *holds* the queue's
// sends: it delays their answers, and releases the answers as messages are delivered. A producer that waits
// for these answers slows down.
//
// Only the answers wait; the sends are applied without delay. Delaying the sends themselves would also delay
// the consumers, because a delete must not overtake a send on the same connection (`Pending`).
//
// The pacer holds at most as many messages as the consumers have recently received in 5 ms. For a slow
// consumer that is almost none, so a slow consumer delays no producer.
// **Source** docs/manual/node/operations.md, consumers come first.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>

#include "call/completion.hpp"
#include "node/shard/rate_window.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class SendPacer {
 public:
  /// The pacer releases all held sends of a queue if either of these is true:
  /// - A delivery leaves fewer than `backlog_min` messages in the queue.
  /// - No more than `held_min` of the queue's sends are being held.
  static constexpr std::uint64_t backlog_min = 1'024;
  static constexpr std::size_t held_min = 64;
  /// Deliveries are counted in windows of this length. A queue's held sends may together contain at most half
  /// as many messages as the queue has delivered in one window.
  static constexpr auto window = std::chrono::milliseconds(10);
  /// The longest time for which a send is held.
  static constexpr auto held_time_max = std::chrono::milliseconds(20);

  /// Returns whether no queue is paced, in which case `end_step` would hold no request.
  bool idle() const noexcept { return paces_.empty(); }

  /// Records that a receive for the queue has arrived.
  void note_receive(QueueId queue);
  /// Records that a receive got `messages` messages and left `backlog` deliverable messages in the queue.
  ///
  /// A delivery lets the pacer release some held sends, whose producers then send again. The release is timed
  /// so that these new sends share a commit with the consumer's next call:
  /// - If the consumer is local, the held sends are released at once.
  /// - If the consumer is remote, they are released only when the next receive arrives. A remote call takes
  ///   longer to arrive, so it would otherwise miss the producers' commit and have to wait for its end.
  void note_delivery(QueueId queue, SteadyTime now, std::uint64_t messages, std::uint64_t backlog,
                     bool is_remote = false);

  /// Ends the step that began at `now`. Takes all requests out of `finished`, and appends to `done` the
  /// requests that may complete now, including sends that were held earlier. The sends of a queue keep their
  /// order.
  void end_step(SteadyTime now, Done& finished, Done& done);
  /// Appends all held sends to `done`, and stops pacing.
  void release_all(Done& done);
  /// Returns the latest time at which `end_step` must run again.
  SteadyTime next_deadline() const noexcept;

 private:
  struct Held {
    RequestPointer send;
    SteadyTime until;
  };
  struct Pace {
    std::uint64_t held_messages_max() const noexcept {
      return std::max(delivered.current, delivered.previous) / 2;
    }

    bool is_behind = false;
    /// Counts the delivered messages. The first delivery starts a window.
    RateWindow delivered{.length = window, .end = {}};
    /// `credit` says how many held messages may be released now. `earned` is the credit from deliveries to
    /// remote consumers, which is added to `credit` when the next receive arrives. Both are measured in
    /// quarters of a message.
    std::uint64_t credit = 0;
    std::uint64_t earned = 0;
    /// The finished sends that are held back, oldest first, and the total number of their messages.
    std::deque<Held> held;
    std::uint64_t held_messages = 0;
  };

  static void grant_credit(Pace& pace);
  static void release_oldest(Pace& pace, Done& done);

  std::map<QueueId, Pace> paces_;
};

}  // namespace peerq::node
